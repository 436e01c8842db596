import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension ExecutionMachine { package var starts: RunStarts { RunStarts(engine: self) } }

/// Begins runs, as far as the policies of their workflow ids allow it.
package struct RunStarts {
    let engine: ExecutionMachine

    func apply(
        _ start: ExecutionCommand.Start, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let request = start.request
        if engine.scope.record.isDeprecated, start.parent == nil { throw .namespaceDeprecated(engine.scope.name) }
        // The search attributes of a child were checked with its parent's command.
        if engine.rules.checksSearchAttributes, start.parent == nil {
            try Validation.refuse(for: request.searchAttributes?.problem(engine.searchAttributes))
        }
        if let attributes = request.searchAttributes, start.parent == nil, !attributes.areOfScheduledRun {
            try Validation.refuse(for: attributes.nameProblem(engine.rules))
        }
        if let reason = Validation.zone(of: request.cronSchedule, among: engine.zones) { throw .invalid(reason) }
        // A bad override is refused before a running workflow is terminated for the start.
        if !request.versioningOverride.isEmpty { _ = try versioning(for: start) }
        if change.injectedBugs.contains(.checksQuotaFirst) { try engine.scope.requireQuota() }
        let last = engine.lookUp(workflowID: request.workflowID)
        try start.requireDepth(after: last, in: engine)
        if let result = try engine.objects.admit(start, after: last, &change) { return result }
        let isReplacement = last?.isRunning == true
        if let last {
            if let repeated = try start.repetition(of: last, change) { return repeated }
            // Whatever is said about the id: who asks again for an update gets its outcome.
            if let updateID = start.update?.request?.meta?.updateID, last.updates.knows(updateID, engine.rules) {
                reached("a start repeats an update that the last run knows")
                return .started(last.id.index, runID: last.state.runID, isNew: false)
            }
            if let updateID = start.update?.request?.meta?.updateID,
                !change.injectedBugs.contains(.forgetsInterruptedUpdates),
                let repeated = last.updates.endedRun(thatTook: updateID, ofAnyAge: start.followsTimeGap, change)
            {
                return repeated
            }
            if let signal = start.signal, last.signals.knows(signal.requestID, engine.rules) {
                reached("a start repeats a signal that the last run knows")
                return .started(last.id.index, runID: last.state.runID, isNew: false)
            }
            if start.signal == nil, last.hasAttached(request.requestID) {
                try admit(start.update, to: last, &change)
                return .started(last.id.index, runID: last.state.runID, isNew: false)
            }
            let isFirstRun = last.state.runID == last.state.firstRunID
            // A first run that is open knows all its signals, so this one is new.
            let hasNewSignal = start.signal?.requestID.isEmpty == false && isFirstRun && last.isRunning
            if !request.requestID.isEmpty, engine.rules.isSame(last.request.requestID, request.requestID), !hasNewSignal
            {
                try admit(start.update, to: last, &change)
                let eager = last.workflowTask.pending.flatMap {
                    $0.startedIndex == last.id.index ? last.token(of: $0) : nil
                }
                return .started(
                    last.id.index, runID: last.state.runID, isNew: true,
                    task: request.requestEagerExecution && isFirstRun ? eager : nil)
            }
            if last.isRunning {
                if let result = try applyConflictPolicy(last, start, &change) { return result }
            } else if !request.mayReuse(last.state.status) || start.runsOnce(after: last, change) {
                throw .alreadyEnded(
                    workflowID: request.workflowID, runID: last.state.runID, startRequestID: last.request.requestID,
                    firstRunID: last.state.firstRunID)
            }
        } else if !engine.objects.isCall(request), engine.marks.refuses(start, change) {
            throw .removedID(request.workflowID)
        }
        if let result = try applyReusePolicy(start) { return result }
        if let other = engine.formerRuns?.runningRun(workflowID: request.workflowID) {
            throw .alreadyStarted(workflowID: request.workflowID, runID: "\(other)", startRequestID: "")
        }
        guard engine.cache[change.index] == nil else {
            throw .invalid("log entry \(change.index) has started a run already")
        }
        // A child is never refused: its parent could not end without it.
        if start.parent == nil {
            try engine.scope.requireQuota(isReplacement: isReplacement)
            try engine.requireCapacity(change)
        }
        try start.requireRoomForUpdate(change)
        return try begin(start, after: last, &change)
    }

    /// Below level 7: whether a run that the machine has forgotten may forbid such a start. The proposer has to look that up.
    func needsFormerRun(_ workflowID: String, _ policy: Temporal.WorkflowIdReusePolicy) -> Bool {
        engine.newestForgotten > 0 && (policy == .rejectDuplicate || policy == .allowDuplicateFailedOnly)
            && engine.run(workflowID: workflowID) == nil
    }

    private func applyReusePolicy(_ start: ExecutionCommand.Start) throws(ExecutionRejection) -> ExecutionResult? {
        let request = start.request
        guard needsFormerRun(request.workflowID, request.workflowIDReusePolicy) else { return nil }
        guard let former = start.former, former.knownIndex >= engine.newestForgotten else { throw .outdated }
        guard former.status != .unspecified else { return nil }
        if !request.requestID.isEmpty, engine.rules.isSame(former.requestID, request.requestID) {
            return .started(former.run, runID: former.runID, isNew: true)
        }
        if request.mayReuse(former.status) { return nil }
        throw .alreadyEnded(
            workflowID: request.workflowID, runID: former.runID, startRequestID: former.requestID)
    }

    private func admit(
        _ asked: Temporal.UpdateWorkflowExecutionRequest?, to run: Execution, _ change: inout Change
    ) throws(ExecutionRejection) {
        guard let asked else { return }
        try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.updates.admit(asked, &change)
        }
    }

    /// The workflow id has a run that is not over. Nil: it has been ended for the new one.
    private func applyConflictPolicy(
        _ run: Execution, _ start: ExecutionCommand.Start, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult? {
        if start.request.terminatesExisting {
            if start.parent == nil { try engine.scope.requireQuota(isReplacement: true) }
            if start.parent == nil || !engine.rules.namesRefusalsOfChildren {
                try engine.requireCapacity(replacing: 1, change)
            }
            try start.requireRoomForUpdate(change)
            engine.update(run, &change) { $0.terminate(because: "TerminateIfRunning WorkflowIdReusePolicy", &$1) }
            return nil
        }
        guard start.signal != nil || start.request.workflowIDConflictPolicy == .useExisting else {
            throw run.alreadyStarted
        }
        if let signal = start.signal {
            try engine.update(run, &change) { run, change throws(ExecutionRejection) in
                run.endBackoff(change)
                return try run.signals.receive(signal, storing: StoredStart(start, finding: run, change.rules), &change)
            }
        }
        if let options = start.request.onConflictOptions {
            if engine.rules.checksUpdateBeforeStart, var asked = start.update?.request {
                if options.attachCompletionCallbacks { asked.completionCallbacks += start.request.completionCallbacks }
                try run.updates.requireRoom(for: asked)
            }
            try engine.update(run, &change) { run, change throws(ExecutionRejection) in
                try run.attach(start.request, options, &change)
            }
        }
        try admit(start.update, to: run, &change)
        return .started(run.id.index, runID: run.state.runID, isNew: false)
    }

    func begin(
        _ asked: ExecutionCommand.Start, after last: Execution?, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        if let last, last.call.isOne { throw last.alreadyStarted }
        try engine.scope.requireDecision(on: asked.request.workflowID, change.rules)
        var start = asked
        if let header = seededHeader(of: asked, after: last) { start.request.header = header }
        if let origin = seededOrigin(of: asked, after: last) { start.function?.keyOrigins = [origin] }
        // A change copies the command and its request.
        if start.request.searchAttributes != nil {
            start.request.searchAttributes?.clean(engine.scope.record.searchAttributes, engine.rules)
        }
        var delay = start.request.workflowStartDelay.milliseconds
        if let schedule = CronSchedule(start.request.cronSchedule, zones: engine.zones) {
            delay = (schedule.next(after: change.now, from: nil, engine.rules) ?? change.now) - change.now
        }
        let timeout = start.request.workflowExecutionTimeout.milliseconds
        let mayBeEager =
            start.request.requestEagerExecution && delay == 0
            && (!engine.rules.ordersAndLimitsTasks || TaskPriority(start.request.priority).mayBeEager)
            && engine.scope.settings(.admission, start.request.workflowType.name) == nil
        let versioning = try self.versioning(for: start)
        let state = ExecutionState(
            runID: start.runID, request: start.request.kept, status: .running, startedMilliseconds: change.now,
            nextAttempt: 1, firstTaskMilliseconds: change.now + delay, firstRunID: start.runID,
            chainExpiresMilliseconds: timeout == 0 ? 0 : change.now + delay + timeout, attempt: 1,
            parent: start.parent, root: start.parent?.root, lastCompletionResult: start.outcome?.result ?? [],
            executionMilliseconds: change.now + delay, function: start.function,
            hasCorrectedChain: engine.rules.correctsNewChains)
        let run = insert(consume state, after: last, &change)
        run.version.begin(with: versioning)
        if engine.objects.isCall(start.request), let objectID = ObjectID.text(ofCall: start.request.workflowID) {
            run.call.begin(with: objectID, header: start.request.header)
            run.call.noteMethod(header: start.request.header, input: start.request.input, change)
        }
        let isEager = mayBeEager && run.version.ofNextTask == .init(options: start.request.eagerWorkerDeploymentOptions)
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            if !start.request.completionCallbacks.isEmpty {
                run.callbacks.register(
                    start.request.completionCallbacks, requestID: start.request.requestID, isAttached: false, change)
            }
            var attributes = StartEvent(run: run).attributes(start.request, change.rules)
            if !start.request.cronSchedule.isEmpty { attributes.initiator = .cronSchedule }
            attributes.eagerExecutionAccepted =
                isEager && run.call.objectID.map { engine.scope.keyLines[$0].isEmpty } ?? true
            run.sdk.didStart(header: attributes.header, change.rules)
            run.ending.didStart(attributes, change.rules)
            if let outcome = start.outcome {
                (attributes.lastCompletionResult, attributes.continuedFailure) = (outcome.result, outcome.failure)
            }
            run.append(
                .workflowExecutionStartedEventAttributes(attributes), change, userMetadata: start.request.userMetadata,
                links: start.request.links.without(linksOf: start.request.completionCallbacks, change.rules))
            if let signal = start.signal {
                run.signals.remember(signal.requestID, change)
                let event = signal.recorded(change.rules)
                run.append(.workflowExecutionSignaledEventAttributes(event), change, links: signal.links)
            }
            run.workflowTask.schedule(&change)
            engine.objects.grantFreeKey(toNew: run, &change)
            if let update = start.update { try run.updates.admit(update, &change) }
            let task = isEager ? run.workflowTask.startEagerly(identity: start.request.identity, &change) : nil
            return .started(run.id.index, runID: start.runID, isNew: true, task: task)
        }
    }
}

extension Execution {
    /// The root of the tree of children to which the run belongs.
    public var root: Temporal.WorkflowExecution { state.root ?? execution }

    var alreadyStarted: ExecutionRejection {
        .alreadyStarted(
            workflowID: request.workflowID, runID: state.runID, startRequestID: request.requestID,
            firstRunID: state.firstRunID)
    }

    /// The next workflow task does not wait for the rest of a start delay, or for the time of a retry or cron run.
    func endBackoff(_ change: borrowing Change) {
        state.firstTaskMilliseconds = min(state.firstTaskMilliseconds, change.now)
    }

    /// The id of a run that follows from this one.
    func makeRunID(_ purpose: String, _ change: borrowing Change) -> String {
        change.makeRunID(state.runID + purpose)
    }

    /// The id of the run that has continued this one as new.
    public var continuedRunID: String? { state.status == .continuedAsNew ? nextRunID : nil }

    /// The run that has continued this one as new, retried it, or followed it by cron.
    public var nextRunID: String? { history.last?.nextRunID }
}

extension Temporal.WorkflowExecution {
    package func link(_ reference: Temporal.Link.WorkflowEvent.Reference, in namespace: String) -> Temporal.Link {
        .init(
            variant: .workflowEvent(
                .init(namespace: namespace, workflowID: workflowID, runID: runID, reference: reference)))
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    /// The fields that a run needs after its start. Further attempts begin with the same input.
    var kept: Temporal.StartWorkflowExecutionRequest {
        var kept = self
        if retryPolicy == nil, cronSchedule.isEmpty {
            kept.input = []
            kept.header = []
        }
        kept.requestEagerExecution = false
        (kept.versioningOverride, kept.eagerWorkerDeploymentOptions) = ([], [])
        kept.links = []
        kept.completionCallbacks = []
        kept.onConflictOptions = nil
        return kept
    }

    /// The run timeout is no longer than the execution timeout. It is nil if the start has set neither.
    package var effectiveRunTimeout: Temporal.Duration? {
        workflowRunTimeout == nil ? .init(limit: runTimeoutMilliseconds) : .init(milliseconds: runTimeoutMilliseconds)
    }

    var runTimeoutMilliseconds: Int64 {
        shorter(workflowRunTimeout.milliseconds, workflowExecutionTimeout.milliseconds)
    }

    var taskTimeoutMilliseconds: Int64 {
        let asked = min(workflowTaskTimeout.milliseconds, WorkflowTaskPart.workflowTaskTimeoutMax)
        return shorter(asked == 0 ? WorkflowTaskPart.workflowTaskTimeoutDefault : asked, runTimeoutMilliseconds)
    }

    var terminatesExisting: Bool {
        workflowIDConflictPolicy == .terminateExisting || workflowIDReusePolicy == .terminateIfRunning
    }

    /// Whether the id of a run that ended so may be used again.
    fileprivate func mayReuse(_ status: Temporal.WorkflowExecutionStatus) -> Bool {
        switch workflowIDReusePolicy {
        case .rejectDuplicate: false
        case .allowDuplicateFailedOnly: status != .completed
        default: true
        }
    }
}
