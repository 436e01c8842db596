import RaftoralTemporalMessages

/// The workflow task from which a reset continues. It fails in the new run.
struct ResetPoint {
    let scheduledEventID: Int64
    /// Nil: no worker had the task yet.
    let startedEventID: Int64?
    /// The event that has scheduled the task, if the history does not have it.
    private(set) var unstoredEvent: Temporal.HistoryEvent.Attributes?

    /// Nil: no task was pending just before this event.
    init?(before eventID: Int64, of run: Execution, _ rules: Rules) {
        let history = run.history
        // Readers see the events of the pending task before they are stored.
        if rules.resetsToPendingTasks, let task = run.state.workflowTask,
            eventID > max(history.count, task.scheduledEventID), eventID <= run.visibleEventCount + 1
        {
            (scheduledEventID, startedEventID) = (task.scheduledEventID, nil)
            unstoredEvent = task.isTransient ? run.unstoredEvents(of: task).first?.attributes : nil
            return
        }
        guard eventID > 1, eventID <= history.count else { return nil }
        var started: Int64?
        for id in (1..<eventID).reversed() {
            switch history.event(id)?.eventType {
            case .workflowTaskStarted: started = id
            case .workflowTaskScheduled:
                (scheduledEventID, startedEventID) = (id, started)
                return
            case .workflowTaskCompleted, .workflowTaskFailed, .workflowTaskTimedOut: return nil
            default: continue
            }
        }
        return nil
    }
}

extension ExecutionState {
    /// What an event of the past means for what is open.
    mutating func replay(_ event: Temporal.HistoryEvent, now: Int64) {
        let id = event.eventID
        guard let attributes = event.attributes else { return }
        replayVersioning(attributes)
        if let ended = attributes.endedActivity { activities.removeAll { $0.scheduledEventID == ended } }
        if let ended = attributes.endedChild { children.removeAll { $0.initiatedEventID == ended } }
        if let answered = attributes.answeredMessage { outbox.removeAll { $0.initiatedEventID == answered } }
        if let message = OutgoingMessage(initiatedBy: event) { outbox.append(message) }
        operations.replay(attributes, eventID: id, now: now)
        switch attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            request.memo = try? Temporal.Memo(decoding: start.memo)
            request.searchAttributes = try? Temporal.SearchAttributes(decoding: start.searchAttributes)
        case .workflowTaskCompletedEventAttributes(let end): previousStartedEventID = end.startedEventID
        case .activityTaskScheduledEventAttributes(let scheduled):
            activities.append(
                PendingActivity(
                    scheduledEventID: id, attributes: scheduled.command, attempt: 1, scheduledMilliseconds: now,
                    attemptMilliseconds: now))
        case .activityTaskCancelRequestedEventAttributes(let cancel):
            for place in activities.indices where activities[place].scheduledEventID == cancel.scheduledEventID {
                activities[place].cancelRequestedEventID = id
            }
        case .timerStartedEventAttributes(let timer):
            let milliseconds = event.eventTime.map(\.milliseconds) ?? now
            timers.append(
                PendingTimer(
                    timerID: timer.timerID, startedEventID: id,
                    fireMilliseconds: milliseconds + timer.startToFireTimeout.milliseconds))
        case .timerFiredEventAttributes(let end): timers.removeAll { $0.startedEventID == end.startedEventID }
        case .timerCanceledEventAttributes(let end): timers.removeAll { $0.startedEventID == end.startedEventID }
        case .workflowExecutionSignaledEventAttributes(let signal):
            if !signal.requestID.isEmpty { signalRequestIDs.append(signal.requestID) }
        case .workflowExecutionOptionsUpdatedEventAttributes(let options):
            didAttach(options.attachedRequestID, eventID: id)
        case .workflowExecutionCancelRequestedEventAttributes: isCancelRequested = true
        case .upsertWorkflowSearchAttributesEventAttributes(let upsert):
            request.merge(upsert.searchAttributes?.indexedFields ?? [:])
        case .workflowPropertiesModifiedEventAttributes(let modified):
            request.merge(memo: modified.upsertedMemo?.fields ?? [:])
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            children.append(
                PendingChild(
                    initiatedEventID: id, execution: Temporal.WorkflowExecution(workflowID: child.workflowID),
                    workflowType: child.workflowType?.name ?? "", parentClosePolicy: child.parentClosePolicy))
        case .childWorkflowExecutionStartedEventAttributes(let started):
            for place in children.indices where children[place].initiatedEventID == started.initiatedEventID {
                children[place].startedEventID = id
                if let execution = started.workflowExecution { children[place].execution = execution }
            }
        case .workflowExecutionUpdateAdmittedEventAttributes(let admitted):
            let request = try? Temporal.Request(decoding: admitted.request)
            updates.append(
                WorkflowUpdate(
                    updateID: request?.meta?.updateID ?? "", request: request, admittedEventID: id,
                    nexusContext: request?.propagatedNexusSerializationContext ?? []))
        case .workflowExecutionUpdateAcceptedEventAttributes(let accepted):
            let request =
                updates.last { $0.updateID == accepted.protocolInstanceID }?.request
                ?? (try? Temporal.Request(decoding: accepted.acceptedRequest))
            updates.removeAll { $0.updateID == accepted.protocolInstanceID }
            updates.append(
                WorkflowUpdate(
                    updateID: accepted.protocolInstanceID, acceptedEventID: id,
                    nexusContext: request?.propagatedNexusSerializationContext ?? []))
        case .workflowExecutionUpdateCompletedEventAttributes(let end):
            for place in updates.indices where updates[place].acceptedEventID == end.acceptedEventID {
                updates[place].completedEventID = id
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
