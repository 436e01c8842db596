import RaftoralEngineMessages
import RaftoralTemporalMessages

// A worker that needs more time, as for a local activity, completes its task and asks for the next one at once.
extension WorkflowTaskPart {
    /// For how long workers may extend a workflow task without a command or an answer to an update. Then it times out.
    static let extensionMillisecondsMax: Int64 = 1_800_000

    /// A chain from before protocol level 8 may rely on a longer local activity, which would then never end.
    func isOverextended(
        _ task: PendingWorkflowTask, by request: Temporal.RespondWorkflowTaskCompletedRequest,
        _ change: borrowing Change
    ) -> Bool {
        task.extendedMilliseconds > 0 && run.state.hasCorrectedChain && request.onlyAsksForTime
            && change.now - task.extendedMilliseconds > Self.extensionMillisecondsMax
    }

    /// The pending task continues `task`.
    /// - Parameter delivered: the updates that the worker has.
    func didExtend(
        _ task: PendingWorkflowTask, by request: Temporal.RespondWorkflowTaskCompletedRequest, _ delivered: [String]
    ) {
        // A task from a queue may go to a worker that does not know them.
        if isStarted { run.state.workflowTask?.deliveredUpdateIDs = delivered }
        guard request.onlyAsksForTime else { return }
        run.state.workflowTask?.extendedMilliseconds =
            task.extendedMilliseconds > 0 ? task.extendedMilliseconds : task.startedMilliseconds
    }
}

extension Temporal.RespondWorkflowTaskCompletedRequest {
    fileprivate var onlyAsksForTime: Bool { forceCreateNewWorkflowTask && commands.isEmpty && messages.isEmpty }
}
