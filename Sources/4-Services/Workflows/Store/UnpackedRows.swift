import RaftoralBase
import RaftoralEngineMessages
import RaftoralStorage

// `run_events.events` and `run_states.state` may be packed, so each reader passes them through these.
extension StateDatabase {
    /// Returns nil if the row is malformed. That concerns one run, while an error concerns the whole store.
    package func unpacked(_ stored: [UInt8], of run: LogIndex) throws(StorageError) -> [UInt8]? {
        try PackedRow.unpack(stored) { row throws(StorageError) in try storedEvents(of: run, row: row) }
    }

    /// Returns nil if the state cannot be decoded.
    package func state(_ stored: [UInt8], of run: LogIndex) throws(StorageError) -> ExecutionState? {
        guard let bytes = try unpacked(stored, of: run) else { return nil }
        return try? ExecutionState(stored: bytes)
    }

    /// Calls `body` for each row of a query for `run, state`, until it returns false.
    package func eachState(_ sql: String, _ values: [StateValue], while body: (LogIndex, ExecutionState?) -> Bool)
        throws(StorageError)
    {
        let rows = try statement(sql)
        try rows.bind(values)
        defer { rows.reset() }
        while try rows.step() {
            let run = LogIndex(rows.number(0))
            guard body(run, try state(rows.bytes(1), of: run)) else { return }
        }
    }

    func storedEvents(of run: LogIndex, row: Int64) throws(StorageError) -> [UInt8]? {
        let sql = "SELECT events FROM run_events WHERE run = ? AND first_event = ?"
        return try first(sql, [.index(run), .integer(row)]) { $0.bytes(0) }
    }
}
