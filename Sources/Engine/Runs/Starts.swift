import RaftoralBase
import RaftoralTemporalMessages

extension ExecutionMachine {
    func apply(
        _ start: ExecutionCommand.Start, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let request = start.request
        if scope.record.isDeprecated, start.parent == nil { throw .namespaceDeprecated(scope.name) }
        // Those of a child were checked with its parent's command.
        if rules.checksSearchAttributes, start.parent == nil,
            let reason = request.searchAttributes?.problem(searchAttributes)
        {
            throw .invalid(reason)
        }
        if let attributes = request.searchAttributes, start.parent == nil, !attributes.areOfScheduledRun,
            let reason = attributes.nameProblem(rules)
        {
            throw .invalid(reason)
        }
        if let reason = Validation.zone(of: request.cronSchedule, among: zones) { throw .invalid(reason) }
        // Before a running workflow is terminated for it.
        if !request.versioningOverride.isEmpty { _ = try versioning(for: start) }
        let last = lookUp(workflowID: request.workflowID)
        if let last {
            // Whatever is said about the id: who asks again for an update gets its outcome.
            if let updateID = start.update?.request?.meta?.updateID, last.knowsUpdate(updateID, rules) {
                return .started(last.id.index, runID: last.state.runID, isNew: false)
            }
            if let signal = start.signal, last.knowsSignal(signal.requestID, rules) {
                return .started(last.id.index, runID: last.state.runID, isNew: false)
            }
            if start.signal == nil, last.hasAttached(request.requestID) {
                try admit(start.update, to: last, &change)
                return .started(last.id.index, runID: last.state.runID, isNew: false)
            }
            let isFirstRun = last.state.runID == last.state.firstRunID
            // A first run that is open knows all its signals, so this one is new.
            let hasNewSignal = start.signal?.requestID.isEmpty == false && isFirstRun && last.isRunning
            if !request.requestID.isEmpty, rules.isSame(last.request.requestID, request.requestID), !hasNewSignal {
                try admit(start.update, to: last, &change)
                let eager = last.state.workflowTask.flatMap {
                    $0.startedIndex == last.id.index ? last.token(of: $0) : nil
                }
                return .started(
                    last.id.index, runID: last.state.runID, isNew: true,
                    task: request.requestEagerExecution && isFirstRun ? eager : nil)
            }
            if last.isRunning {
                if let result = try applyConflictPolicy(last, start, &change) { return result }
            } else if !request.mayReuse(last.state.status) {
                throw .alreadyEnded(
                    workflowID: request.workflowID, runID: last.state.runID, startRequestID: last.request.requestID,
                    firstRunID: last.state.firstRunID)
            }
        }
        if let result = try applyReusePolicy(start) { return result }
        if let other = formerRuns?.runningRun(workflowID: request.workflowID) {
            throw .alreadyStarted(workflowID: request.workflowID, runID: "\(other)", startRequestID: "")
        }
        guard cache[change.index] == nil else { throw .invalid("log entry \(change.index) has started a run already") }
        // A child is never refused: its parent could not end without it.
        if start.parent == nil { try requireCapacity(change) }
        try start.requireRoomForUpdate(change)
        return try begin(start, &change)
    }

    /// Below level 7: whether a run that the machine has forgotten may forbid such a start. The proposer has to look that up.
    public func needsFormerRun(_ workflowID: String, _ policy: Temporal.WorkflowIdReusePolicy) -> Bool {
        newestForgotten > 0 && (policy == .rejectDuplicate || policy == .allowDuplicateFailedOnly)
            && run(workflowID: workflowID) == nil
    }

    private func applyReusePolicy(_ start: ExecutionCommand.Start) throws(ExecutionRejection) -> ExecutionResult? {
        let request = start.request
        guard needsFormerRun(request.workflowID, request.workflowIDReusePolicy) else { return nil }
        guard let former = start.former, former.knownIndex >= newestForgotten else { throw .outdated }
        guard former.status != .unspecified else { return nil }
        if !request.requestID.isEmpty, rules.isSame(former.requestID, request.requestID) {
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
        try update(run, &change) { run, change throws(ExecutionRejection) in
            try run.admit(asked, &change)
            return .done
        }
    }

    /// The workflow id has a run that is not over. Nil: it has been ended for the new one.
    private func applyConflictPolicy(
        _ run: Execution, _ start: ExecutionCommand.Start, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult? {
        if start.request.terminatesExisting {
            try requireCapacity(replacing: 1, change)
            try start.requireRoomForUpdate(change)
            let reason = Temporal.TerminateWorkflowExecutionRequest(
                reason: "TerminateIfRunning WorkflowIdReusePolicy", identity: "history-service")
            update(run, &change) { $0.terminate(reason, &$1) }
            return nil
        }
        guard start.signal != nil || start.request.workflowIDConflictPolicy == .useExisting else {
            throw run.alreadyStarted
        }
        if let signal = start.signal {
            try update(run, &change) { run, change throws(ExecutionRejection) in
                run.endBackoff(change)
                return try run.signal(signal, &change)
            }
        }
        if let options = start.request.onConflictOptions {
            if rules.checksUpdateBeforeStart, var asked = start.update?.request {
                if options.attachCompletionCallbacks { asked.completionCallbacks += start.request.completionCallbacks }
                try run.requireRoom(forUpdate: asked)
            }
            try update(run, &change) { run, change throws(ExecutionRejection) in
                try run.attach(start.request, options, &change)
                return .done
            }
        }
        try admit(start.update, to: run, &change)
        return .started(run.id.index, runID: run.state.runID, isNew: false)
    }

    func begin(
        _ asked: ExecutionCommand.Start, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        var start = asked
        // A change copies the command and its request.
        if start.request.searchAttributes != nil {
            start.request.searchAttributes?.clean(scope.record.searchAttributes, rules)
        }
        var delay = start.request.workflowStartDelay.milliseconds
        if let schedule = CronSchedule(start.request.cronSchedule, zones: zones) {
            delay = (schedule.next(after: change.now, from: nil, rules) ?? change.now) - change.now
        }
        let timeout = start.request.workflowExecutionTimeout.milliseconds
        let mayBeEager =
            start.request.requestEagerExecution && delay == 0
            && (!rules.readsStore || TaskPriority(start.request.priority).mayBeEager)
            && scope.settings(.admission, start.request.workflowType?.name ?? "") == nil
        var state = ExecutionState(
            runID: start.runID, request: start.request.kept, status: .running, startedMilliseconds: change.now,
            nextAttempt: 1, firstTaskMilliseconds: change.now + delay, firstRunID: start.runID,
            chainExpiresMilliseconds: timeout == 0 ? 0 : change.now + delay + timeout, attempt: 1,
            parent: start.parent, root: start.parent?.root, executionMilliseconds: change.now + delay,
            function: start.function)
        state.hasCorrectedChain = rules.correctsNewChains
        state.lastCompletionResult = start.outcome?.result ?? []
        state.versioning = try versioning(for: start)
        let run = insert(state, change)
        let isEager = mayBeEager && run.workflowVersion == .init(options: start.request.eagerWorkerDeploymentOptions)
        return try update(run, &change) { run, change throws(ExecutionRejection) in
            if !start.request.completionCallbacks.isEmpty {
                run.register(
                    start.request.completionCallbacks, requestID: start.request.requestID, isAttached: false, change)
            }
            var attributes = run.startAttributes(start.request, change.rules)
            if !start.request.cronSchedule.isEmpty { attributes.initiator = .cronSchedule }
            attributes.eagerExecutionAccepted = isEager
            if let outcome = start.outcome {
                (attributes.lastCompletionResult, attributes.continuedFailure) = (outcome.result, outcome.failure)
            }
            run.append(
                .workflowExecutionStartedEventAttributes(attributes), change, userMetadata: start.request.userMetadata,
                links: start.request.links.without(linksOf: start.request.completionCallbacks, change.rules))
            if let signal = start.signal {
                run.remember(signal: signal.requestID, change)
                run.append(.workflowExecutionSignaledEventAttributes(signal.attributes), change, links: signal.links)
            }
            run.scheduleWorkflowTask(&change)
            if let update = start.update { try run.admit(update, &change) }
            let task = isEager ? run.startFirstTask(identity: start.request.identity, &change) : nil
            return .started(run.id.index, runID: start.runID, isNew: true, task: task)
        }
    }
}

extension ExecutionMachine {
    /// The run that the entry of the log begins.
    func insert(_ state: ExecutionState, _ change: borrowing Change) -> Execution {
        let run = Execution(id: RunID(group: group, index: change.index), state: state)
        let timeout = run.request.workflowRunTimeout.milliseconds
        run.state.expiresMilliseconds = shorter(
            state.chainExpiresMilliseconds, timeout == 0 ? 0 : state.firstTaskMilliseconds + timeout)
        if run.isFunction, rules.makesUniqueKeys { run.state.function?.hasUniqueKeys = true }
        insert(run)
        return run
    }
}

extension Execution {
    /// Of the tree of children in which it is.
    public var root: Temporal.WorkflowExecution { state.root ?? execution }

    fileprivate var alreadyStarted: ExecutionRejection {
        .alreadyStarted(
            workflowID: request.workflowID, runID: state.runID, startRequestID: request.requestID,
            firstRunID: state.firstRunID)
    }

    func startAttributes(
        _ request: Temporal.StartWorkflowExecutionRequest, _ rules: Rules
    ) -> Temporal.WorkflowExecutionStartedEventAttributes {
        let executionTimeout = request.workflowExecutionTimeout.milliseconds
        let delay = state.firstTaskMilliseconds - state.startedMilliseconds
        let parent = state.parent
        var attributes = Temporal.WorkflowExecutionStartedEventAttributes(
            workflowType: request.workflowType, parentWorkflowNamespace: parent == nil ? "" : namespace,
            parentWorkflowExecution: parent?.execution, parentInitiatedEventID: parent?.initiatedEventID ?? 0,
            taskQueue: Temporal.TaskQueue(name: request.taskQueue?.name ?? "", kind: .normal), input: request.input,
            workflowExecutionTimeout: Temporal.Duration(limit: executionTimeout),
            workflowRunTimeout: request.effectiveRunTimeout,
            workflowTaskTimeout: Temporal.Duration(milliseconds: workflowTaskTimeout),
            originalExecutionRunID: state.runID, identity: request.identity, firstExecutionRunID: state.firstRunID,
            retryPolicy: rules.recordsDetails ? request.retryPolicy?.filled : request.retryPolicy,
            attempt: state.attempt,
            workflowExecutionExpirationTime: executionTimeout == 0
                ? nil : Temporal.Timestamp(milliseconds: state.chainExpiresMilliseconds),
            cronSchedule: request.cronSchedule,
            firstWorkflowTaskBackoff: rules.recordsDetails ? .init(milliseconds: delay) : .init(limit: delay),
            memo: request.memo?.encoded() ?? [], searchAttributes: request.searchAttributes?.encoded() ?? [],
            header: request.header, workflowID: request.workflowID,
            rootWorkflowExecution: state.root, priority: request.priority,
            completionCallbacks: state.callbacks.map(\.callback),
            propagatedNexusSerializationContext: request.propagatedNexusSerializationContext)
        if parent != nil, rules.fillsAllFields { attributes.parentWorkflowNamespaceID = namespaceID }
        state.versioning?.record(in: &attributes)
        return attributes
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    /// What is needed after the start. Further attempts begin with the same input.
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

    /// It is no longer than the execution timeout. Nil: the start has set neither.
    package var effectiveRunTimeout: Temporal.Duration? {
        let timeout = shorter(workflowRunTimeout.milliseconds, workflowExecutionTimeout.milliseconds)
        return workflowRunTimeout == nil ? .init(limit: timeout) : .init(milliseconds: timeout)
    }

    fileprivate var terminatesExisting: Bool {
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
