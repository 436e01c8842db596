import RaftoralBase
import RaftoralCluster
import RaftoralStorage

/// The `FenceState` in the state store. Only a cluster that has had an archive has the table. It cannot exist in advance:
/// in version 6 of the store, a table without its row is damage.
enum FenceTable {
    static let tables = Tables(creation: "", removal: "DROP TABLE IF EXISTS fence;")

    static func fill(_ batch: inout StateBatch, from state: FenceState) {
        guard !state.isEmpty else { return }
        batch.perform { database throws(StorageError) in
            try database.run(
                "CREATE TABLE IF NOT EXISTS fence (only INTEGER PRIMARY KEY CHECK (only = 1), state BLOB NOT NULL)")
        }
        batch.execute("INSERT OR REPLACE INTO fence VALUES (1, ?)", .bytes(state.encoded))
    }

    static func load(from database: StateDatabase) throws -> FenceState {
        guard try database.hasTable("fence") else { return FenceState() }
        let bytes = try database.first("SELECT state FROM fence", []) { $0.bytes(0) }
        guard let state = try? FenceState(decoding: bytes ?? []) else {
            throw ImpossibleContent("the state of the fence is missing or cannot be read")
        }
        return state
    }
}
