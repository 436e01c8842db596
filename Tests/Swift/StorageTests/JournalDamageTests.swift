import RaftoralBase
import RaftoralStorageTesting
import XCTest

@testable import RaftoralStorage

/// A byte changes in the journal of a store that is open.
final class JournalDamageTests: XCTestCase {
    private let journal = StateFixture.path + "-wal"
    private let work = ManualWork()

    /// The last page of the journal has rows of `items`.
    private func damagedStore(on disk: FaultDisk) throws -> StateStore {
        let store = try StateFixture.open(disk, work)
        try StateFixture.write(StateFixture.batches[0], to: store, work)
        try StateFixture.commit(StateFixture.batches[1], to: store, work)
        disk.flip(journal, at: UInt64(try XCTUnwrap(disk.contents(journal)).count - 100), mask: 1)
        return store
    }

    private func assertDamage<Value>(_ result: Result<Value, StorageError>?, line: UInt = #line) {
        guard case .failure(.damaged(StateFixture.path, _, let reason))? = result else {
            return XCTFail("the store reports no damage", line: line)
        }
        XCTAssertTrue(reason.contains(journal), reason, line: line)
    }

    func test_aQueryRefusesADamagedPage() throws {
        let store = try damagedStore(on: FaultDisk())
        defer { store.close() }
        var result: Result<[[UInt8]], StorageError>?
        store.read { database throws(StorageError) in
            try database.all("SELECT body FROM items") { $0.bytes(0) }
        } completion: {
            result = $0
        }
        work.runUntilIdle()
        assertDamage(result)
    }

    func test_aCheckpointRefusesADamagedPageAndSoDoesTheNextStart() throws {
        let disk = FaultDisk()
        let store = try damagedStore(on: disk)
        var result: Result<Void, StorageError>?
        store.checkpoint { result = $0 }
        work.runUntilIdle()
        assertDamage(result)
        store.close()
        XCTAssertThrowsError(try StateFixture.loaded(disk))
        try disk.remove(StateFixture.path + DamageNote.suffix)
        XCTAssertThrowsError(try StateFixture.loaded(disk), "the file has a part of the journal")
    }

    /// A transaction that exceeds the cache writes the journal out of order, so the mark of its checkpoint has to read it.
    func test_closingNeverLeavesWrongRows() throws {
        for cacheByteCount in [64 << 10, 1 << 20] {
            for offset in [20, 40] + Array(stride(from: 3000, to: 160_000, by: 20_011)) {
                let disk = FaultDisk()
                try disk.createDirectory("/data/state")
                let database = try StateDatabase(StateFixture.path, disk: disk, cacheByteCount: cacheByteCount)
                try database.run("CREATE TABLE items (body BLOB)")
                let bodies = (0...2).map { [UInt8](repeating: $0, count: 3900) }
                for _ in 0..<40 { try database.execute("INSERT INTO items VALUES (?)", .bytes(bodies[0])) }
                try database.checkpoint()
                try database.transaction { () throws(StorageError) in
                    for body in bodies[1...] { try database.execute("UPDATE items SET body = ?", .bytes(body)) }
                }
                XCTAssertEqual(database.vfs.journalSum == nil, cacheByteCount == 64 << 10)
                disk.flip(journal, at: UInt64(offset), mask: 1)
                database.close()
                do {
                    let again = try StateDatabase(StateFixture.path, disk: disk, cacheByteCount: cacheByteCount)
                    let found = Set(try again.all("SELECT body FROM items") { $0.bytes(0) })
                    XCTAssertTrue(found == [bodies[0]] || found == [bodies[2]], "byte \(offset)")
                } catch {
                    guard case StorageError.damaged(journal, _, _) = error else { throw error }
                }
            }
        }
    }
}
