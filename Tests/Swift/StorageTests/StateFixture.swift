import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import XCTest

/// All that a store of `StateFixture.schema` holds.
struct StoreContents: Equatable {
    struct Item: Equatable {
        var id: UInt64
        var name: [UInt8]
        var body: [UInt8]
    }

    let head: StateHead
    let blob: [UInt8]?
    var items: [Item] = []

    init(_ stored: StoredState) throws {
        (head, blob) = (stored.head, stored.blob)
        try stored.database.each("SELECT id, name, body FROM items ORDER BY id") {
            items.append(Item(id: $0.number(0), name: $0.bytes(1), body: $0.bytes(2)))
        }
    }
}

extension StateStore {
    func contents() throws -> StoreContents? { try load().map(StoreContents.init) }
}

extension StateBatch {
    mutating func put(_ id: UInt64, name: String = "item", body: [UInt8] = [], isInMemory: Bool = true) {
        execute(
            "INSERT OR REPLACE INTO items VALUES (?, ?, ?, ?)", .number(id), .text(name), .bytes(body),
            .integer(isInMemory ? 1 : 0))
    }
}

enum StateFixture {
    static let path = "/data/state/1.state"
    static let schema = StateSchema(
        version: 5,
        tables: [
            Tables(
                creation: """
                    CREATE TABLE IF NOT EXISTS items (id INTEGER PRIMARY KEY, name TEXT, body BLOB, in_memory INTEGER);
                    CREATE INDEX IF NOT EXISTS items_by_name ON items (name, id);
                    """,
                removal: "DELETE FROM items WHERE in_memory = 1")
        ])

    static func open(_ disk: any Disk, _ work: ManualWork) throws -> StateStore {
        try StateStore(1, directory: "/data/state", schema: schema, disk: disk, work: work)
    }

    static func loaded(_ disk: any Disk) throws -> StoreContents? {
        let store = try open(disk, ManualWork())
        defer { store.close() }
        return try store.contents()
    }

    /// Commits the batch, and copies it from the journal into the database.
    static func write(_ batch: StateBatch, to store: StateStore, _ work: ManualWork) throws {
        try commit(batch, to: store, work)
        var result: Result<Void, StorageError>?
        store.checkpoint { result = $0 }
        work.runUntilIdle()
        try XCTUnwrap(result).get()
    }

    static func commit(_ batch: StateBatch, to store: StateStore, _ work: ManualWork) throws {
        var result: Result<Void, StorageError>?
        store.apply(batch) { result = $0 }
        work.runUntilIdle()
        try XCTUnwrap(result).get()
    }

    /// Makes an image of the store at `path`; returns what it says that it holds.
    @discardableResult
    static func copy(
        _ store: StateStore, to path: String, _ disk: FaultDisk, _ work: ManualWork, byteCount: Int = 64 << 10,
        between: () throws -> Void = {}
    ) throws -> StateHead {
        var result: Result<PinnedStore, StorageError>?
        store.pin(at: path + ".view") { result = $0 }
        work.runUntilIdle()
        let image = StateImage(of: try XCTUnwrap(result).get(), at: path + ".view")
        defer { image.remove() }
        let head = try image.open(group: 1, schema: schema, backup: nil)
        while !image.isMeasured {
            try image.measure(byteCountMax: byteCount)
            try between()
        }
        let bytes = try image.read(at: 0, byteCountMax: Int(image.byteCount))?.bytes ?? []
        XCTAssertEqual(StateFiles.checksumOf(bytes), image.checksum)
        disk.setContents(path, bytes)
        return head
    }

    static func batch(_ index: UInt64) -> StateBatch {
        let metadata = SnapshotMetadata(
            index: LogIndex(index), term: 2, confState: ConfState(voters: [1, 2], learners: [3]))
        return StateBatch(head: StateHead(metadata: metadata, digest: index &* 0x9E37_79B9_7F4A_7C15))
    }

    /// Batches of several pages that add, change and delete rows.
    static let batches: [StateBatch] = (1...4).map { (round: UInt64) in
        var batch = batch(round * 100 + 50)
        batch.blob = [UInt8(round)]
        for id in round * 100..<round * 100 + 24 {
            batch.put(id, name: "item \(id)", body: (0..<900).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ id) })
        }
        batch.put(1, body: [UInt8(round)])
        batch.execute("DELETE FROM items WHERE id = ?", .number(round * 100 - 90))
        return batch
    }
}
