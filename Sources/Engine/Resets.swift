import RaftoralBase
import RaftoralTemporalMessages

// Resets: a new run continues from an earlier workflow task of another one, with the signals and updates that came after it.
extension ExecutionMachine {
    func apply(
        _ reset: ExecutionCommand.Reset, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let request = reset.request
        let base = try find(request.workflowExecution)
        let newest = run(workflowID: base.request.workflowID)
        if let newest, !request.requestID.isEmpty, newest.state.resetRequestID == request.requestID {
            return .started(newest.id.index, runID: newest.state.runID, isNew: true)
        }
        let finishID = request.workflowTaskFinishEventID
        guard finishID > 1, finishID <= base.history.count, base.endsWorkflowTask(finishID) else {
            throw .invalid("event \(finishID) of run \(base.state.runID) does not end a workflow task")
        }
        try requirePlace(replacing: newest?.isRunning == true ? 1 : 0, change)
        let restored = base.restored(before: finishID, reset, change)
        let later = laterEvents(of: base, from: finishID, request)
        // What the children of the first part do concerns the new run.
        let kept = Set(restored.children.map(\.initiatedEventID))
        base.state.children.removeAll { kept.contains($0.initiatedEventID) }
        base.state.resetRun = change.index
        if let newest, newest.isRunning {
            let end = Temporal.TerminateWorkflowExecutionRequest(reason: request.reason, identity: Self.identity)
            update(newest, &change) { $0.terminate(end, &$1) }
        }
        update(base, &change) { _, _ in .done }
        let run = insert(restored, change)
        run.history = base.history.prefix(through: finishID - 1)
        return update(run, &change) { run, change in
            run.failResetTask(of: base, request, change)
            for event in later { run.reapply(event, &change) }
            run.startMissingChildren()
            for child in run.state.children { report(child, to: run, &change) }
            run.scheduleWorkflowTask(&change)
            return .started(run.id.index, runID: run.state.runID, isNew: true)
        }
    }

    /// The signals, updates and starts of children that have come since, to this run and to those that continued it.
    private func laterEvents(
        of base: Execution, from first: Int64, _ request: Temporal.ResetWorkflowExecutionRequest
    ) -> [Temporal.HistoryEvent.Attributes] {
        let excluded = request.resetReapplyExcludeTypes
        let type = request.resetReapplyType
        let takesUpdates = type != .none && type != .signal && !excluded.contains(.update)
        let takesSignals = type != .none && !excluded.contains(.signal)
        var events: [Temporal.HistoryEvent.Attributes] = []
        var run: Execution? = base
        var id = first
        while let current = run {
            var next = ""
            while let attributes = current.history.event(id)?.attributes {
                id += 1
                switch attributes {
                case .workflowExecutionSignaledEventAttributes where takesSignals: events.append(attributes)
                case .workflowExecutionUpdateAcceptedEventAttributes where takesUpdates: events.append(attributes)
                case .workflowExecutionUpdateAdmittedEventAttributes where takesUpdates: events.append(attributes)
                case .childWorkflowExecutionStartedEventAttributes(let started)
                where current === base && started.initiatedEventID < first: events.append(attributes)
                case .workflowExecutionContinuedAsNewEventAttributes(let end): next = end.newExecutionRunID
                default: continue
                }
            }
            run = next.isEmpty ? nil : self.run(workflowID: base.request.workflowID, runID: next)
            id = 1
        }
        return events
    }

    /// A child that has ended meanwhile has told a run that is over.
    private func report(_ child: PendingChild, to run: Execution, _ change: inout Change) {
        guard !child.execution.runID.isEmpty else { return }
        var current = self.run(workflowID: child.execution.workflowID)
        if current?.state.firstRunID != child.execution.runID {
            current = self.run(workflowID: child.execution.workflowID, runID: child.execution.runID)
        }
        if current?.isRunning == true { return }
        let last = current.flatMap { $0.history.event($0.history.count)?.attributes }
        let end = last.flatMap { current?.childEnd($0, child.initiatedEventID) }
        let lost = Temporal.ChildWorkflowExecutionTerminatedEventAttributes(
            namespace: Execution.namespace, workflowExecution: child.execution,
            workflowType: Temporal.WorkflowType(name: child.workflowType), initiatedEventID: child.initiatedEventID)
        run.record([end ?? .childWorkflowExecutionTerminatedEventAttributes(lost)], &change)
    }
}

extension Execution {
    /// Or begins one, which fails then.
    fileprivate func endsWorkflowTask(_ eventID: Int64) -> Bool {
        switch history.event(eventID)?.attributes {
        case .workflowTaskStartedEventAttributes, .workflowTaskCompletedEventAttributes,
            .workflowTaskFailedEventAttributes, .workflowTaskTimedOutEventAttributes:
            true
        default: false
        }
    }

    /// What the run was when the workflow task was out that ended with event `finishID`.
    fileprivate func restored(
        before finishID: Int64, _ reset: ExecutionCommand.Reset, _ change: borrowing Change
    ) -> ExecutionState {
        var restored = ExecutionState(
            runID: reset.runID, request: request, status: .running, startedMilliseconds: change.now, nextAttempt: 1,
            firstTaskMilliseconds: change.now, firstRunID: state.firstRunID,
            chainExpiresMilliseconds: state.chainExpiresMilliseconds, attempt: state.attempt, parent: state.parent,
            root: state.root, lastCompletionResult: state.lastCompletionResult,
            resetRequestID: reset.request.requestID, executionMilliseconds: change.now)
        for id in 1..<finishID { if let event = history.event(id) { restored.replay(event, now: change.now) } }
        return restored
    }

    /// Those that the other run had not begun yet.
    fileprivate func startMissingChildren() {
        for child in state.children where child.execution.runID.isEmpty {
            let event = history.event(child.initiatedEventID)
            guard case .startChildWorkflowExecutionInitiatedEventAttributes(let asked)? = event?.attributes else {
                continue
            }
            let command = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: asked.workflowID, workflowType: asked.workflowType, taskQueue: asked.taskQueue,
                input: asked.input, workflowExecutionTimeout: asked.workflowExecutionTimeout,
                workflowRunTimeout: asked.workflowRunTimeout, workflowTaskTimeout: asked.workflowTaskTimeout,
                parentClosePolicy: asked.parentClosePolicy, control: asked.control,
                workflowIDReusePolicy: asked.workflowIDReusePolicy, retryPolicy: asked.retryPolicy,
                cronSchedule: asked.cronSchedule, header: asked.header, memo: asked.memo,
                searchAttributes: asked.searchAttributes, priority: asked.priority)
            state.outbox.append(
                OutgoingMessage(
                    initiatedEventID: child.initiatedEventID, completedEventID: asked.workflowTaskCompletedEventID,
                    userMetadata: event?.userMetadata ?? [], content: .startChild(command)))
        }
    }

    fileprivate func failResetTask(
        of base: Execution, _ request: Temporal.ResetWorkflowExecutionRequest, _ change: borrowing Change
    ) {
        if case .workflowTaskScheduledEventAttributes? = history.event(history.count)?.attributes {
            append(
                .workflowTaskStartedEventAttributes(
                    Temporal.WorkflowTaskStartedEventAttributes(
                        scheduledEventID: history.count, identity: ExecutionMachine.identity)), change)
        }
        let failure = Temporal.Failure(message: request.reason, source: "Server")
        append(
            .workflowTaskFailedEventAttributes(
                Temporal.WorkflowTaskFailedEventAttributes(
                    scheduledEventID: history.count - 1, startedEventID: history.count, cause: .resetWorkflow,
                    failure: failure.encoded(), identity: ExecutionMachine.identity, baseRunID: base.state.runID,
                    newRunID: state.runID)), change)
    }

    /// An update is checked and carried out again.
    fileprivate func reapply(_ event: Temporal.HistoryEvent.Attributes, _ change: inout Change) {
        var bytes: [UInt8]
        switch event {
        case .workflowExecutionUpdateAcceptedEventAttributes(let accepted): bytes = accepted.acceptedRequest
        case .workflowExecutionUpdateAdmittedEventAttributes(let admitted): bytes = admitted.request
        case .childWorkflowExecutionStartedEventAttributes(let started):
            guard let place = place(ofChild: started.initiatedEventID), let child = started.workflowExecution else {
                return
            }
            state.children[place].execution = child
            return record([event], &change)
        default:
            append(event, change)
            return
        }
        guard let request = try? Temporal.Request(decoding: bytes), let updateID = request.meta?.updateID,
            !state.updates.contains(where: { $0.updateID == updateID })
        else { return }
        append(
            .workflowExecutionUpdateAdmittedEventAttributes(
                Temporal.WorkflowExecutionUpdateAdmittedEventAttributes(request: bytes, origin: .reapply)), change)
        state.updates.append(WorkflowUpdate(updateID: updateID, admittedIndex: change.index, request: request))
    }
}

extension ExecutionState {
    /// What an event of the past means for what is open.
    fileprivate mutating func replay(_ event: Temporal.HistoryEvent, now: Int64) {
        let id = event.eventID
        guard let attributes = event.attributes else { return }
        if let ended = attributes.endedActivity { activities.removeAll { $0.scheduledEventID == ended } }
        if let ended = attributes.endedChild { children.removeAll { $0.initiatedEventID == ended } }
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
        case .workflowExecutionCancelRequestedEventAttributes: isCancelRequested = true
        case .upsertWorkflowSearchAttributesEventAttributes(let upsert):
            merge(upsert.searchAttributes?.indexedFields ?? [:])
        case .workflowPropertiesModifiedEventAttributes(let modified): merge(memo: modified.upsertedMemo?.fields ?? [:])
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
        case .workflowExecutionUpdateAcceptedEventAttributes(let accepted):
            updates.append(WorkflowUpdate(updateID: accepted.protocolInstanceID, acceptedEventID: id))
        case .workflowExecutionUpdateCompletedEventAttributes(let end):
            for place in updates.indices where updates[place].acceptedEventID == end.acceptedEventID {
                updates[place].completedEventID = id
            }
        default: return
        }
    }
}
