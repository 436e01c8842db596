import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

extension Execution { package var swift: SwiftPart { SwiftPart(run: self) } }

/// A run that a function inside a node executes. The runtimes of nodes see it as a `WorkflowRun`, which follows from the state and the
/// events: live, and when a store is read.
/// - State: `swiftMemory`, `swiftPauses`, `openSwiftSteps`.
package struct SwiftPart: RunPart {
    package let run: Execution

    struct Memory {
        /// The owner under which the engine lists the run.
        var owner: RunOwner?
        /// The effects for the runtimes since the last `didChange`.
        var effects: [Effect] = []
        var streams = SwiftStreams()
        /// The positions of the steps that have entered or left their step queues since then.
        var requeuedSteps: [UInt32] = []
        /// Of the open steps. Each entry measures its run, which may have thousands.
        var openByteCount = 0
        var failures = StepFailures()
        /// The events of the run's signals and updates. `RunMessage.arrival` counts them from 1.
        var messageEventIDs: [Int64] = []
    }

    func didFetch() { run.swiftMemory.owner = activeOwner }

    func didChange(in engine: ExecutionMachine, _ change: inout Change) {
        guard run.isSwiftWorkflow else { return }
        if !run.swiftMemory.requeuedSteps.isEmpty {
            change.effects += run.swiftMemory.requeuedSteps.map { .queuedStepChanged(run.id.index, position: $0) }
            run.swiftMemory.requeuedSteps = []
        }
        engine.functionEffects.append(contentsOf: run.swiftMemory.effects)
        run.swiftMemory.effects.removeAll(keepingCapacity: true)
        guard activeOwner != run.swiftMemory.owner else { return }
        if let former = run.swiftMemory.owner { engine.owners.remove(run.id.index, of: former) }
        run.swiftMemory.owner = activeOwner
        if let owner = activeOwner { engine.owners.insert(run.id.index, of: owner) }
    }

    func followHistory() {
        guard run.isSwiftWorkflow, run.history.count > 0 else { return }
        for id in 1...run.history.count { if let event = run.history.event(id) { follow(event) } }
        followPauses()
        followOpenSteps()
        notifyOwner()
        run.swiftMemory.effects = []
    }

    /// Gives the runtime's view of the run what only the state has. A reset copies the events of a pause, but not the pause.
    func notifyOwner() {
        guard let function = run.function else { return }
        function.isPaused = run.isPaused
        function.admittedUpdates = run.updates.awaitingValidators
        run.swiftMemory.effects.append(.changed(run.id))
    }

    /// Applies the event to the runtime's view of the run.
    func follow(_ event: Temporal.HistoryEvent) {
        guard let asked = run.state.function else { return }
        let index = LogIndex(UInt64(clamping: event.taskID))
        let time = event.eventTime?.milliseconds ?? 0
        switch event.attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            let begun = WorkflowRun(
                Command.Start(
                    workflowID: run.request.workflowID, type: run.request.workflowType.name, version: asked.version,
                    input: Payload(list: start.input) ?? Payload(data: []), owner: asked.owner,
                    ownerIncarnation: asked.ownerIncarnation, requestID: run.request.requestID,
                    trace: TraceContext(asked.trace)),
                ApplyContext(group: run.id.group, index: run.id.index, timeMilliseconds: run.state.startedMilliseconds))
            (begun.uuid, begun.hasUniqueKeys) = (run.state.runID, asked.hasUniqueKeys)
            begun.keyOrigins = asked.keyOrigins.map {
                StepKeys.Origin(
                    name: $0.runID, end: $0.end, keyNumbers: Set($0.keyNumbers), keepsListed: $0.keepsListed)
            }
            begun.namesCalls = asked.namesCalls
            begun.followsContract = asked.followsContract
            begun.storesAttempts = asked.storesAttempts
            begun.objects = objects(of: start)
            begun.scheduledMilliseconds = run.request.scheduledMilliseconds
            begun.unexecutedEpoch = asked.unexecutedEpoch
            begun.epoch = asked.epoch
            begun.stalled = asked.stalled
            begun.isDue = run.state.firstTaskMilliseconds == 0
            run.function = begun
            run.swiftMemory.streams = SwiftStreams()
            run.swiftMemory.messageEventIDs = []
        case .markerRecordedEventAttributes, .timerStartedEventAttributes, .activityTaskScheduledEventAttributes,
            .startChildWorkflowExecutionInitiatedEventAttributes,
            .signalExternalWorkflowExecutionInitiatedEventAttributes,
            .requestCancelExternalWorkflowExecutionInitiatedEventAttributes:
            if let record = HistoryEvent(event) { run.function?.insert(record) }
        case .timerFiredEventAttributes(let fired):
            complete(HistoryEvent.position(of: fired.timerID), nil, "", index, time)
        case .childWorkflowExecutionStartedEventAttributes(let child):
            let first = FirstInput.read(from: child.header)
            if first.isEmpty {
                complete(position(ofUnawaitedChild: child.initiatedEventID), .null, "", index, time)
            } else {
                let value = RunObjects.value(ofFirstInput: first)
                complete(position(ofWork: child.initiatedEventID), value, RunObjects.uncomparedFailure, index, time)
            }
        case .startChildWorkflowExecutionFailedEventAttributes(let failed) where isRefusedJoin(failed):
            if let position = position(ofWork: failed.initiatedEventID) { run.function?.forgetChild(at: position) }
        case .externalWorkflowExecutionSignaledEventAttributes(let sent):
            complete(HistoryEvent.position(of: sent.control), .null, "", index, time)
        case .signalExternalWorkflowExecutionFailedEventAttributes(let unsent):
            let position = HistoryEvent.position(of: unsent.control)
            let id = unsent.workflowExecution?.workflowID ?? ""
            complete(position, nil, "no other workflow with the id '\(id)' is running", index, time)
        case .externalWorkflowExecutionCancelRequestedEventAttributes(let sent):
            complete(position(ofCancellation: sent.initiatedEventID), .null, "", index, time)
        case .requestCancelExternalWorkflowExecutionFailedEventAttributes(let unsent):
            let id = unsent.workflowExecution?.workflowID ?? ""
            complete(
                HistoryEvent.position(of: unsent.control), nil, "no other workflow has the id '\(id)'", index, time)
        case .workflowExecutionSignaledEventAttributes(let signal)
        where asked.followsContract && signal.signalName == StreamBatch.name:
            run.swiftMemory.streams.follow(signal.input, at: index)
        case .workflowExecutionSignaledEventAttributes(let signal) where run.call.refuses(signal: signal.signalName):
            run.function?.takeKey(with: Payload(list: signal.input))
        case .workflowExecutionSignaledEventAttributes(let signal):
            let value = Payload(list: signal.input) ?? .null
            run.swiftMemory.messageEventIDs.append(event.eventID)
            let position = run.function?.receive(signal.signalName, value, index: index, timeMilliseconds: time)
            if let position { run.swiftMemory.effects.append(.completed(run.id, position: position)) }
        case .workflowExecutionUpdateAcceptedEventAttributes(let accepted):
            let asked = FunctionUpdate(accepted.acceptedRequest)
            run.swiftMemory.messageEventIDs.append(event.eventID)
            let position = run.function?.receive(
                asked.name, asked.value, updateID: accepted.protocolInstanceID, index: index, timeMilliseconds: time)
            if let position { run.swiftMemory.effects.append(.completed(run.id, position: position)) }
        case .workflowExecutionCancelRequestedEventAttributes(let cancel):
            run.function?.cancelIndex = index
            run.function?.cancelReason = cancel.cause
            run.swiftMemory.effects.append(.cancelRequested(run.id))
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
            guard let end = DelegationEnd(event.attributes) else { return }
            complete(
                position(ofWork: end.startEventID), end.value, failure(of: end), index, time,
                hasUsedUpAttempts: end.hasUsedUpAttempts)
        }
    }

    /// Ends the wait at this position of the code.
    private func complete(
        _ position: UInt32?, _ value: Payload?, _ failure: String, _ index: LogIndex, _ milliseconds: Int64,
        hasUsedUpAttempts: Bool = false
    ) {
        guard let position else { return }
        run.function?.complete(
            position, value, failure: failure, hasUsedUpAttempts: hasUsedUpAttempts, index: index,
            timeMilliseconds: milliseconds)
        run.swiftMemory.effects.append(.completed(run.id, position: position))
    }

    private func didEnd(
        _ status: WorkflowStatus, _ result: Payload?, _ failure: String, _ index: LogIndex, _ milliseconds: Int64
    ) {
        run.function?.end(status, result: result, failure: failure, index: index, timeMilliseconds: milliseconds)
        run.swiftMemory.effects.append(.ended(run.id))
    }

    // MARK: - What functions do

    /// Adds what the function has had recorded.
    func add(_ record: HistoryEvent, _ change: borrowing Change) {
        run.history.append(record)
        didAdvance()
        run.trouble.clear(at: record.position)
        if !record.failure.isEmpty { abandonPause(at: record.position, change) }
        forgetPause(at: record.position)
        closeStep(at: record.position)
        if record.isPending { return wait(for: record, change) }
        if record.kind == .answer { run.updates.answerUpdate(record, change) }
        run.function?.insert(record)
        run.swiftMemory.effects.append(.checkpointRecorded(run.id, position: record.position))
    }

    private func wait(for wanted: HistoryEvent, _ change: borrowing Change) {
        var record = wanted
        if record.kind.isMessage { record.fireAtMilliseconds = 0 }
        run.function?.insert(record)
        guard run.function?.record(at: record.position)?.isPending == true else {
            return run.swiftMemory.effects.append(.checkpointRecorded(run.id, position: record.position))
        }
        let end = wanted.fireAtMilliseconds
        let timerID = record.kind == .timer ? record.eventID : record.waitTimerID
        if record.kind.isMessage, end > 0 {
            run.append(
                .timerStarted(timerID: timerID, startToFireTimeout: .init(milliseconds: end - change.now)), change)
        }
        if end > 0 {
            run.timers.add(PendingTimer(timerID: timerID, startedEventID: run.history.count, fireMilliseconds: end))
        }
        run.swiftMemory.effects.append(.waiting(run.id))
    }

    /// A signal that came in time ends the timer of the wait for it.
    func cancelWaitTimers(_ change: borrowing Change) {
        let old = run.timers.open.filter { timer in
            HistoryEvent.position(of: timer.timerID).flatMap { run.function?.record(at: $0) }?.isPending == false
        }
        for timer in old {
            run.timers.remove(timer)
            run.append(
                .timerCanceled(timerID: timer.timerID, startedEventID: timer.startedEventID, identity: "raftoral"),
                change)
        }
    }

    func end(_ end: Command.End, _ change: inout Change) {
        run.unread.willEnd(givingUp: end.unreadPositions, change.rules)
        switch end.status {
        case .completed:
            if let failure = run.call.willComplete(end, change) {
                return run.chain.end(after: failure.encoded(), 0, change)
            }
            run.chain.end(with: end.result?.list ?? [], 0, change)
        case .cancelled:
            let details = Payload(encoding: "", data: Array(end.failure.utf8)).list
            run.chain.endAsCancelled(details: details, 0, change)
        case .terminated:
            _ = run.terminate(.init(reason: end.failure, identity: "raftoral"), &change)
        case .timedOut:
            run.close(.timedOut, .workflowExecutionTimedOut(retryState: .retryPolicyNotSet), change)
        case .running, .failed:
            if change.rules.pausesSteps {
                run.state.function?.hasUsedUpAttempts = isExhaustion(end.failure)
                run.state.function?.hasFinalFailure = end.isFinal
            }
            var failure = FunctionFailure(message: end.failure, error: end.result)
            failure.isFinal = end.isFinal && run.state.function?.followsContract == true
            run.chain.end(after: failure.encoded(), 0, change)
        }
    }

    /// Whether the run's failure is the `StepFailed` of a step that had no attempt left.
    private func isExhaustion(_ failure: String) -> Bool {
        run.function?.records.contains {
            $0.hasUsedUpAttempts && !$0.isFinal && failure.utf8.starts(with: "step \"\($0.key)\"".utf8)
        } == true
    }

    /// A new run keeps the rules of its beginning.
    func takeRules(_ rules: Rules) {
        if rules.makesUniqueKeys { run.state.function?.hasUniqueKeys = true }
        run.state.function?.namesCalls = rules.namesCalls
        run.state.function?.followsContract = rules.beginsSwiftRunsUnderContract
        run.state.function?.storesAttempts = rules.storesSwiftAttempts
    }

    /// The time has come for the owner to begin.
    func begin() {
        guard run.state.firstTaskMilliseconds > 0 else { return }
        run.state.firstTaskMilliseconds = 0
        run.function?.isDue = true
        run.swiftMemory.effects.append(.execute(run.id))
    }
}

extension FunctionState {
    init(_ run: WorkflowRun) {
        self.init(
            version: run.version, owner: run.owner, ownerIncarnation: run.ownerIncarnation, epoch: run.epoch,
            stalled: run.stalled, trace: run.trace?.description ?? "", hasUniqueKeys: run.hasUniqueKeys,
            keyOrigins: run.keyOrigins.map {
                Origin(runID: $0.name, end: $0.end, keyNumbers: $0.keyNumbers.ordered(), keepsListed: $0.keepsListed)
            }, namesCalls: run.namesCalls, unexecutedEpoch: run.unexecutedEpoch, followsContract: run.followsContract)
        storesAttempts = run.storesAttempts
        if let salt = run.objects.salt {
            callSalt = salt.list
            saltedKeys = run.objects.base
        }
    }

    /// The state of the next run, which the same owner begins.
    var successor: FunctionState {
        var next = self
        next.epoch = 1
        next.stalled = ""
        next.parkedEventCount = 0
        next.keyOrigins = []
        next.hasUsedUpAttempts = false
        next.hasFinalFailure = false
        next.unexecutedEpoch = 0
        next.resumedEpoch = 0
        next.lossCount = 0
        next.releasedIndex = 0
        return next
    }
}
