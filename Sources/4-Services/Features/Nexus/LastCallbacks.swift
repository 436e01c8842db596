import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Before a namespace is deleted: deletes its running runs with callbacks one by one, and waits until their callers have heard of it.
/// The entry that deletes the namespace reads no run, and so tells nobody.
///
/// It works as long as its call lasts. A repeated call continues with the runs that are left.
final class LastCallbacks {
    /// Runs with callbacks that the deletion of a namespace ends at a time.
    static let lastCallbackRunCountMax = 100
    /// The deletion of a namespace stops waiting for its webhooks when no attempt of them has ended for this time.
    static let lastCallbackMillisecondsMax: UInt64 = 3_000

    private let workflows: Workflows
    private let namespace: Namespace.Number
    private let name: String
    private let call: any ServiceCall
    private let completion: () -> Void
    private let split: SplitRecord?
    private var fewest: (count: Int, since: Nanoseconds) = (.max, 0)

    /// `completion` does not run if the call fails.
    static func deliver(
        of record: NamespaceRecord, _ workflows: Workflows, for call: any ServiceCall, completion: @escaping () -> Void
    ) {
        guard !workflows.engine.hasMoved(record.number) else { return call.failAsMoved() }
        // A deletion that will be refused must end no run.
        guard let namespace = workflows.engine.namespaces[number: record.number], workflows.engine.mayDelete(namespace)
        else { return completion() }
        LastCallbacks(workflows, record, call, completion).endRuns(after: 0)
    }

    private init(
        _ workflows: Workflows, _ record: NamespaceRecord, _ call: any ServiceCall, _ completion: @escaping () -> Void
    ) {
        (self.workflows, namespace, name, self.call, self.completion) = (
            workflows, record.number, record.name, call, completion
        )
        split = workflows.engine.split
    }

    /// A split may have refused some of the deletions, so the owner has to begin again.
    private var wasInterrupted: Bool { split != workflows.engine.split }

    /// Successors have higher indexes, so one pass meets them, too.
    private func endRuns(after first: LogIndex) {
        workflows.runs.scan(for: call, mayBeStale: !workflows.group.takesCommands) {
            [namespace] database throws(StorageError) in
            try Self.deletions(in: namespace, after: first, database)
        } completion: { [self] (last, deletions) in
            guard let last, let record = workflows.engine.namespaces[number: namespace]?.record else {
                return awaitDeliveries()
            }
            guard !deletions.isEmpty else { return endRuns(after: last) }
            // Further starts could keep the pass from ending.
            let commands = (record.isDeprecated ? [] : [.updateNamespace(deprecates: true, id: record.id)]) + deletions
            var (openCount, failure): (Int, CommandError?) = (commands.count, nil)
            for (place, command) in commands.enumerated() {
                workflows.group.propose(command, in: name) { [self] result in
                    // A full disk takes only the deletions.
                    if case .failure(let error) = result, record.isDeprecated || place > 0 { failure = error }
                    openCount -= 1
                    guard openCount == 0 else { return }
                    if let failure { call.fail(failure) } else { endRuns(after: last) }
                }
            }
        }
    }

    /// `last` is nil when no run is left. Every callback has a URL, so SQLite leaves out most runs without one.
    private static func deletions(in namespace: Namespace.Number, after first: LogIndex, _ database: StateDatabase)
        throws(StorageError) -> (last: LogIndex?, [ExecutionCommand])
    {
        let runs = """
            SELECT run, state FROM run_states INDEXED BY states_by_end WHERE closed_ms = \(RunTables.openMilliseconds) AND run > ?1
            AND instr(state, CAST('://' AS BLOB)) AND namespace =
            """
        var (last, deletions): (LogIndex?, [ExecutionCommand]) = (nil, [])
        try database.eachState(
            "\(runs) ?2 UNION ALL \(runs) ?3 ORDER BY run LIMIT \(lastCallbackRunCountMax)",
            [.index(first), .int(namespace), .int(RunKind.activity.section(of: namespace))]
        ) { run, state in
            last = run
            guard let state,
                state.callbacks.contains(where: { $0.state == .standby || $0.state == .scheduled })
            else { return true }
            let id = state.request.workflowID
            if state.kind == .activity {
                deletions.append(.deleteStandaloneActivity(request: .init(activityID: id, runID: state.runID)))
            } else {
                deletions.append(.delete(execution: .init(workflowID: id, runID: state.runID)))
            }
            return true
        }
        return (last, deletions)
    }

    /// A caller in this cluster always takes its result. A URL gets one attempt, as when a single workflow is deleted.
    private func awaitDeliveries() {
        let clock = workflows.node.clock
        workflows.runs.scan(for: call, mayBeStale: !workflows.group.takesCommands) {
            [namespace] database throws(StorageError) in
            try Self.undelivered(in: namespace, database)
        } completion: { [self] (count, hasCallers) in
            guard !wasInterrupted else { return call.failAsMoved() }
            if count < fewest.count { fewest = (count, clock.now) }
            let isLate = clock.now >= fewest.since + .milliseconds(Self.lastCallbackMillisecondsMax)
            if count == 0 || isLate && (!hasCallers || !workflows.group.takesCommands) { return completion() }
            _ = clock.schedule(after: .milliseconds(100)) { [self] in awaitDeliveries() }
        }
    }

    private static func undelivered(in namespace: Namespace.Number, _ database: StateDatabase) throws(StorageError)
        -> (count: Int, hasCallers: Bool)
    {
        var (count, hasCallers) = (0, false)
        try database.eachState(
            "SELECT run, state FROM run_states INDEXED BY states_by_deadline WHERE due_ms IS NOT NULL AND status != 1 AND namespace IN (?, ?)",
            [.int(namespace), .int(RunKind.activity.section(of: namespace))]
        ) { _, state in
            guard let state else { return true }
            count += state.callbacks.count { $0.dueAttempt?.number == 1 }
            if state.callbacks.contains(where: { $0.isRemote && $0.dueAttempt != nil }) { hasCallers = true }
            for message in state.undeliveredMessages { if case .completion = message.content { hasCallers = true } }
            return true
        }
        return (count, hasCallers)
    }
}
