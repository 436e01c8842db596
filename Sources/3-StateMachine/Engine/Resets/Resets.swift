import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension ExecutionMachine { var resets: Resets { Resets(engine: self) } }

/// Resets: a new run continues from an earlier workflow task of another one, with the signals and updates that came after it.
struct Resets {
    let engine: ExecutionMachine

    func apply(
        _ reset: ExecutionCommand.Reset, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let request = reset.request
        let forgotten = try engine.resetPieces.takeRuns(of: reset)
        guard let workflowID = request.workflowExecution?.workflowID, !workflowID.isEmpty else {
            throw .invalid("WorkflowId is not set on request.")
        }
        let newest = engine.lookUp(workflowID: workflowID)
        if let newest, !request.requestID.isEmpty, engine.rules.isSame(newest.state.resetRequestID, request.requestID) {
            return .started(newest.id.index, runID: newest.state.runID, isNew: true)
        }
        let chain = try chain(of: reset, forgotten)
        let base = chain[0]
        if engine.rules.refusesImportedSwiftResets, let reason = base.obstacleToReset { throw .precondition(reason) }
        let finishID = min(request.workflowTaskFinishEventID, base.history.nextEventID)
        try repair(in: reset)?.requireUnchanged(base, newest: newest)
        guard reset.judgedProgress == 0 || reset.judgedProgress == newest?.reset.progress else { throw .outdated }
        guard let point = point(of: reset, in: base) else {
            if base.isSwiftWorkflow, engine.rules.hasRepairs {
                throw .invalid(
                    "Swift workflow '\(workflowID)' cannot be reset to event \(request.workflowTaskFinishEventID): name the event of a step or a wait, in a run that has not continued as new"
                )
            }
            throw .invalid(
                "event \(request.workflowTaskFinishEventID) of run \(base.state.runID) does not end a workflow task: name the id of a WorkflowTaskCompleted event"
            )
        }
        // A running workflow may need its reset to finish.
        if newest?.isRunning != true { try engine.scope.requireQuota() }
        try engine.requireCapacity(replacing: newest?.isRunning == true ? 1 : 0, change)
        let children = findChildren(of: base, for: reset, in: engine.scope, engine.lookUp)
        if let lost = children.lost { throw .resultUnknown(ofChild: lost) }
        try requireRoom(for: chain, request, isRepair: repair(in: reset) != nil, by: change.principal)
        let next = ResetRun(reset, of: base, before: finishID, newest: newest, in: engine.scope, change)
        if let refusal = base.reduceParts(nil, Parts.PassToReset(next: next, change: change)) { throw refusal }
        if engine.rules.resendsCallbacks, next.last.callbacks.all.contains(where: \.isLost) {
            engine.update(next.last, &change) { last, _ in last.callbacks.dismissInherited() }
        }
        if engine.run(base.id.index) != nil {
            engine.update(base, &change) { base, change in
                base.reduceParts((), Parts.Yield(next: next))
                base.state.resetRun = change.index
                if change.rules.recordsDetails { base.state.resetRunID = reset.runID }
            }
        }
        // The end of a run makes the machine forget others, and children of this one may be among them.
        change.evicts = false
        // Their callers may have heard that they are admitted, although the history does not have them yet.
        let keepsUpdates =
            engine.rules.resetsKeepRequests && request.reapplies(.workflowExecutionUpdateAdmitted)
            && (chain[chain.count - 1].isRunning || !engine.rules.dropsAbortedUpdates)
        let admitted = keepsUpdates ? chain[chain.count - 1].updates.all.filter { $0.phase == .admitted } : []
        // First, because it puts the signals into the history that have waited for the end of a workflow task.
        if let newest, newest.isRunning {
            newest.slot.passLoan(toReset: next.state)
            engine.update(newest, &change) { newest, change in
                if newest === base {
                    newest.children.abandon(base.children.open)
                } else if !change.injectedBugs.contains(.endsAdoptedChildren) {
                    newest.children.abandon(children.adoptedLater(from: newest, by: next.state))
                }
                newest.reset.terminate(forResetOf: base, request.reason, &change)
            }
        }
        let run = engine.starts.insert(next.state, after: newest, &change)
        run.history = next.history
        run.resetMemory = next.flaw.map { "event \($0.eventID): \($0.problem)" }
        run.state.function?.namesCalls = base.state.function?.namesCalls == true
        run.state.function?.followsContract = base.state.function?.followsContract == true
        run.state.function?.storesAttempts = base.state.function?.storesAttempts == true
        run.swift.followHistory()
        ExternalPayloads(run: run).count(inheritedFrom: base)
        run.state.limitsBox = base.state.limitsBox
        run.state.hasCorrectedChain = base.state.hasCorrectedChain
        engine.scheduler?.didResume(run, at: change.now)
        return engine.update(run, &change) { run, change in
            if !run.isSwiftWorkflow { run.reset.failTask(at: point, of: base, request.reason, change) }
            reapplyEvents(of: chain, from: finishID, to: run, reset, change)
            if next.resumed != nil { run.activities.endCancelled(change) }
            for answer in base.outbox.lateAnswers { run.reset.reapply(answer: answer, change) }
            if run.isSwiftWorkflow { run.swift.cancelWaitTimers(change) }
            for (event, links) in next.events { run.append(event, change, links: links) }
            run.reportToRemoteSchedule()
            run.updates.inherit(admitted, engine.rules)
            run.updates.takeCallers(of: chain)
            adopt(children, for: run, &change)
            if !request.resetReapplyExcludeTypes.contains(.nexus) { run.operations.takeLateResults(of: base, &change) }
            run.workflowTask.schedule(&change)
            return .started(run.id.index, runID: run.state.runID, isNew: true)
        }
    }

    func repair(in reset: ExecutionCommand.Reset) -> Repair? { engine.rules.hasRepairs ? reset.repair : nil }

    private func point(of reset: ExecutionCommand.Reset, in base: Execution) -> ResetPoint? {
        let eventID = reset.request.workflowTaskFinishEventID
        let needsNoTask =
            repair(in: reset) != nil || engine.rules.hasRepairs && base.swift.hasResetPoint(before: eventID)
        return ResetPoint(before: eventID, of: base, allowsPending: engine.rules.resetsToPendingTasks)
            ?? (needsNoTask ? ResetPoint(insertedAt: eventID, of: base) : nil)
    }

    private func reapplyEvents(
        of chain: [Execution], from finishID: Int64, to run: Execution, _ reset: ExecutionCommand.Reset,
        _ change: borrowing Change
    ) {
        let (request, base) = (reset.request, chain[0])
        let retried = repair(in: reset).map { Set($0.retriedEventIDs) }
        let kept = Set(repair(in: reset)?.keptEventIDs ?? [])
        var startedIDs = StartedEventIDs()
        for later in chain {
            for id in (later === base ? finishID : 1)..<later.history.nextEventID {
                guard let event = later.history.event(id), let attributes = event.attributes else { continue }
                if let retried, later === base {
                    if attributes.isOutcome(ofAny: retried) { continue }
                    if kept.contains(id) { run.swift.keep(attributes, at: id, of: base, change) }
                    run.activities.reapply(outcome: event, &startedIDs, change)
                }
                if later === base { run.reset.reapply(answer: attributes, change) }
                if later === base, !request.resetReapplyExcludeTypes.contains(.nexus) {
                    run.operations.reapply(operationEvent: event, change)
                }
                if request.reapplies(attributes, engine.rules) {
                    run.reset.reapply(input: attributes, event.links, change)
                }
                if engine.rules.resetsKeepRequests {
                    run.reset.reapply(joinedStart: attributes, event.links, change)
                }
            }
        }
    }

    /// The run to reset, followed by those that continued it as new.
    private func chain(of reset: ExecutionCommand.Reset, _ brought: [ForgottenRun]) throws(ExecutionRejection)
        -> [Execution]
    {
        var brought = brought.compactMap { run in
            try? Execution(
                of: ExecutionState(stored: run.state), id: engine.runID(at: run.run),
                history: run.history)
        }[...]
        if engine.rules.readsStore {
            let chain = storedChain(of: reset, in: engine.scope, engine.lookUp) { _ in true }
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
            guard let run = engine.lookUp(workflowID: wanted.workflowID, runID: runID) ?? brought.popFirst() else {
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
            || engine.rules.resetsSkipDeletedRuns && !reset.nextRunID.isEmpty
        var (runs, next): ([Execution], String?) = ([], wanted.runID)
        while let runID = next {
            guard runs.count < (engine.rules.boundsEntries ? 3 : 8) else { return (runs, false) }
            guard
                let run = lookUp(RunName(workflowID: wanted.workflowID, runID: runID, in: namespace.number)),
                engine.isRun(run, of: wanted.workflowID, in: namespace.number)
            else { return (runs, engine.rules.resetsSkipDeletedRuns) }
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
    private func requireRoom(
        for chain: [Execution], _ request: Temporal.ResetWorkflowExecutionRequest, isRepair: Bool, by principal: [UInt8]
    )
        throws(ExecutionRejection)
    {
        let finishID = min(request.workflowTaskFinishEventID, chain[0].history.nextEventID)
        let limits = chain[0].limits
        // The count leaves room for the events of the reset itself, and of the first workflow task.
        var count = finishID + 8 + Int64(request.postResetOperations.count)
        let margin = min(64 << 10, Int(limits.historyByteCount) / 16)
        var byteCount =
            chain[0].history.slice(from: 1, through: finishID).count + request.reason.utf8.count + margin
        for operation in request.postResetOperations { byteCount += operation.encoded().count }
        for run in chain {
            let isBase = run === chain[0]
            for id in (isBase ? finishID : 1)..<run.history.nextEventID {
                guard let event = run.history[id] else { continue }
                let step =
                    isRepair ? event.reportedStep : event.answeredMessage ?? event.endedChild ?? event.answeredOperation
                let isAnswer = isBase && step ?? finishID < finishID
                guard
                    isAnswer || request.reapplies(event, engine.rules)
                        || engine.rules.resetsKeepRequests && event.joinedStart != nil
                else { continue }
                count += 1
                byteCount += run.history.slice(from: id, through: id).count
                // The repeated event names the caller of the reset, in a field with a header of up to 5 bytes.
                if !principal.isEmpty { byteCount += principal.count + 5 }
            }
            count += Int64(run.state.bufferedEvents.count)
            byteCount += run.bufferedByteCount
        }
        guard count >= limits.eventCount || byteCount >= limits.historyByteCount else { return }
        throw .precondition(
            "the new run of workflow '\(chain[0].request.workflowID)' would begin with \(count) events of \(byteCount) bytes, "
                + "more than a history may have: reset a later run, or exclude signals or updates")
    }
}

extension Execution { package var reset: ResetPart { ResetPart(run: self) } }

/// The reset points of a run, and what a reset does to the old run and to the new one.
/// - State: `resetPoints`, `buildPlace`, `origins`, `awaitsFamilyMilliseconds`, `resetMemory`.
package struct ResetPart: RunPart {
    package let run: Execution

    package var points: [Temporal.ResetPointInfo] { run.state.resetPoints }
    /// The position in `points`, from 1, of the build that has completed the last workflow task.
    package var buildNumber: Int32 { run.state.buildPlace }
    var byteCount: Int { points.count * 200 + run.state.origins.count * 64 }

    /// When the new run replaces this one, its parent continues to wait.
    fileprivate func terminate(forResetOf base: Execution, _ reason: String, _ change: inout Change) {
        guard run.state.firstRunID == base.state.firstRunID else { return run.terminate(because: reason, &change) }
        run.callbacks.withoutTriggering { run.terminate(because: reason, &change) }
        run.outbox.dropReportsOfEnd()
    }

    fileprivate func failTask(at point: ResetPoint, of base: Execution, _ reason: String, _ change: borrowing Change) {
        var failed = Temporal.WorkflowTaskFailedEventAttributes(
            scheduledEventID: point.scheduledEventID, startedEventID: point.startedEventID ?? 0, cause: .resetWorkflow,
            failure: Temporal.Failure(
                message: reason, failureInfo: change.rules.recordsDetails ? .resetWorkflowFailureInfo([]) : nil
            ).encoded(), identity: ExecutionMachine.identity,
            baseRunID: base.state.runID,
            newRunID: run.state.runID)
        if let scheduled = point.unstoredEvent { run.append(scheduled, change) }
        if point.startedEventID == nil {
            failed.startedEventID = run.append(
                .workflowTaskStarted(scheduledEventID: point.scheduledEventID, identity: ExecutionMachine.identity),
                change)
        }
        run.append(.workflowTaskFailedEventAttributes(failed), change)
    }

    /// Repeats the answer to a message, or the end of a child, from before the reset point. So the message is not sent again.
    fileprivate func reapply(answer: EventAttributes, _ change: borrowing Change) {
        guard
            answer.answeredMessage.flatMap(run.outbox.remove) != nil
                || answer.endedChild.flatMap(run.children.childIndex) != nil
        else { return }
        var activities = StartedEventIDs()
        run.appendLinked(answer, &activities, change)
    }

    /// A repetition of a start that has joined the run must find the new one. Its callbacks are inherited already.
    fileprivate func reapply(joinedStart event: EventAttributes, _ links: [[UInt8]], _ change: borrowing Change) {
        guard let joined = event.joinedStart else { return }
        let eventID = run.append(event, change, links: links)
        // The starts that joined a whole chain may be more than one run may have.
        if run.state.attachedRequests.count >= Execution.attachedRequestCountMax {
            run.state.attachedRequests.removeFirst()
        }
        run.state.didAttach(joined.attachedRequestID, eventID: eventID)
    }

    /// A signal, or an update, which is validated and carried out again.
    fileprivate func reapply(input: EventAttributes, _ links: [[UInt8]], _ change: borrowing Change) {
        let bytes: [UInt8]
        switch input {
        case .workflowExecutionSignaledEventAttributes(let signal):
            run.signals.remember(signal.requestID, change)
            run.append(input, change, links: links)
            return
        case .workflowExecutionUpdateAcceptedEventAttributes where run.isSwiftWorkflow:
            return run.swift.reapply(update: input, change)
        case .workflowExecutionUpdateAcceptedEventAttributes(let accepted): bytes = accepted.acceptedRequest
        case .workflowExecutionUpdateAdmittedEventAttributes(let admitted): bytes = admitted.request
        default: return
        }
        run.updates.reapply(bytes, change)
    }

    /// Operators reset to the first task that a bad build has completed.
    func addPoint(
        _ request: Temporal.RespondWorkflowTaskCompletedRequest, _ completedID: Int64, _ change: borrowing Change
    ) {
        run.state.buildPlace = 0
        let build = run.version.ofLastTask.isUnversioned ? request.build?.buildID ?? "" : run.version.ofLastTask.build
        guard !build.isEmpty, Validation.name(build, "BuildId") == nil else { return }
        if let index = points.firstIndex(where: { $0.buildID == build }) {
            run.state.buildPlace = Int32(index + 1)
            return
        }
        if points.count == Self.resetPointCountMax { run.state.resetPoints.removeFirst() }
        run.state.resetPoints.append(
            Temporal.ResetPointInfo(
                runID: run.state.runID, firstWorkflowTaskCompletedID: completedID,
                createTime: .init(milliseconds: change.now), resettable: true, buildID: build))
        run.state.buildPlace = Int32(points.count)
    }

    /// Reset points that a run keeps. The oldest is dropped first.
    static var resetPointCountMax: Int { 20 }

    var invariants: KeyValuePairs<String, Bool> {
        [
            "a reset keeps a sound history (\(run.resetMemory ?? ""))": run.resetMemory == nil,
            "the last build has a reset point": buildNumber <= points.count,
            "origins are in order": zip(run.state.origins, run.state.origins.dropFirst()).allSatisfy {
                $0.end < $1.end
            },
        ]
    }
}

extension EventAttributes {
    /// Nil unless the event records a start that has found its workflow running. Other such events change options.
    var joinedStart: Temporal.WorkflowExecutionOptionsUpdatedEventAttributes? {
        guard case .workflowExecutionOptionsUpdatedEventAttributes(let options) = self, options.priority == nil,
            options.versioningOverride.isEmpty, !options.unsetVersioningOverride, options.identity != Self.blankIdentity
        else { return nil }
        return options
    }
}

extension Temporal.ResetWorkflowExecutionRequest {
    func reapplies(_ event: EventAttributes, _ rules: Rules) -> Bool {
        reapplies(event.eventType) && !(rules.hasStreams && event.isStreamBatch)
            && !(rules.hasObjects && event.isGrantOfKey) && !(rules.passesUnreadSignals && event.isCarriedSignal)
    }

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
