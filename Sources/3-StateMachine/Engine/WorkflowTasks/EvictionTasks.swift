import RaftoralBase
import RaftoralTemporalMessages

// After a restore or a recovery, these tasks make a worker drop a run from its cache.
extension WorkflowTaskPart {
    /// A workflow task whose history has a gap. SDKs fail it before they execute any code, and evict the run of a failed task.
    package func evictionTask(token: [UInt8]) -> Temporal.PollWorkflowTaskQueueResponse {
        // The SDKs on the Rust core pass over events that they have seen, so these ids are beyond those of any history.
        let scheduledID: Int64 = 1_000_000_000
        let type = Temporal.WorkflowType(name: "raftoral-evict-after-restore")
        let queue = Temporal.TaskQueue(name: run.request.taskQueue.name, kind: .normal)
        let time = Temporal.Timestamp(milliseconds: run.state.startedMilliseconds)
        var history: [UInt8] = []
        func add(_ id: Int64, _ attributes: EventAttributes) {
            EventLog.append(
                .init(eventID: id, eventTime: time, eventType: attributes.eventType, attributes: attributes),
                to: &history)
        }
        let start = Temporal.WorkflowExecutionStartedEventAttributes(
            workflowType: type, taskQueue: queue,
            workflowTaskTimeout: .init(milliseconds: Self.workflowTaskTimeoutDefault),
            originalExecutionRunID: run.state.runID, firstExecutionRunID: run.state.firstRunID, attempt: 1)
        add(1, .workflowExecutionStartedEventAttributes(start))
        add(scheduledID, .workflowTaskScheduled(taskQueue: queue, attempt: 1))
        add(scheduledID + 1, .workflowTaskStarted(scheduledEventID: scheduledID))
        // SDKs report only the failure of a first attempt.
        return .init(
            taskToken: token, workflowExecution: run.execution, workflowType: type, startedEventID: scheduledID + 1,
            attempt: 1, history: history, workflowExecutionTaskQueue: queue, scheduledTime: time, startedTime: time)
    }

    /// Whether the worker with this sticky queue has completed the last workflow task, by an entry after `index`.
    package func isSticky(to queue: String, after index: LogIndex) -> Bool {
        let completedID = run.state.previousStartedEventID + 1
        guard run.state.sticky?.workerTaskQueue?.name.isExactly(queue) == true, run.history.has(completedID) else {
            return false
        }
        return UInt64(clamping: run.history.event(completedID)?.taskID ?? 0) > index.rawValue
    }
}
