import RaftoralBase
import RaftoralTemporalMessages

// Resets: a new run continues from an earlier workflow task of another one, with the signals and updates that came after it.
extension ExecutionMachine {
    func apply(
        _ reset: ExecutionCommand.Reset, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let request = reset.request
        let forgotten = try resetPieces.takeRuns(of: reset)
        guard let workflowID = request.workflowExecution?.workflowID, !workflowID.isEmpty else {
            throw .invalid("WorkflowId is not set on request.")
        }
        let newest = lookUp(workflowID: workflowID)
        if let newest, !request.requestID.isEmpty, rules.isSame(newest.state.resetRequestID, request.requestID) {
            return .started(newest.id.index, runID: newest.state.runID, isNew: true)
        }
        let chain = try chain(of: reset, forgotten)
        let base = chain[0]
        let finishID = min(request.workflowTaskFinishEventID, base.history.nextEventID)
        guard let point = ResetPoint(before: request.workflowTaskFinishEventID, of: base, rules) else {
            throw .invalid(
                "event \(request.workflowTaskFinishEventID) of run \(base.state.runID) does not end a workflow task: name the id of a WorkflowTaskCompleted event"
            )
        }
        try requireCapacity(replacing: newest?.isRunning == true ? 1 : 0, change)
        let children = findChildren(of: base, for: reset, in: scope, lookUp)
        if let lost = children.lost { throw .resultUnknown(ofChild: lost) }
        try requireRoom(for: chain, request)
        var restored = base.restored(before: finishID, reset, change)
        try base.giveSlot(to: &restored, replacing: newest, rules)
        let optionEvents = try restored.takeOptions(of: base.state, request, in: scope)
        // Its parent may have been reset since.
        if let newest, newest.state.firstRunID == base.state.firstRunID { restored.parent = newest.state.parent }
        // Callers that were attached after the reset point wait, too.
        let last = newest.flatMap { $0.state.firstRunID == base.state.firstRunID ? $0 : nil } ?? base
        restored.callbacks = last.inheritedCallbacks
        if rules.resendsCallbacks, last.state.callbacks.contains(where: \.isLost) {
            update(last, &change) { last, _ in last.dismissInheritedCallbacks() }
        }
        if run(base.id.index) != nil {
            update(base, &change) { base, change in base.handOver(to: &restored, change) }
        }
        // The end of a run makes the machine forget others, and children of this one may be among them.
        change.evicts = false
        // Their callers may have heard that they are admitted, although the history does not have them yet.
        let keepsUpdates = rules.resetsKeepRequests && request.reapplies(.workflowExecutionUpdateAdmitted)
        let admitted = keepsUpdates ? chain[chain.count - 1].state.updates.filter { $0.request != nil } : []
        // First, because it puts the signals into the history that have waited for the end of a workflow task.
        if let newest, newest.isRunning {
            if restored.borrowedIndex > 0 { newest.state.borrowedIndex = 0 }
            update(newest, &change) { $0.terminate(forResetOf: base, request.reason, &$1) }
        }
        let run = insert(restored, change)
        run.history = base.history.prefix(through: finishID - 1)
        run.countExternalPayloads(inheritedFrom: base)
        run.state.hasCorrectedChain = base.state.hasCorrectedChain
        scheduler?.didResume(run, at: change.now)
        return update(run, &change) { run, change in
            run.failTask(at: point, of: base, request.reason, change)
            for later in chain {
                for id in (later === base ? finishID : 1)..<later.history.nextEventID {
                    guard let event = later.history.event(id), let attributes = event.attributes else { continue }
                    if later === base { run.reapply(answer: attributes, change) }
                    if later === base, !request.resetReapplyExcludeTypes.contains(.nexus) {
                        run.reapply(operationEvent: event, change)
                    }
                    if request.reapplies(attributes.eventType) { run.reapply(input: attributes, event.links, change) }
                    if rules.resetsKeepRequests { run.reapply(joinedStart: attributes, event.links, change) }
                }
            }
            for (event, links) in optionEvents { run.append(event, change, links: links) }
            for update in admitted where !run.knowsUpdate(update.updateID, rules) { run.state.updates.append(update) }
            adopt(children, for: run, &change)
            run.didChangeOutbox()
            run.scheduleWorkflowTask(&change)
            return .started(run.id.index, runID: run.state.runID, isNew: true)
        }
    }

    /// The run to reset, followed by those that continued it as new.
    private func chain(of reset: ExecutionCommand.Reset, _ brought: [ForgottenRun]) throws(ExecutionRejection)
        -> [Execution]
    {
        var brought = brought.compactMap { run in
            try? Execution(
                of: ExecutionState(stored: run.state), id: RunID(group: group, index: run.run), history: run.history)
        }[...]
        if rules.readsStore {
            let chain = storedChain(of: reset, in: scope, lookUp) { _ in true }
            guard let base = chain.runs.first else { throw .notFound("workflow execution not found") }
            // A proposer that still followed level 6 has brought the base.
            guard chain.isWhole, brought.first?.id != base.id else { throw .outdated }
            return [base] + brought + chain.runs.dropFirst()
        }
        let wanted = reset.request.workflowExecution ?? Temporal.WorkflowExecution()
        var chain: [Execution] = []
        var next: String? = wanted.runID
        while let runID = next {
            // Runs are forgotten in the order of their ends, so the forgotten ones come first.
            guard let run = lookUp(workflowID: wanted.workflowID, runID: runID) ?? brought.popFirst() else {
                throw .outdated
            }
            chain.append(run)
            next = run.continuedRunID
        }
        return chain
    }

    /// The run to reset, and those that continued it which the reset has not brought along. These were running, or had not begun,
    /// when the reset was proposed, so they are few.
    private func storedChain(
        of reset: ExecutionCommand.Reset, in namespace: Namespace, _ lookUp: (RunName) -> Execution?,
        hasHistory: (Execution) -> Bool
    ) -> (runs: [Execution], isWhole: Bool) {
        let wanted = reset.request.workflowExecution ?? Temporal.WorkflowExecution()
        let hasBrought =
            !reset.forgotten.isEmpty || reset.pieceByteCount > 0
            || rules.resetsSkipDeletedRuns && !reset.nextRunID.isEmpty
        var (runs, next): ([Execution], String?) = ([], wanted.runID)
        while let runID = next {
            guard runs.count < (rules.boundsEntries ? 3 : 8) else { return (runs, false) }
            guard
                let run = lookUp(RunName(workflowID: wanted.workflowID, runID: runID, in: namespace.number)),
                isRun(run, of: wanted.workflowID, in: namespace.number)
            else { return (runs, rules.resetsSkipDeletedRuns) }
            guard hasHistory(run) else { return (runs, false) }
            next = runs.isEmpty && hasBrought ? (reset.nextRunID.isEmpty ? nil : reset.nextRunID) : run.continuedRunID
            runs.append(run)
        }
        return (runs, true)
    }

    /// Looks up all that applying the reset will.
    func readRuns(
        of reset: ExecutionCommand.Reset, in namespace: Namespace, _ lookUp: (RunName) -> Execution?,
        hasHistory: (Execution) -> Bool
    ) {
        guard let base = storedChain(of: reset, in: namespace, lookUp, hasHistory: hasHistory).runs.first else {
            return
        }
        _ = findChildren(of: base, for: reset, in: namespace, lookUp)
    }

    /// A new run with too long a history would be terminated at once, after the reset has terminated the running one.
    private func requireRoom(for chain: [Execution], _ request: Temporal.ResetWorkflowExecutionRequest)
        throws(ExecutionRejection)
    {
        let finishID = min(request.workflowTaskFinishEventID, chain[0].history.nextEventID)
        // With room for the events of the reset itself, and of the first workflow task.
        var count = finishID + 8 + Int64(request.postResetOperations.count)
        var byteCount =
            chain[0].history.slice(from: 1, through: finishID).count + request.reason.utf8.count + (64 << 10)
        for operation in request.postResetOperations { byteCount += operation.encoded().count }
        for run in chain {
            let isBase = run === chain[0]
            for id in (isBase ? finishID : 1)..<run.history.nextEventID {
                guard let event = run.history.event(id)?.attributes else { continue }
                let isAnswer =
                    isBase
                    && (event.answeredMessage ?? event.endedChild ?? event.answeredOperation ?? finishID) < finishID
                guard
                    isAnswer || request.reapplies(event.eventType)
                        || rules.resetsKeepRequests && event.joinedStart != nil
                else { continue }
                count += 1
                byteCount += run.history.slice(from: id, through: id).count
            }
            count += Int64(run.state.bufferedEvents.count)
            byteCount += run.bufferedByteCount
        }
        guard count >= Execution.eventCountMax || byteCount >= Execution.historyByteCountMax else { return }
        throw .precondition(
            "the new run of workflow '\(chain[0].request.workflowID)' would begin with \(count) events of \(byteCount) bytes, "
                + "more than a history may have: reset a later run, or exclude signals or updates")
    }
}

extension Execution {
    /// Of the run that has continued this one as new.
    public var continuedRunID: String? { state.status == .continuedAsNew ? nextRunID : nil }

    /// The run that has continued this one as new, retried it, or followed it by cron.
    public var nextRunID: String? { history.event(history.count)?.attributes?.nextRunID }

    /// What the run was just before event `finishID`. Its timeouts begin again.
    fileprivate func restored(
        before finishID: Int64, _ reset: ExecutionCommand.Reset, _ change: borrowing Change
    ) -> ExecutionState {
        let timeout = request.workflowExecutionTimeout.milliseconds
        var restored = ExecutionState(
            runID: reset.runID, request: request, status: .running, startedMilliseconds: change.now, nextAttempt: 1,
            firstTaskMilliseconds: change.now, firstRunID: state.firstRunID,
            chainExpiresMilliseconds: timeout == 0 ? 0 : change.now + timeout, attempt: state.attempt,
            parent: state.parent,
            root: state.root, lastCompletionResult: state.lastCompletionResult,
            resetRequestID: reset.request.requestID, executionMilliseconds: change.now)
        if change.rules.resetsKeepRequests {
            restored.signalRequestIDs = Array(state.signalRequestIDs.prefix(Int(state.inheritedSignalCount)))
            restored.inheritedSignalCount = state.inheritedSignalCount
        }
        for id in 1..<finishID { if let event = history.event(id) { restored.replay(event, now: change.now) } }
        restored.resetPoints = state.resetPoints.filter {
            $0.runID != state.runID || $0.firstWorkflowTaskCompletedID < finishID
        }
        return restored
    }

    /// The undelivered messages from before the reset point belong to the new run.
    fileprivate func handOver(to restored: inout ExecutionState, _ change: borrowing Change) -> ExecutionResult {
        for (place, message) in restored.outbox.enumerated() {
            guard let own = state.outbox.firstIndex(where: { $0.initiatedEventID == message.initiatedEventID }) else {
                continue
            }
            restored.outbox[place] = state.outbox.remove(at: own)
        }
        didChangeOutbox()
        // An ended run may still try to cancel an operation that the new run awaits.
        if !isRunning {
            let awaited = Set(restored.operations.map(\.scheduledEventID))
            state.operations.removeAll { awaited.contains($0.scheduledEventID) }
        }
        state.resetRun = change.index
        if change.rules.recordsDetails { state.resetRunID = restored.runID }
        return .done
    }

    /// When the new run takes the place of this one, its parent continues to wait. Only the run that is reset spares its children.
    fileprivate func terminate(forResetOf base: Execution, _ reason: String, _ change: inout Change) -> ExecutionResult
    {
        if self === base { for place in state.children.indices { state.children[place].parentClosePolicy = .abandon } }
        // The new run has the callbacks.
        let callbacks = state.callbacks
        if state.firstRunID == base.state.firstRunID { state.callbacks = [] }
        let result = terminate(.init(reason: reason, identity: ExecutionMachine.identity), &change)
        if state.firstRunID == base.state.firstRunID {
            state.callbacks = callbacks
            state.outbox.removeAll { if case .childEnd = $0.content { true } else { false } }
            didChangeOutbox()
        }
        return result
    }

    fileprivate func failTask(at point: ResetPoint, of base: Execution, _ reason: String, _ change: borrowing Change) {
        var failed = Temporal.WorkflowTaskFailedEventAttributes(
            scheduledEventID: point.scheduledEventID, startedEventID: point.startedEventID ?? 0, cause: .resetWorkflow,
            failure: Temporal.Failure(
                message: reason, failureInfo: change.rules.recordsDetails ? .resetWorkflowFailureInfo([]) : nil
            ).encoded(), identity: ExecutionMachine.identity,
            baseRunID: base.state.runID,
            newRunID: state.runID)
        if let scheduled = point.unstoredEvent { append(scheduled, change) }
        if point.startedEventID == nil {
            failed.startedEventID = append(
                .workflowTaskStartedEventAttributes(
                    .init(scheduledEventID: point.scheduledEventID, identity: ExecutionMachine.identity)), change)
        }
        append(.workflowTaskFailedEventAttributes(failed), change)
    }

    /// What became of a message or a child from before the reset point. So the message is not sent again.
    fileprivate func reapply(answer: Temporal.HistoryEvent.Attributes, _ change: borrowing Change) {
        if let id = answer.answeredMessage, let place = state.outbox.firstIndex(where: { $0.initiatedEventID == id }) {
            state.outbox.remove(at: place)
        } else if answer.endedChild.flatMap(place(ofChild:)) == nil {
            return
        }
        var activities: [Int64: Int64] = [:]
        appendLinked(answer, &activities, change)
    }

    /// A repetition of a start that has joined the run must find the new one. Its callbacks are inherited already.
    fileprivate func reapply(
        joinedStart event: Temporal.HistoryEvent.Attributes, _ links: [[UInt8]], _ change: borrowing Change
    ) {
        guard let joined = event.joinedStart else { return }
        let eventID = append(event, change, links: links)
        // The starts that joined a whole chain may be more than one run may have.
        if state.attachedRequests.count >= Self.attachedRequestCountMax { state.attachedRequests.removeFirst() }
        state.didAttach(joined.attachedRequestID, eventID: eventID)
    }

    /// A signal, or an update, which is validated and carried out again.
    fileprivate func reapply(input: Temporal.HistoryEvent.Attributes, _ links: [[UInt8]], _ change: borrowing Change) {
        let bytes: [UInt8]
        switch input {
        case .workflowExecutionSignaledEventAttributes(let signal):
            remember(signal: signal.requestID, change)
            append(input, change, links: links)
            return
        case .workflowExecutionUpdateAcceptedEventAttributes(let accepted): bytes = accepted.acceptedRequest
        case .workflowExecutionUpdateAdmittedEventAttributes(let admitted): bytes = admitted.request
        default: return
        }
        guard let request = try? Temporal.Request(decoding: bytes), let updateID = request.meta?.updateID,
            !knowsUpdate(updateID, change.rules)
        else { return }
        let eventID = append(
            .workflowExecutionUpdateAdmittedEventAttributes(.init(request: bytes, origin: .reapply)), change)
        state.updates.append(
            WorkflowUpdate(
                updateID: updateID, request: request, admittedEventID: eventID,
                nexusContext: request.propagatedNexusSerializationContext))
    }
}

extension Temporal.HistoryEvent.Attributes {
    /// Nil unless the event records a start that has found its workflow running. Other such events change options.
    var joinedStart: Temporal.WorkflowExecutionOptionsUpdatedEventAttributes? {
        guard case .workflowExecutionOptionsUpdatedEventAttributes(let options) = self, options.priority == nil,
            options.versioningOverride.isEmpty, !options.unsetVersioningOverride
        else { return nil }
        return options
    }
}

extension Temporal.ResetWorkflowExecutionRequest {
    /// Whether the new run gets such an event from after the reset point.
    func reapplies(_ event: Temporal.EventType) -> Bool {
        guard resetReapplyType != .none else { return false }
        switch event {
        case .workflowExecutionSignaled: return !resetReapplyExcludeTypes.contains(.signal)
        case .workflowExecutionUpdateAdmitted, .workflowExecutionUpdateAccepted:
            return resetReapplyType != .signal && !resetReapplyExcludeTypes.contains(.update)
        default: return false
        }
    }
}
