import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Finds runs of a chain by the store's index of workflow ids, without following the links from run to run.
struct StoredChains: Sendable {
    let namespace: Namespace.Number
    /// Runs that ended before this time have expired.
    let expiry: Int64

    /// Returns the last run of the chain that began with `first`, or nil if it has expired or was deleted.
    func lastRunID(of first: Temporal.WorkflowExecution, in database: StateDatabase) throws(StorageError) -> String? {
        let start = ObjectID.text(ofCall: first.workflowID) == nil ? expiry : 0
        let last = try find(first.workflowID, endedFrom: start, "DESC", in: database) {
            $0.firstRunID == first.runID && ($0.listedEndMilliseconds >= expiry || $0.isRetainedCall)
        }
        return (last?.state).flatMap { $0.status == .continuedAsNew ? nil : $0.runID }
    }

    /// Returns the first run that is left of those which have continued `former` as new.
    func runID(after former: ExecutionState, in database: StateDatabase) throws(StorageError) -> String? {
        let next = try find(
            former.request.workflowID, endedFrom: max(expiry, former.closedMilliseconds), "ASC", in: database
        ) {
            // The run of a reset, and its successors, have the request id of that reset.
            $0.firstRunID == former.firstRunID && $0.resetRequestID == former.resetRequestID && $0.attempt == 1
                && ($0.status == .running || $0.closedIndex > former.closedIndex)
        }
        // A reset that is repeated after that deletion acts again, with the same request id. Its run has the start of an older one.
        guard let next else { return nil }
        let first: [UInt8]?
        do {
            first = try RunReader(database, group: .firstWorkflows).events(of: next.run, from: 1, byteCountMax: 0)
                .first?.bytes
        } catch { throw error as? StorageError ?? .damaged(file: database.path, offset: 0, reason: "\(error)") }
        let start = first.flatMap { EventLog($0) }?.event(1)?.eventTime?.milliseconds
        return start ?? .max < former.closedMilliseconds ? nil : next.state.runID
    }

    /// Returns the partner with its fate, or without one if a run is damaged.
    func find(_ asked: Partner, in database: StateDatabase) throws(StorageError) -> Partner {
        let rows = try database.statement(
            "SELECT run FROM run_states INDEXED BY states_by_workflow WHERE namespace = ? AND workflow_id = ? ORDER BY closed_ms DESC, run DESC"
        )
        try rows.bind([.int(namespace), .text(asked.workflowID)])
        defer { rows.reset() }
        let reader = RunReader(database, group: .firstWorkflows)
        while try rows.step() {
            guard case .success(let run)? = try reader.runWithoutEvents(LogIndex(rows.number(0))) else { return asked }
            if let found = Partners(of: run).answer(as: asked, expiry: expiry) { return found }
        }
        var gone = asked
        gone.fate = .gone
        return gone
    }

    private func find(
        _ workflowID: String, endedFrom milliseconds: Int64, _ direction: StaticString, in database: StateDatabase,
        where isWanted: (ExecutionState) -> Bool
    ) throws(StorageError) -> (run: LogIndex, state: ExecutionState)? {
        let rows = try database.statement(
            """
            SELECT run, state FROM run_states INDEXED BY states_by_workflow WHERE namespace = ? AND workflow_id = ? AND closed_ms >= ?
            ORDER BY closed_ms \(direction), run \(direction)
            """)
        try rows.bind([.int(namespace), .text(workflowID), .integer(milliseconds)])
        defer { rows.reset() }
        while try rows.step() {
            if let state = try database.state(rows.bytes(1), of: LogIndex(rows.number(0))), isWanted(state) {
                return (LogIndex(rows.number(0)), state)
            }
        }
        return nil
    }
}
