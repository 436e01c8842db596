import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension TemporalService {
    /// Workflow code does not block, so the time of a workflow task shows how far its worker is behind.
    func reportTaskTime(of index: LogIndex, _ request: Temporal.RespondWorkflowTaskCompletedRequest) {
        guard let hints = node.environment.loadHints, let task = engine.cache[index]?.workflowTask.pending,
            task.startedIndex > 0
        else { return }
        // A worker that has waited for local activities may have been idle.
        let hasWaited =
            request.forceCreateNewWorkflowTask
            || request.commands.contains {
                if case .recordMarkerCommandAttributes = $0.attributes { true } else { false }
            }
        // The clock of this node may differ from the one that has stamped the task.
        let now = workflows.machine.newestMilliseconds
        hints.senderDidCompleteTask(
            heldMilliseconds: hasWaited ? 0 : now &- task.startedMilliseconds,
            totalMilliseconds: now &- task.scheduledMilliseconds)
    }
}
