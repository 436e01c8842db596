import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// A run that a function inside a node executes. The runtimes of nodes see it as a `WorkflowRun`, which follows from the state and the
// events: live, and when a store is read.
extension Execution {
    /// Names what clients of the public contract start functions by.
    public static let functionQueue = "raftoral/functions"

    /// As `function`, with the records, which an ended run does not keep. Precondition: the history of such a run is whole.
    public var wholeFunction: WorkflowRun? {
        guard let function, !isRunning else { return function }
        let copy = Execution(id: function.id, state: state)
        copy.history = history
        copy.followHistory()
        return copy.function
    }

    /// The run in the terms of Raftoral's own API. That of a worker has only its input and its end.
    public var outline: WorkflowRun? {
        if let function { return function }
        let copy = Execution(id: id, state: state)
        copy.state.function = FunctionState()
        for id in isRunning ? [1] : [1, history.count] { if let event = history.event(id) { copy.follow(event) } }
        return copy.function
    }

    func followHistory() {
        guard isFunction, history.count > 0 else { return }
        for id in 1...history.count { if let event = history.event(id) { follow(event) } }
        functionEffects = []
    }

    /// What the event means to the function's run.
    func follow(_ event: Temporal.HistoryEvent) {
        guard let asked = state.function else { return }
        let index = LogIndex(UInt64(event.taskID))
        let time = event.eventTime?.milliseconds ?? 0
        switch event.attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            let run = WorkflowRun(
                Command.Start(
                    workflowID: request.workflowID, type: request.workflowType?.name ?? "", version: asked.version,
                    input: Payload(list: start.input) ?? Payload(data: []), owner: asked.owner,
                    ownerIncarnation: asked.ownerIncarnation, requestID: request.requestID,
                    trace: TraceContext(asked.trace)),
                ApplyContext(group: id.group, index: id.index, timeMilliseconds: state.startedMilliseconds))
            (run.uuid, run.hasUniqueKeys) = (state.runID, asked.hasUniqueKeys)
            run.epoch = asked.epoch
            run.stalled = asked.stalled
            run.isDue = state.firstTaskMilliseconds == 0
            function = run
        case .markerRecordedEventAttributes, .timerStartedEventAttributes, .activityTaskScheduledEventAttributes,
            .startChildWorkflowExecutionInitiatedEventAttributes,
            .signalExternalWorkflowExecutionInitiatedEventAttributes:
            if let record = HistoryEvent(event) { function?.insert(record) }
        case .timerFiredEventAttributes(let fired):
            guard let position = HistoryEvent.position(of: fired.timerID) else { return }
            complete(position, nil, "", index, time)
        case .childWorkflowExecutionStartedEventAttributes(let child):
            guard let position = position(ofUnawaitedChild: child.initiatedEventID) else { return }
            complete(position, .null, "", index, time)
        case .externalWorkflowExecutionSignaledEventAttributes(let sent):
            guard let position = HistoryEvent.position(of: sent.control) else { return }
            complete(position, .null, "", index, time)
        case .signalExternalWorkflowExecutionFailedEventAttributes(let unsent):
            guard let position = HistoryEvent.position(of: unsent.control) else { return }
            let id = unsent.workflowExecution?.workflowID ?? ""
            complete(position, nil, "no other workflow with the id '\(id)' is running", index, time)
        case .workflowExecutionSignaledEventAttributes(let signal):
            let value = Payload(list: signal.input) ?? .null
            let position = function?.receive(signal.signalName, value, index: index, timeMilliseconds: time)
            if let position { functionEffects.append(.completed(id, position: position)) }
        case .workflowExecutionUpdateAcceptedEventAttributes(let accepted):
            let asked = FunctionUpdate(accepted.acceptedRequest)
            let position = function?.receive(
                asked.name, asked.value, updateID: accepted.protocolInstanceID, index: index, timeMilliseconds: time)
            if let position { functionEffects.append(.completed(id, position: position)) }
        case .workflowExecutionCancelRequestedEventAttributes(let cancel):
            function?.cancelIndex = index
            function?.cancelReason = cancel.cause
            functionEffects.append(.cancelRequested(id))
        case .workflowExecutionCompletedEventAttributes(let end):
            didEnd(.completed, Payload(list: end.result), "", index, time)
        case .workflowExecutionContinuedAsNewEventAttributes: didEnd(.completed, nil, "", index, time)
        case .workflowExecutionFailedEventAttributes(let end):
            let failure = FunctionFailure(end.failure)
            didEnd(.failed, failure.error, failure.message, index, time)
        case .workflowExecutionTimedOutEventAttributes:
            didEnd(
                .timedOut, nil, asked.timeoutReason.isEmpty ? "the workflow's time is over" : asked.timeoutReason,
                index, time)
        case .workflowExecutionCanceledEventAttributes(let end):
            didEnd(
                .cancelled, nil, Payload(list: end.details).map { String(decoding: $0.data, as: UTF8.self) } ?? "",
                index, time)
        case .workflowExecutionTerminatedEventAttributes(let end): didEnd(.terminated, nil, end.reason, index, time)
        default:
            guard let end = DelegationEnd(event.attributes), let position = position(of: end) else { return }
            complete(position, end.value, end.failure, index, time)
        }
    }

    /// What the function waits for at the position has come.
    private func complete(
        _ position: UInt32, _ value: Payload?, _ failure: String, _ index: LogIndex, _ milliseconds: Int64
    ) {
        function?.complete(position, value, failure: failure, index: index, timeMilliseconds: milliseconds)
        functionEffects.append(.completed(id, position: position))
    }

    private func didEnd(
        _ status: WorkflowStatus, _ result: Payload?, _ failure: String, _ index: LogIndex, _ milliseconds: Int64
    ) {
        function?.end(status, result: result, failure: failure, index: index, timeMilliseconds: milliseconds)
        functionEffects.append(.ended(id))
    }

    // MARK: - What functions do

    /// Adds what the function has had recorded.
    func add(_ record: HistoryEvent, _ change: borrowing Change) {
        history.append(record)
        endTrouble(at: record.position)
        if record.isPending { return wait(for: record, change) }
        if record.kind == .answer { answerUpdate(record, change) }
        function?.insert(record)
        functionEffects.append(.checkpointRecorded(id, position: record.position))
    }

    private func wait(for wanted: HistoryEvent, _ change: borrowing Change) {
        var record = wanted
        if record.kind.isMessage { record.fireAtMilliseconds = 0 }
        function?.insert(record)
        guard function?.record(at: record.position)?.isPending == true else {
            return functionEffects.append(.checkpointRecorded(id, position: record.position))
        }
        let end = wanted.fireAtMilliseconds
        let timerID = record.kind == .timer ? record.eventID : record.waitTimerID
        if record.kind.isMessage, end > 0 {
            append(
                .timerStartedEventAttributes(
                    .init(timerID: timerID, startToFireTimeout: Temporal.Duration(milliseconds: end - change.now))),
                change)
        }
        if end > 0 {
            timers.append(PendingTimer(timerID: timerID, startedEventID: history.count, fireMilliseconds: end))
        }
        functionEffects.append(.waiting(id))
    }

    /// A signal that came in time ends the timer of the wait for it.
    func cancelWaitTimers(_ change: borrowing Change) {
        let old = timers.filter { timer in
            HistoryEvent.position(of: timer.timerID).flatMap { function?.record(at: $0) }?.isPending == false
        }
        for timer in old {
            if let place = timers.place(ofEvent: timer.startedEventID) { timers.remove(at: place) }
            append(
                .timerCanceledEventAttributes(
                    .init(timerID: timer.timerID, startedEventID: timer.startedEventID, identity: "raftoral")), change)
        }
    }

    func end(_ end: Command.End, _ change: inout Change) {
        switch end.status {
        case .completed: self.end(with: end.result?.list ?? [], 0, change)
        case .cancelled:
            let details = Payload(encoding: "", data: Array(end.failure.utf8)).list
            close(
                .canceled,
                .workflowExecutionCanceledEventAttributes(
                    Temporal.WorkflowExecutionCanceledEventAttributes(details: details)), change)
        case .terminated:
            _ = terminate(
                Temporal.TerminateWorkflowExecutionRequest(reason: end.failure, identity: "raftoral"), &change)
        case .timedOut:
            close(
                .timedOut,
                .workflowExecutionTimedOutEventAttributes(
                    Temporal.WorkflowExecutionTimedOutEventAttributes(retryState: .retryPolicyNotSet)), change)
        case .running, .failed:
            let failure = FunctionFailure(message: end.failure, error: end.result)
            self.end(after: failure.encoded(), 0, change)
        }
    }

    /// A new owner begins a new epoch. It may have other code than the one that did not match.
    func changeOwner(_ change: Command.OwnerChange) -> Epoch {
        guard let function else { invariantBroken("the run is one of a function") }
        functionEffects.append(
            .ownerChanged(id, oldOwner: function.owner, oldIncarnation: function.ownerIncarnation))
        function.owner = change.newOwner
        function.ownerIncarnation = change.newOwnerIncarnation
        function.epoch = Epoch(function.epoch.rawValue + 1)
        function.stalled = ""
        state.function = FunctionState(function)
        state.trouble = nil
        functionEffects.append(.execute(id))
        return function.epoch
    }

    func stall(_ reason: String, _ change: borrowing Change) {
        if change.rules.recordsTroubles { state.trouble = Trouble(sinceMilliseconds: change.now, position: .max) }
        function?.stalled = reason
        state.function?.stalled = reason
        functionEffects.append(.stalled(id))
    }

    /// The time has come for the owner to begin.
    func beginFunction() {
        guard state.firstTaskMilliseconds > 0 else { return }
        state.firstTaskMilliseconds = 0
        function?.isDue = true
        functionEffects.append(.execute(id))
    }
}

extension FunctionState {
    init(_ run: WorkflowRun) {
        self.init(
            version: run.version, owner: run.owner, ownerIncarnation: run.ownerIncarnation, epoch: run.epoch,
            stalled: run.stalled, trace: run.trace?.description ?? "", hasUniqueKeys: run.hasUniqueKeys)
    }

    /// Of a run that follows on this one: its owner begins with it.
    var successor: FunctionState {
        var next = self
        next.epoch = 1
        next.stalled = ""
        next.parkedEventCount = 0
        return next
    }
}
