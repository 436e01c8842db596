import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// Writes and deletes runs within one transaction, on the store's thread. It finds what has changed by the row that is there.
package struct RunWriter {
    private struct Counted: Hashable {
        let namespace: Int64
        let type: UTF8Key
        let status: Int64
    }

    /// A larger row of the state store is inserted alone, because a statement keeps copies of its values.
    private static let bulkRowByteCountMax = 32 << 10
    /// Ended runs of one namespace among which one batch of the state store looks for expired ones.
    private static let searchedEndCountMax = 20_000

    private let database: StateDatabase
    private let indexes: [any RunIndex.Type]
    var packer: RowPacker
    private var newStates: BulkInsertion
    private var newEvents: BulkInsertion
    private var counts: [Counted: Int64] = [:]
    private var slots = SlotRows()
    private var waits = WaitRows()
    private var ends = RecentEnds()
    private var usage = UsageRows()
    /// They tell which Swift workflows are near a limit.
    var limits = WorkflowLimits()
    /// Of the ended runs that it has deleted.
    private(set) var deletedCounts: [WorkflowStatus: Int] = [:]
    /// The size of the histories that it has deleted.
    private(set) var freedByteCounts: [Namespace.Number: Int64] = [:]

    package init(_ database: StateDatabase, indexes: [any RunIndex.Type]) {
        (self.database, self.indexes) = (database, indexes)
        packer = RowPacker(database)
        newStates = BulkInsertion(into: "run_states", columnCount: 25, of: database)
        newEvents = BulkInsertion(into: "run_events", columnCount: 3, of: database)
    }

    // MARK: - Writing

    package mutating func write(_ stored: StoredExecution) throws(StorageError) { try write(all: [stored]) }

    /// Precondition: no run occurs twice.
    package mutating func write(all runs: [StoredExecution]) throws(StorageError) {
        // Iterating over the elements would copy each one.
        for place in runs.indices { try add(runs[place]) }
        try flush()
    }

    /// Has to precede each statement that may need a row of this batch in `run_states` or `run_events`.
    private mutating func flush() throws(StorageError) {
        try newStates.flush()
        try newEvents.flush()
    }

    private mutating func add(_ stored: StoredExecution) throws(StorageError) {
        let (state, index) = (stored.state, StateValue.index(stored.index))
        var old: ExecutionState?
        if stored.events.firstID > 1 {
            // A recovery may have left the run behind.
            guard let bytes = try database.first("SELECT state FROM run_states WHERE run = ?", [index], { $0.bytes(0) })
            else { return }
            old = try database.state(bytes, of: stored.index) ?? state
        } else if state.isImported || state.kind == .object {
            old = try removeEarlierRead(of: state, stored.index)
        }
        let rows = try packer.rows(of: stored)
        let isActive = state.status == .running || state.hasWorkAfterEnd
        let run = isActive ? view(of: state, stored) : nil
        let former = old.flatMap { $0.status == .running ? view(of: $0, stored) : nil }
        let calling =
            former
            ?? old.flatMap { $0.hasOpenCalls || $0.hasRemoteMessages || $0.hold != nil ? view(of: $0, stored) : nil }
        try replace(calling.map(taskRows) ?? [], by: run.map(taskRows) ?? [])
        slots.add(-1, forSlotsOf: former ?? old.flatMap { $0.keepsSlots ? view(of: $0, stored) : nil })
        slots.add(1, forSlotsOf: run)
        if old?.status != state.status {
            if let old { count(old, -1) }
            count(state, 1)
            if state.status != .running, state.kind == .workflow { ends.add(state) }
            if state.isImported, !state.isBackdated { try backdateRuns(endedAfter: state, index) }
        }
        if old?.hasOpenFailure == true, !state.hasOpenFailure, old?.status == state.status {
            ends.removeFailure(of: state)
        }
        try waits.write(run, at: index, awaitedMessage: stored.awaitedMessage, wasRunning: former != nil, in: database)
        try Notice.write(stored, after: old, limits, in: database)
        let owner = run?.swift.activeOwner
        let changing: [StateValue] = [
            .integer(stored.events.lastID), .int(stored.historyByteCount), .integer(stored.checkpointCount),
            run?.wakeMilliseconds.map { .integer($0) } ?? .null, owner.map { .number($0.node.rawValue) } ?? .null,
            owner.map { .number($0.incarnation.rawValue) } ?? .null, .integer(stored.isRemembered ? 1 : 0),
            .bytes(rows.state),
        ]
        let end: [StateValue] = [
            .int(state.status.rawValue), .integer(state.listedEndMilliseconds), .index(state.closedIndex),
        ]
        // SQLite rewrites the indexes of all columns that are set, also to the same value.
        switch old?.status {
        case nil:
            for columns in [Self.lasting(state, of: index), end, changing] { try newStates.add(columns) }
            if rows.state.count > Self.bulkRowByteCountMax { try newStates.flush() }
        case state.status: try database.execute(Self.change, changing + [index])
        default: try database.execute(Self.ending, end + changing + [index])
        }
        usage.add(Int64(stored.events.bytes.count), to: state.namespace)
        if state.kind == .activity, let old { try updateOptions(of: index, from: old, to: state) }
        // A later run of a caller has taken over its call. The row must not depend on when the batch was written.
        if let parent = state.parent?.execution.runID, let known = old?.parent?.execution.runID, known != parent {
            try database.execute("UPDATE run_states SET parent_run_id = ? WHERE run = ?", .text(parent), index)
        }
        if state.isDeleted, !isActive { return try delete(stored.index) }
        for (firstID, bytes) in rows.events {
            try newEvents.add([index, .integer(firstID), .bytes(bytes)])
            if bytes.count > Self.bulkRowByteCountMax { try newEvents.flush() }
        }
        if state.hasOpenFailure { try flush() }
        for other in indexes { try other.update(stored.index, from: old, to: state, in: database) }
    }

    /// An import may replace the history of a held run, and a call that of an object. Returns the stored state, if there is one.
    private mutating func removeEarlierRead(of state: ExecutionState, _ run: LogIndex) throws(StorageError)
        -> ExecutionState?
    {
        let sql = "SELECT state, history_bytes FROM run_states WHERE run = ?"
        guard let (bytes, byteCount) = try database.first(sql, [.index(run)], { ($0.bytes(0), $0.integer(1)) }) else {
            return nil
        }
        let old = try database.state(bytes, of: run) ?? state
        try deleteEvents(of: run)
        usage.add(-byteCount, to: state.namespace)
        freedByteCounts[state.namespace, default: 0] += byteCount
        return old
    }

    /// The search for the newest run of an id relies on later runs ending later. So it skips those for which an import breaks that.
    private mutating func backdateRuns(endedAfter state: ExecutionState, _ run: StateValue) throws(StorageError) {
        try flush()
        try database.execute(
            """
            UPDATE run_states INDEXED BY states_by_workflow SET superseded = 2
            WHERE namespace = ? AND workflow_id = ? AND closed_ms > ? AND run < ?
            """, .int(state.section), .text(state.request.workflowID), .integer(state.listedEndMilliseconds), run)
    }

    private static let changingColumns = """
        event_count = ?, history_bytes = ?, checkpoint_count = ?, due_ms = ?, owner = ?, owner_incarnation = ?, remembered = ?, state = ?
        """
    private static let taskKey = "namespace, queue, kind, priority, fairness_key, due_ms, run, event"
    private static let taskDeletion = "DELETE FROM run_tasks WHERE (\(taskKey)) = (?, ?, ?, ?, ?, ?, ?, ?)"
    private static let change = "UPDATE run_states SET \(changingColumns) WHERE run = ?"
    private static let ending =
        "UPDATE run_states SET status = ?, closed_ms = ?, closed_index = ?, \(changingColumns) WHERE run = ?"

    /// Operators can change the queue and the start delay of an activity.
    private func updateOptions(of run: StateValue, from old: ExecutionState, to new: ExecutionState)
        throws(StorageError)
    {
        let queue = new.request.taskQueue.name
        guard
            old.executionMilliseconds != new.executionMilliseconds
                || !queue.isExactly(old.request.taskQueue.name)
        else { return }
        try database.execute(
            "UPDATE run_states SET queue = ?, execution_ms = ? WHERE run = ?", .text(queue),
            .integer(new.executionMilliseconds), run)
    }

    private static func lasting(_ state: ExecutionState, of run: StateValue) -> [StateValue] {
        func text(_ text: String?) -> StateValue { text.map { .text($0) } ?? .null }
        let (queue, root) = state.listedColumns
        return [
            run, .int(state.section), .text(state.request.workflowID), .text(state.runID),
            .text(state.request.workflowType.name), .text(queue), .integer(state.startedMilliseconds),
            .integer(state.executionMilliseconds), text(state.parent?.execution.workflowID),
            text(state.parent?.execution.runID), text(root?.workflowID), text(root?.runID), text(state.ownRequestID),
            .integer(state.isBackdated ? 2 : 0),
        ]
    }

    private func view(of state: ExecutionState, _ stored: StoredExecution) -> Execution {
        let id = RunID(group: state.firstGroup, index: stored.index)
        let run = Execution(
            of: state, id: id, eventCount: stored.events.lastID, historyByteCount: stored.historyByteCount)
        run.workflowHash = stored.workflowHash
        return run
    }

    private func taskRows(of run: Execution) -> [TaskRow] {
        var rows = run.taskRows
        TransferRows.add(of: run, to: &rows)
        for index in indexes { index.addTaskRows(of: run, to: &rows) }
        return rows
    }

    private func replace(_ old: [TaskRow], by new: [TaskRow]) throws(StorageError) {
        let kept = old.isEmpty || new.isEmpty ? [] : Set(old).intersection(new)
        for row in old where kept.isEmpty || !kept.contains(row) {
            try database.execute(
                Self.taskDeletion, row.key)
        }
        for row in new where kept.isEmpty || !kept.contains(row) {
            try database.execute(
                "INSERT OR REPLACE INTO run_tasks VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
                row.key + row.content)
        }
    }

    private mutating func count(_ state: ExecutionState, _ change: Int64) {
        let type = UTF8Key(state.request.workflowType.name)
        counts[
            Counted(namespace: Int64(state.section), type: type, status: Int64(state.status.rawValue)), default: 0] +=
            change
    }

    /// Has to end the transaction.
    package mutating func finish() throws(StorageError) {
        let ordered = counts.ordered {
            ($0.key.namespace, $0.key.type, $0.key.status) < ($1.key.namespace, $1.key.type, $1.key.status)
        }
        for (counted, change) in ordered where change != 0 {
            let key: [StateValue] = [.integer(counted.namespace), .text(counted.type.text), .integer(counted.status)]
            try database.execute(
                "INSERT INTO run_counts VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET count = count + excluded.count",
                key + [.integer(change)])
            guard change < 0 else { continue }
            try database.execute(
                "DELETE FROM run_counts WHERE namespace = ? AND type = ? AND status = ? AND count = 0", key)
        }
        counts = [:]
        try slots.write(to: database)
        try waits.finish(in: database)
        try ends.finish(in: database)
        try usage.write(to: database)
    }

    // MARK: - Deleting

    /// What one transaction may still delete.
    struct Budget {
        var runCount: Int
        var byteCount: Int64 = 64 << 20

        var isSpent: Bool { runCount <= 0 || byteCount <= 0 }
    }

    /// Deletes ended runs, the oldest first. Returns the time from which the next search continues; nil when no run is left for it.
    ///
    /// Millions of calls may outlast the retention of their namespace, so each search passes a run with a deadline only once.
    mutating func deleteRuns(of namespace: Namespace.Number, endedIn ends: Range<Int64>, _ budget: inout Budget)
        throws(StorageError) -> Int64?
    {
        let range = "namespace = ? AND closed_ms >= ? AND closed_ms < ?"
        let times = "SELECT closed_ms FROM run_states INDEXED BY states_by_end WHERE \(range)"
        var next: Int64?
        for section in RunKind.retainedSections(of: namespace) {
            let start: [StateValue] = [.int(section), .integer(ends.lowerBound)]
            let last = try database.first(
                "\(times) ORDER BY closed_ms LIMIT 1 OFFSET \(Self.searchedEndCountMax)",
                start + [.integer(ends.upperBound)]
            ) { $0.integer(0) }
            let end = StateValue.integer(last.map { $0 + 1 } ?? ends.upperBound)
            try delete("\(range) AND due_ms IS NULL", start + [end], &budget)
            let left = try database.first(
                "\(times) AND (closed_ms >= ? OR due_ms IS NULL) ORDER BY closed_ms LIMIT 1",
                start + [.integer(RunTables.openMilliseconds), end]
            ) { $0.integer(0) }
            if let left { next = min(left, next ?? left) }
        }
        return next
    }

    /// Deletes strays in any state. Those that have expired may be gone already.
    mutating func delete(_ dropped: DroppedRows) throws(StorageError) {
        for number in dropped.recentEnds {
            // The new group of a split begins with a stored state, so the table has exactly the ends from before it.
            try RecentEnds.remove(namespace: Int64(number), in: database)
        }
        for (index, name, owned, hasObjects) in dropped.runs {
            let id = try database.first("SELECT workflow_id FROM run_states WHERE run = ?", [.index(index)]) {
                $0.text(0)
            }
            guard let id, !owned.contains(StableHash.workflow(id, in: name, hasObjects: hasObjects)) else { continue }
            if case .success(let run)? = try RunReader(database, group: .firstWorkflows).runWithoutEvents(index),
                run.isRunning || run.state.hasWorkAfterEnd
            {
                try replace(taskRows(of: run), by: [])
                slots.add(-1, forSlotsOf: run)
            }
            try delete(index)
        }
    }

    /// Deletes what is left of deleted namespaces.
    mutating func deleteNamespaces(_ budget: inout Budget) throws(StorageError) {
        while !budget.isSpent,
            let number = try database.first("SELECT number FROM namespaces WHERE record IS NULL", [], { $0.integer(0) })
        {
            for section in RunKind.sections(of: Namespace.Number(clamping: number)) {
                try delete("namespace = ?", [.int(section)], &budget)
            }
            try IDMarkRows.deleteAll(of: number, in: database, &budget)
            guard !budget.isSpent else { return }
            try database.execute(
                "DELETE FROM run_tasks WHERE (\(Self.taskKey)) IN (SELECT \(Self.taskKey) FROM run_tasks WHERE namespace = ? LIMIT ?)",
                .integer(number), .int(10 * budget.runCount))
            budget.runCount -= 1 + Int(try database.number("SELECT changes()")) / 10
            guard !budget.isSpent else { return }
            try slots.write(to: database)
            try database.execute("DELETE FROM slot_counts WHERE namespace = ?", .integer(number))
            try RecentEnds.remove(namespace: number, in: database)
            try database.execute("DELETE FROM namespaces WHERE number = ?", .integer(number))
        }
    }

    private mutating func delete(_ condition: String, _ values: [StateValue], _ budget: inout Budget)
        throws(StorageError)
    {
        let runs = try database.all(
            "SELECT run, history_bytes FROM run_states INDEXED BY states_by_end WHERE \(condition) ORDER BY closed_ms LIMIT ?",
            values + [.int(max(0, budget.runCount))]
        ) { (index: LogIndex($0.number(0)), byteCount: $0.integer(1)) }
        for run in runs where !budget.isSpent {
            try delete(run.index)
            budget = Budget(runCount: budget.runCount - 1, byteCount: budget.byteCount - run.byteCount)
        }
    }

    private mutating func deleteEvents(of run: LogIndex) throws(StorageError) {
        try database.execute("DELETE FROM run_events WHERE run = ?", .index(run))
        try packer.forget(run)
    }

    private mutating func delete(_ run: LogIndex) throws(StorageError) {
        try flush()
        let index = StateValue.index(run)
        let row = try database.first(
            "SELECT namespace, type, status, workflow_id, closed_ms, history_bytes, superseded FROM run_states WHERE run = ?",
            [index]
        ) {
            (
                counted: Counted(namespace: $0.integer(0), type: UTF8Key($0.text(1)), status: $0.integer(2)),
                id: $0.text(3), end: $0.integer(4), byteCount: $0.integer(5), mark: $0.integer(6)
            )
        }
        guard let row else { return }
        try database.execute("DELETE FROM run_states WHERE run = ?", index)
        try deleteEvents(of: run)
        try Notice.removeAll(
            of: run, in: RunSection(clamping: row.counted.namespace), endMilliseconds: row.end, database)
        // The run before it must not become the newest of its workflow: replicas delete at different times.
        try database.execute(
            """
            UPDATE run_states SET superseded = 1 WHERE run = (SELECT run FROM run_states INDEXED BY states_by_workflow
            WHERE namespace = ?1 AND workflow_id = ?2 AND closed_ms <= ?3 AND run < ?4 AND superseded < 2 AND ?5 < 2
            ORDER BY closed_ms DESC, run DESC LIMIT 1)
            """, .integer(row.counted.namespace), .text(row.id), .integer(row.end), index, .integer(row.mark))
        for other in indexes { try other.remove(run, in: database) }
        counts[row.counted, default: 0] -= 1
        let namespace = RunSection(clamping: row.counted.namespace).namespace
        usage.add(-row.byteCount, to: namespace)
        freedByteCounts[namespace, default: 0] += row.byteCount
        let status = Temporal.WorkflowExecutionStatus(rawValue: Int32(clamping: row.counted.status))
        try waits.write(nil, at: index, awaitedMessage: nil, wasRunning: status == .running, in: database)
        if status != .running, RunSection(clamping: row.counted.namespace).kind != .object {
            deletedCounts[status.workflowStatus, default: 0] += 1
        }
    }
}
