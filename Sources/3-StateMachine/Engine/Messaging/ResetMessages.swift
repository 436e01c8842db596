import RaftoralEngineMessages
import RaftoralTemporalMessages

extension OutboxPart {
    func remove(initiatedBy eventID: Int64) -> OutgoingMessage? {
        guard let index = messages.firstIndex(where: { $0.initiatedEventID == eventID }) else { return nil }
        run.outboxMemory.byteCount -= messages[index].byteCount
        return run.state.outbox.remove(at: index)
    }

    /// The undelivered messages from before the reset point move to the new run.
    func pass(toReset next: inout ExecutionState) {
        passRemote(toReset: &next)
        next.outbox = next.outbox.map { remove(initiatedBy: $0.initiatedEventID) ?? $0 }
    }

    func dropReportsOfEnd() {
        run.state.outbox.removeAll {
            switch $0.content {
            case .childEnd, .scheduleReport: true
            default: false
            }
        }
        measure()
    }
}

extension ExecutionState {
    /// Rebuilds the messages of a reset from an event before its point.
    mutating func replayMessages(_ event: Temporal.HistoryEvent, _ attributes: EventAttributes) {
        let id = event.eventID
        if let ended = attributes.endedChild { children.removeAll { $0.initiatedEventID == ended } }
        if let answered = attributes.answeredMessage { outbox.removeAll { $0.initiatedEventID == answered } }
        if let message = OutgoingMessage(initiatedBy: event) { outbox.append(message) }
        switch attributes {
        case .workflowExecutionSignaledEventAttributes(let signal):
            if !signal.requestID.isEmpty { signalRequestIDs.append(signal.requestID) }
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            children.append(
                PendingChild(
                    initiatedEventID: id, execution: Temporal.WorkflowExecution(workflowID: child.workflowID),
                    workflowType: child.workflowType.name, parentClosePolicy: child.parentClosePolicy))
        case .childWorkflowExecutionStartedEventAttributes(let started):
            for index in children.indices where children[index].initiatedEventID == started.initiatedEventID {
                children[index].startedEventID = id
                if let execution = started.workflowExecution { children[index].execution = execution }
            }
        default: return
        }
    }
}

extension OutgoingMessage {
    /// Nil: the event asks nothing of another run.
    fileprivate init?(initiatedBy event: Temporal.HistoryEvent) {
        self.init(initiatedEventID: event.eventID, userMetadata: event.userMetadata)
        switch event.attributes {
        case .startChildWorkflowExecutionInitiatedEventAttributes(let asked):
            let command = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: asked.workflowID, workflowType: asked.workflowType, taskQueue: asked.taskQueue,
                input: asked.input, workflowExecutionTimeout: asked.workflowExecutionTimeout,
                workflowRunTimeout: asked.workflowRunTimeout, workflowTaskTimeout: asked.workflowTaskTimeout,
                parentClosePolicy: asked.parentClosePolicy, control: asked.control,
                workflowIDReusePolicy: asked.workflowIDReusePolicy, retryPolicy: asked.retryPolicy,
                cronSchedule: asked.cronSchedule, header: asked.header, memo: asked.memo,
                searchAttributes: asked.searchAttributes, priority: asked.priority,
                versioningOverride: asked.versioningOverride)
            content = .startChild(command)
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let asked):
            content = .signal(
                .init(
                    execution: asked.workflowExecution, signalName: asked.signalName, input: asked.input,
                    control: asked.control, childWorkflowOnly: asked.childWorkflowOnly, header: asked.header))
        case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let asked):
            content = .cancel(
                .init(
                    workflowID: asked.workflowExecution?.workflowID ?? "", runID: asked.workflowExecution?.runID ?? "",
                    control: asked.control, childWorkflowOnly: asked.childWorkflowOnly, reason: asked.reason))
        default: return nil
        }
    }
}
