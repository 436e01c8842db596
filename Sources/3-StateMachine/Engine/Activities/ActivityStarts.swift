import RaftoralEngineMessages
import RaftoralTemporalMessages

// A standalone activity is a run with one activity and no workflow task. Its history has the event that schedules the
// activity, and at its end one with the outcome. No caller reads these events.
extension ExecutionMachine {
    /// Whether the start gets the last run of its id instead of a new one.
    fileprivate func reusesRun(
        _ last: Execution, for request: Temporal.StartActivityExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> Bool {
        let requestID = change.injectedBugs.contains(.forgetsActivityStarts) && !last.isRunning ? "" : request.requestID
        if !requestID.isEmpty, last.request.requestID.isExactly(requestID) || last.hasAttached(requestID) {
            return true
        }
        if !last.isRunning, request.mayReuse(last.state.status) { return false }
        guard last.isRunning, request.idConflictPolicy == .useExisting else {
            throw .standaloneExists(.activity, runID: last.state.runID, startRequestID: last.request.requestID)
        }
        guard let options = request.onConflictOptions else { return true }
        try update(last, &change) { run, change throws(ExecutionRejection) in
            try run.asActivity.attach(request, options, change)
        }
        return true
    }
}

extension StandaloneActivityRun {
    /// Links that later starts attach to a standalone activity.
    static let attachedLinkCountMax = 200

    fileprivate func schedule(_ asked: Temporal.StartActivityExecutionRequest, _ change: inout Change) {
        var activity = asked.command
        activity.fillTimeouts(runTimeout: 0)
        activity.retryPolicy = (asked.retryPolicy ?? Temporal.RetryPolicy()).filled
        let event = Temporal.ActivityTaskScheduledEventAttributes(
            activityID: activity.activityID, activityType: activity.activityType, taskQueue: activity.taskQueue,
            header: asked.header, input: asked.input, scheduleToCloseTimeout: activity.scheduleToCloseTimeout,
            scheduleToStartTimeout: activity.scheduleToStartTimeout, startToCloseTimeout: activity.startToCloseTimeout,
            heartbeatTimeout: activity.heartbeatTimeout, retryPolicy: activity.retryPolicy, priority: asked.priority)
        let eventID = run.append(
            .activityTaskScheduledEventAttributes(event), change, userMetadata: asked.userMetadata, links: asked.links)
        // The timeouts count from the end of the start delay.
        let due = run.state.executionMilliseconds
        run.activityMemory.open.append(
            PendingActivity(
                scheduledEventID: eventID, attributes: activity, attempt: 1, scheduledMilliseconds: due,
                attemptMilliseconds: due, isQueued: due == change.now, optionByteCount: Int64(activity.optionByteCount))
        )
        if due == change.now { change.effects.append(.activityQueued(run.id.index, scheduledEventID: eventID)) }
    }

    fileprivate func attach(
        _ start: Temporal.StartActivityExecutionRequest, _ options: Temporal.OnConflictOptions,
        _ change: borrowing Change
    ) throws(ExecutionRejection) {
        let callbacks = options.attachCompletionCallbacks ? start.completionCallbacks : []
        try run.callbacks.requireRoom(for: callbacks)
        let known = run.standaloneActivity.attachedLinks
        let links = options.attachLinks ? start.links.filter { !known.contains($0) } : []
        guard known.count + links.count <= Self.attachedLinkCountMax,
            !options.attachRequestID || run.state.attachedRequests.count < Execution.attachedRequestCountMax
        else {
            throw .precondition(
                "activity '\(start.activityID)' may have \(Execution.attachedRequestCountMax) attached request ids and "
                    + "\(Self.attachedLinkCountMax) attached links: start without on_conflict_options")
        }
        if options.attachRequestID { run.state.attachedRequests.append(AttachedRequest(requestID: start.requestID)) }
        run.standaloneActivity.attachedLinks += links
        run.callbacks.register(callbacks, requestID: start.requestID, isAttached: true, change)
    }
}

extension Temporal.StartActivityExecutionRequest {
    /// The same activity as a workflow asks for it, without the input and the header.
    fileprivate var command: Temporal.ScheduleActivityTaskCommandAttributes {
        .init(
            activityID: activityID, activityType: activityType, taskQueue: .init(name: taskQueue.name),
            scheduleToCloseTimeout: scheduleToCloseTimeout, scheduleToStartTimeout: scheduleToStartTimeout,
            startToCloseTimeout: startToCloseTimeout, heartbeatTimeout: heartbeatTimeout, retryPolicy: retryPolicy,
            priority: priority.isEmpty ? nil : priority)
    }

    /// Whether the id of a run that ended so may be used again.
    fileprivate func mayReuse(_ status: Temporal.WorkflowExecutionStatus) -> Bool {
        switch idReusePolicy {
        case .rejectDuplicate: false
        case .allowDuplicateFailedOnly: status != .completed
        default: true
        }
    }
}

extension Validation {
    public static func start(_ start: Temporal.StartActivityExecutionRequest, _ limits: RunLimits = .standard)
        -> String?
    {
        if start.activityID.isEmpty { return "activityId is not set" }
        if start.activityType?.name.isEmpty ?? true { return "activityType is not set" }
        if start.taskQueue?.name.isEmpty ?? true { return "taskQueue is not set" }
        if let reason = activity(start.command, limits) ?? duration(start.startDelay, "StartDelay") { return reason }
        if start.scheduleToCloseTimeout.milliseconds == 0, start.startToCloseTimeout.milliseconds == 0 {
            return "a valid StartToCloseTimeout or ScheduleToCloseTimeout must be set on the activity"
        }
        if start.retryPolicy?.onMaxAttempts == .pause {
            return "a standalone activity cannot pause when its attempts are used up: give it unlimited attempts"
        }
        if case .unrecognized = start.idReusePolicy { return "id_reuse_policy has an unknown value" }
        if case .unrecognized = start.idConflictPolicy { return "id_conflict_policy has an unknown value" }
        return priority(start.priority) ?? payload(start.input.count, within: limits) ?? callbacks(
            start.completionCallbacks, start.onConflictOptions)
            ?? event(start.input.count + start.header.count + start.userMetadata.count)
    }
}

extension ExecutionCommand.StartStandaloneActivity: RulesLevelCommand {
    var runTarget: Target { .standalone(.activity, id: request.activityID, runID: "") }
    var traits: CommandTraits { .mayAwaitRoom }
    var expectedTasks: ExpectedTasks {
        guard request.startDelay.milliseconds == 0 else { return .none }
        return .firstTask(.activity, id: request.activityID, queue: request.taskQueue.name)
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        if engine.scope.record.isDeprecated { throw .namespaceDeprecated(engine.scope.name) }
        if let reason = request.searchAttributes?.problem(engine.searchAttributes) { throw .invalid(reason) }
        if let reason = request.searchAttributes?.nameProblem(engine.rules) { throw .invalid(reason) }
        if let last = engine.lookUp(.activity, id: request.activityID),
            try engine.reusesRun(last, for: request, &change)
        {
            return .started(last.id.index, runID: last.state.runID, isNew: false)
        }
        try engine.scope.requireQuota()
        try engine.requireCapacity(change)
        var attributes = request.searchAttributes
        attributes?.clean(engine.searchAttributes, engine.rules)
        let delay = request.startDelay.milliseconds
        var state = ExecutionState(
            runID: self.runID,
            request: .init(
                workflowID: request.activityID, workflowType: .init(name: request.activityType.name),
                taskQueue: .init(name: request.taskQueue.name), requestID: request.requestID,
                searchAttributes: attributes), status: .running, startedMilliseconds: change.now,
            executionMilliseconds: change.now + delay)
        state.standalone = .activity(
            .init(firstDelayMilliseconds: delay, nexusContext: request.propagatedNexusSerializationContext))
        return engine.update(engine.insert(state, change), &change) { run, change in
            run.asActivity.schedule(request, &change)
            run.callbacks.register(request.completionCallbacks, requestID: request.requestID, isAttached: false, change)
            return .started(run.id.index, runID: self.runID, isNew: true)
        }
    }
}
