import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// Reads runs from a store, on the thread that has the connection.
package struct RunReader {
    /// The columns from which `run` makes a run without events.
    package static let columns = "run, event_count, history_bytes, state"

    private let database: StateDatabase
    private let group: GroupID

    package init(_ database: StateDatabase, group: GroupID) { (self.database, self.group) = (database, group) }

    // MARK: - One run

    package func index(of name: RunName) throws(StorageError) -> LogIndex? {
        func first(_ sql: String, _ values: StateValue...) throws(StorageError) -> LogIndex? {
            try database.first(sql, values) { LogIndex($0.number(0)) }
        }
        switch name {
        case .index(let index): return try first("SELECT run FROM run_states WHERE run = ?", .index(index))
        case .runID(let id):
            return try first("SELECT run FROM run_states WHERE run_id = ? ORDER BY run DESC LIMIT 1", .text(id.text))
        case .request(let namespace, let id):
            let sql = "SELECT run FROM run_states WHERE namespace = ? AND request_id = ? ORDER BY run DESC LIMIT 1"
            return try first(sql, .int(namespace), .text(id.text))
        case .newest(let namespace, let id):
            // Before a group has settings its time can go back, so the newest run need not be the last to have ended.
            var newest: (run: UInt64, isSuperseded: Bool) = (0, true)
            try database.each(
                """
                SELECT run, superseded FROM run_states INDEXED BY states_by_workflow WHERE namespace = ? AND workflow_id = ?
                AND superseded < 2 ORDER BY closed_ms DESC, run DESC LIMIT 100
                """, [.int(namespace), .text(id.text)]
            ) { if $0.number(0) >= newest.run { newest = ($0.number(0), $0.integer(1) != 0) } }
            return newest.isSuperseded ? nil : LogIndex(newest.run)
        }
    }

    /// Nil unless the text is the `RunID` of a run. One that a split has brought has the id of an earlier group.
    package func name(ofShortID text: String) throws(StorageError) -> RunName? {
        guard let id = RunID(text), id.group <= group else { return nil }
        if case .success(let run)? = try runWithoutEvents(id.index), run.id != id { return nil }
        return .index(id.index)
    }

    /// Without events, from a row that begins with `columns`.
    package func run(from row: StateStatement) throws -> Execution {
        let index = LogIndex(row.number(0))
        guard let state = try database.state(row.bytes(3), of: index), row.integer(1) >= 0, row.integer(1) < .max
        else {
            throw ImpossibleContent("the state of run \(RunID(group: group, index: index)) cannot be decoded")
        }
        let id = RunID(group: state.firstGroup, index: index)
        return Execution(of: state, id: id, eventCount: row.integer(1), historyByteCount: Int(row.integer(2)))
    }

    /// Returns nil for a state that cannot be decoded, so that one such run does not hide all others from a list.
    package func decodableRun(from row: StateStatement) throws(StorageError) -> Execution? {
        do { return try run(from: row) } catch let error as StorageError { throw error } catch { return nil }
    }

    /// Returns nil if the store lacks the run, and a failure if its state cannot be decoded.
    package func runWithoutEvents(_ index: LogIndex) throws(StorageError) -> Result<Execution, any Error>? {
        let sql = "SELECT \(Self.columns) FROM run_states WHERE run = ?"
        let result = try database.first(sql, [.index(index)]) { row in Result { try run(from: row) } }
        if case .failure(let error)? = result, let error = error as? StorageError { throw error }
        return result
    }

    /// A run of a workflow of this namespace, without events. Either id may be empty, and that of the run may be of either API.
    package func workflow(_ workflowID: String, run id: String, in namespace: Namespace.Number) throws(StorageError)
        -> Execution?
    {
        let name =
            try self.name(ofShortID: id)
            ?? RunName(workflowID: workflowID, runID: id, in: namespace)
        guard let index = try index(of: name), case .success(let run)? = try runWithoutEvents(index),
            run.state.namespace == namespace, run.kind == .workflow, !run.state.isDeleted,
            workflowID.isEmpty || workflowID.isExactly(run.request.workflowID)
        else { return nil }
        return run
    }

    /// With its whole history if that is no larger than `byteCountMax`, and else with the events that it needs.
    package func run(_ index: LogIndex, byteCountMax: Int = .max) throws -> Execution? {
        guard let run = try runWithoutEvents(index)?.get() else { return nil }
        var pieces: [EventLog.Piece] = []
        if run.isSwiftWorkflow || run.history.byteCount <= byteCountMax {
            pieces = try events(of: index, from: 1, byteCountMax: .max)
        } else {
            // A worker that has the run in its cache gets the events after its last task.
            let unseen = run.isRunning ? run.workflowTask.previousStartedEventID + 1 : 0
            var budget = RowPacker.packedHistoryByteCountMax
            for id in run.neededEventIDs.ordered() where id > pieces.last?.lastID ?? 0 {
                pieces += try events(
                    of: index, from: id, byteCountMax: id == unseen ? byteCountMax : 0, isBackwards: false, &budget)
            }
        }
        try run.load(pieces)
        return run
    }

    /// The row that has the event, and further ones until they have `byteCountMax` bytes.
    package func events(of run: LogIndex, from id: Int64, byteCountMax: Int, isBackwards: Bool = false) throws
        -> [EventLog.Piece]
    {
        var budget = RowPacker.packedHistoryByteCountMax
        return try events(of: run, from: id, byteCountMax: byteCountMax, isBackwards: isBackwards, &budget)
    }

    /// - Parameter budget: the bytes that unpacking may still add.
    private func events(of run: LogIndex, from id: Int64, byteCountMax: Int, isBackwards: Bool, _ budget: inout Int)
        throws -> [EventLog.Piece]
    {
        let sql =
            isBackwards
            ? "SELECT first_event, events FROM run_events WHERE run = ?1 AND first_event <= ?2 ORDER BY first_event DESC"
            : """
            SELECT first_event, events FROM run_events WHERE run = ?1
            AND first_event >= (SELECT max(first_event) FROM run_events WHERE run = ?1 AND first_event <= ?2) ORDER BY first_event
            """
        let rows = try database.statement(sql)
        try rows.bind([.index(run), .integer(id)])
        defer { rows.reset() }
        var (pieces, byteCount): ([EventLog.Piece], Int) = ([], 0)
        while byteCount <= byteCountMax, try rows.step() {
            let stored = rows.bytes(1)
            guard (1..<1 << 40).contains(rows.integer(0)), let bytes = try database.unpacked(stored, of: run),
                bytes.count - stored.count <= budget,
                let piece = EventLog.Piece(firstID: rows.integer(0), bytes)
            else {
                throw ImpossibleContent("the history of run \(run) is malformed")
            }
            pieces.append(piece)
            budget -= bytes.count - stored.count
            byteCount += piece.bytes.count
        }
        return pieces
    }

    /// With all its events as new ones.
    func wholeRunToCopy(_ index: LogIndex) throws -> (Execution, isRemembered: Bool)? {
        guard let run = try run(index) else { return nil }
        return (
            try Execution(of: run.wholeState, id: run.id, history: run.history.bytes, isStored: false),
            try database.number("SELECT remembered FROM run_states WHERE run = ?", .index(index)) == 1
        )
    }

    // MARK: - All runs

    /// Below protocol level 7: the runs that entries can find.
    func rememberedRuns() throws -> [Execution] {
        try indexes(where: "remembered = 1").compactMap { try run($0) }
    }

    /// - Parameter condition: a constant.
    package func indexes(where condition: String, _ values: [StateValue] = []) throws(StorageError) -> [LogIndex] {
        try database.all("SELECT run FROM run_states WHERE \(condition)", values) { LogIndex($0.number(0)) }
    }

    /// The deadlines from `first` on, in order.
    func deadlines(from first: ExecutionMachine.Deadline, count: Int) throws(StorageError) -> [ExecutionMachine
        .Deadline]
    {
        var found: [ExecutionMachine.Deadline] = []
        // Many runs may be due in one millisecond, and SQLite seeks to a rowid only behind an equality.
        for condition in ["due_ms = ?1 AND run >= ?2", "due_ms > ?1 AND ?2 >= 0"] {
            try database.each(
                "SELECT due_ms, run FROM run_states INDEXED BY states_by_deadline WHERE \(condition) ORDER BY due_ms, run LIMIT ?3",
                [.integer(first.milliseconds), .index(first.run), .int(count - found.count)]
            ) { found.append(.init(milliseconds: $0.integer(0), run: LogIndex($0.number(1)))) }
        }
        return found
    }

    func oldestEnd(in namespace: Namespace.Number) throws(StorageError) -> Int64? {
        try RunKind.retainedSections(of: namespace).map { section throws(StorageError) in
            try database.first(
                "SELECT closed_ms FROM run_states WHERE namespace = ? AND closed_ms < ? ORDER BY closed_ms LIMIT 1",
                [.int(section), .integer(RunTables.openMilliseconds)]
            ) { $0.integer(0) }
        }.compactMap { $0 }.min()
    }

    /// Reads no row of a run.
    func totals(of namespaces: [Namespace.Number]) throws(StorageError) -> StoredTotals {
        var totals = StoredTotals()
        try database.each("SELECT namespace, status, count FROM run_counts", []) { row in
            let (status, count) = (
                Temporal.WorkflowExecutionStatus(rawValue: Int32(clamping: row.integer(1))), Int(row.integer(2))
            )
            if RunSection(clamping: row.integer(0)).kind == .object {
                totals.hasObjects = true
            } else if status == .running {
                totals.runningCounts[RunSection(clamping: row.integer(0)).namespace, default: 0] += count
            } else {
                totals.endedCounts[status.workflowStatus, default: 0] += count
            }
        }
        try database.each(
            "SELECT run, owner, owner_incarnation FROM run_states INDEXED BY states_by_owner WHERE owner IS NOT NULL",
            []
        ) {
            totals.owners.append(
                (LogIndex($0.number(0)), RunOwner(node: NodeID($0.number(1)), incarnation: Incarnation($0.number(2)))))
        }
        totals.hasMarks = try IDMarkRows.hasAny(in: database)
        try SlotRows.read(into: &totals, from: database)
        try UsageRows.read(into: &totals, from: database)
        for namespace in namespaces { totals.oldestEnds[namespace] = try oldestEnd(in: namespace) }
        totals.firstDeadline = try deadlines(from: .init(milliseconds: .min, run: 0), count: 1).first
        return totals
    }
}
