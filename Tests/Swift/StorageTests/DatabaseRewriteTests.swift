import RaftoralBase
import RaftoralStorageTesting
import XCTest

@testable import RaftoralStorage

/// SQLite itself judges the files that are written without it.
final class DatabaseRewriteTests: XCTestCase {
    private let disk = FaultDisk()
    private let doubling: [String: StoredRow.Change] = [
        "rows": { row throws(StorageError) in try row.changeBlob(1) { $0 + $0 } }
    ]

    private func open(_ path: String) throws -> StateDatabase {
        try StateDatabase(path, disk: disk, cacheByteCount: 1 << 20, journal: .none)
    }

    /// It has row ids of every length, an index with overflow pages, an empty table, and free pages.
    private func source(_ sizes: [Int], viewByteCount: Int = 0) throws -> StateDatabase {
        try StateFiles.remove("/old", disk)
        let database = try open("/old")
        try database.run(
            """
            BEGIN; CREATE TABLE rows (name TEXT, body BLOB, size INTEGER); CREATE INDEX names ON rows (name);
            CREATE TABLE empty (key PRIMARY KEY) WITHOUT ROWID; CREATE TABLE freed AS SELECT zeroblob(20000);
            CREATE VIEW long AS SELECT '\(String(repeating: "v", count: viewByteCount))'
            """)
        for (index, size) in sizes.enumerated() {
            let name = String(repeating: "n", count: index % 7 == 6 ? 5000 : 0)
            let body = Array(Self.pattern[index...].prefix(size))
            try database.execute(
                "INSERT OR REPLACE INTO rows (rowid, name, body, size) VALUES (?, ?, ?, ?)",
                .integer(Int64(2 * index + 1) << (index < 64 ? index : 0)), .text(size == 1500 ? "" : name),
                .bytes(body), .integer(Int64(size)))
        }
        try database.run("DROP TABLE freed; COMMIT")
        return database
    }

    private static let pattern = (0..<110_000).map { UInt8($0 % 251) }

    private func check(_ old: StateDatabase, line: UInt = #line) throws {
        let sql = "SELECT rowid || name || size, body FROM rows"
        for isShrinkable in [false, true] {
            var rewrite = try DatabaseRewrite(of: old, changes: doubling, isShrinkable: isShrinkable)
            try rewrite.write(to: "/new", disk: disk)
            try rewrite.refuseUnusedPages()
            try StatePages.check("/new", disk)
            let new = try open("/new")
            XCTAssertEqual(try new.all("PRAGMA integrity_check") { $0.text(0) }, ["ok"], line: line)
            XCTAssertEqual(try new.number("PRAGMA auto_vacuum"), isShrinkable ? 2 : 0, line: line)
            XCTAssertEqual(
                try new.all(sql) { crc32c($0.bytes(0) + $0.bytes(1)) },
                try old.all(sql) { crc32c($0.bytes(0) + $0.bytes(1) + $0.bytes(1)) }, line: line)
            try new.run(
                "DROP TABLE empty; DROP VIEW long; DELETE FROM rows WHERE rowid % 3 = 0; PRAGMA incremental_vacuum")
            XCTAssertEqual(try new.all("PRAGMA integrity_check") { $0.text(0) }, ["ok"], line: line)
        }
    }

    func test_rowsOfEverySizeAroundTheLimitsOfAPageStayWhole() throws {
        let sizes: [Range<Int>] = [0..<130, 2000..<2060, 2270..<2300, 4040..<4100, 100_000..<100_020]
        try check(try source(Array(sizes.joined())))
    }

    func test_treesAreValidWhereTheyGainALevel() throws {
        for count in [0, 1, 2, 257, 258, 259] { try check(try source(Array(repeating: 1500, count: count))) }
    }

    func test_aSchemaMayBeJustTooLargeForTheFirstPage() throws {
        for count in stride(from: 3600, to: 4100, by: 40) { try check(try source([1], viewByteCount: count)) }
    }

    func test_piecesAreTheSameInAnyOrder() throws {
        var rewrite = try DatabaseRewrite(
            of: try source(Array(1000..<1200) + [30_000]), changes: doubling, isShrinkable: false)
        var (file, random) = (RewrittenFile(rewrite), SeededRandom(seed: 1))
        try rewrite.write(to: "/new", disk: disk)
        let whole = try XCTUnwrap(disk.contents("/new"))
        while try file.read(at: .max, byteCountMax: 3000) == nil {}
        let end = try XCTUnwrap(file.end)
        XCTAssertEqual(end.checksum, crc32c(whole))
        XCTAssertTrue(whole.starts(with: end.head))
        for offset in (0..<100).map({ _ in Int.random(in: end.head.count..<whole.count, using: &random) }) + [
            whole.count - 1
        ] {
            var piece: [UInt8]?
            while piece == nil { piece = try file.read(at: UInt64(offset), byteCountMax: 3000) }
            XCTAssertEqual(piece, Array(whole[offset...].prefix(3000)))
        }
    }

    func test_wrongPagesWithRightChecksumsEndInAnErrorOrAFile() throws {
        try source(Array(300..<330) + [9000]).close()
        let original = try XCTUnwrap(disk.contents("/old"))
        var (random, refusedCount) = (SeededRandom(seed: 2), 0)
        for round in 0..<400 {
            var bytes = original
            let start = 4096 * Int.random(in: 1..<bytes.count / 4096, using: &random)
            let cell = round % 2 == 0 ? 0 : min(4000, bytes.number(at: start + 5, byteCount: 2))
            for _ in 0..<2 {
                bytes[start + cell + .random(in: 0..<16, using: &random)] =
                    UInt8(truncatingIfNeeded: random.next()) >> (round % 5)
            }
            bytes.withUnsafeMutableBytes {
                StateVFSFile.seal(.init(rebasing: $0[start..<start + 4096]), at: UInt64(start))
            }
            disk.setContents("/old", bytes)
            var rewrite = try DatabaseRewrite(of: try open("/old"), changes: doubling, isShrinkable: true)
            if (try? rewrite.advance(to: .max)) == nil { refusedCount += 1 }
            XCTAssertLessThan(rewrite.writtenByteCount, 20 * UInt64(bytes.count))
        }
        XCTAssertGreaterThan(refusedCount, 40)
    }
}
