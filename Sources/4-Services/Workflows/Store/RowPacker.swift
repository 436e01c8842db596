import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// Turns changed runs into the bytes of their rows, within one transaction on the store's thread.
///
/// The table `run_payloads` lets later transactions find a run's payloads. `key` is the length × 2^32 plus the
/// checksum, and `first_event` and `start` are the source row and the offset. The writer compares the bytes before it
/// uses a source, and readers do not use the table. A run's rows are deleted when it ends, or with the run if its state
/// has repeats.
struct RowPacker {
    struct Rows {
        var state: [UInt8]
        var events: [(firstID: Int64, bytes: [UInt8])] = []
    }

    static let creation = """
        CREATE TABLE IF NOT EXISTS run_payloads (
            run INTEGER, key INTEGER, first_event INTEGER NOT NULL, start INTEGER NOT NULL, PRIMARY KEY (run, key)) WITHOUT ROWID;
        """

    /// The events in one row of the state store, unless a single one is larger. A reader of one event reads its whole row.
    private static let eventRowByteCountMax = 32 << 10
    /// A smaller state of a run is not compressed: that would save less than 100 bytes.
    static let packedStateByteCountMin = 256
    /// The rest of a longer history is not compressed. So a small, forged backup cannot make a node unpack more for one run.
    static let packedHistoryByteCountMax = 256 << 20

    private let database: StateDatabase
    private var packs: Bool?

    init(_ database: StateDatabase) { self.database = database }

    mutating func rows(of stored: StoredExecution) throws(StorageError) -> Rows {
        var (rows, first) = (Rows(state: stored.state.encoded()), stored.events.firstID)
        var payloads = RunPayloads(of: stored.index, before: first, in: database)
        let packs = try canPack() && stored.historyByteCount <= Self.packedHistoryByteCountMax
        while first <= stored.events.lastID {
            let last = stored.events.pageEnd(from: first, byteCountMax: Self.eventRowByteCountMax)
            var bytes = stored.events.part(from: first, through: last).bytes
            if packs {
                bytes = PackedRow.pack(bytes, as: .events, repeats: try payloads.repeats(in: bytes, row: first))
            }
            rows.events.append((first, bytes))
            first = last + 1
        }
        guard packs else { return rows }
        let isRunning = stored.state.status == .running
        var repeats: [PackedRow.Repeat] = []
        // The deletion of a namespace searches the states of running runs for the URLs of callbacks.
        if rows.state.count >= Self.packedStateByteCountMin, !isRunning || !stored.state.hasCallbacks {
            repeats = try payloads.repeats(in: rows.state, row: 0)
            rows.state = PackedRow.pack(rows.state, as: .message, repeats: repeats)
        }
        // An ended run gets no more events, but its state may be written again.
        if isRunning || !repeats.isEmpty {
            try payloads.save()
        } else if stored.events.firstID > 1 {
            try forget(stored.index)
        }
        return rows
    }

    func forget(_ run: LogIndex) throws(StorageError) {
        try database.execute("DELETE FROM run_payloads WHERE run = ?", .index(run))
    }

    /// A store of version 5 has only plain rows.
    static func canPack(_ database: StateDatabase) throws(StorageError) -> Bool {
        try database.number("PRAGMA user_version") > EngineTables.schemaVersionOfLevel7
    }

    private mutating func canPack() throws(StorageError) -> Bool {
        if packs == nil { packs = try Self.canPack(database) }
        return packs == true
    }
}
