import RaftoralEngineMessages
import RaftoralTemporalMessages

// Queries to busy runs. A worker may get its next task from any node, and answer to any node, so the log tells all nodes of such a
// query and of its result. The state keeps neither.
extension WorkflowTaskPart {
    /// A run that has just become idle takes the query, too: its next task may come before a worker is free for the query.
    func announce(_ query: ExecutionCommand.AnnounceQuery, _ change: inout Change) -> ExecutionResult {
        run.state.queriedIndex = change.index
        change.effects.append(
            .queryAnnounced(run.id.index, queryID: query.queryID, query: query.query, at: change.index))
        return .done
    }

    /// The worker has completed the task. Results count only then: they tell of what the task has done.
    func report(
        _ results: [String: Temporal.WorkflowQueryResult], of task: PendingWorkflowTask, _ change: inout Change
    ) {
        if run.state.queriedIndex < task.startedIndex { run.state.queriedIndex = 0 }
        if !results.isEmpty { change.effects.append(.queriesAnswered(run.id.index, results)) }
    }

    /// The answer to a task was too large. False: no query can be the cause.
    func failQueries(_ change: inout Change) -> Bool {
        guard run.state.queriedIndex > 0 else { return false }
        run.state.queriedIndex = 0
        change.effects.append(.queriesTooLarge(run.id.index))
        return true
    }
}
