import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// An operator's command for an open activity.
enum ActivityControl {
    case pause(Temporal.PauseActivityExecutionRequest)
    case unpause(ExecutionCommand.UnpauseActivity)
    case reset(Temporal.ResetActivityExecutionRequest)
    case options(Temporal.UpdateActivityExecutionOptionsRequest)

    var names: (run: Temporal.WorkflowExecution, activityID: String, requestID: String) {
        switch self {
        case .pause(let request): (request.execution, request.activityID, request.requestID)
        case .unpause(let asked): (asked.request.execution, asked.request.activityID, asked.request.requestID)
        case .reset(let request): (request.execution, request.activityID, request.requestID)
        case .options(let request): (request.execution, request.activityID, request.requestID)
        }
    }

    var endsPause: Bool {
        switch self {
        case .unpause: true
        case .reset(let request): !request.keepPaused
        case .pause, .options: false
        }
    }
}

/// A command that controls an activity, with or without a workflow.
protocol ControlCommand: AnyLevelCommand {
    var control: ActivityControl { get }
    /// Unless it is empty, the command is for these activities of a workflow instead of the one that its request names.
    var scheduledEventIDs: [Int64] { get }
}

extension ControlCommand {
    var runTarget: Target { Target(control.names.activityID, of: control.names.run) }
    var traits: CommandTraits { .isJobStep }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let (execution, activityID, _) = control.names
        return try engine.update(engine.run(ofActivity: activityID, in: execution), &change) {
            run, change throws(ExecutionRejection) in
            if change.rules.controlsActivitiesTogether, run.kind == .workflow {
                return try run.activities.apply(together: controls(in: run), &change)
            }
            if let answer = run.activities.answer(toRepeated: control, change.rules) { return answer }
            let result =
                run.kind == .activity
                ? try run.asActivity.apply(control, &change) : try run.activities.apply(control, &change)
            run.activities.remember(control, change.rules)
            return result
        }
    }
}

extension ActivityPart {
    func apply(_ control: ActivityControl, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard let index = run.activityMemory.open.index(of: control.names.activityID, change.rules) else {
            throw .notFound("the workflow has no open activity '\(control.names.activityID)'")
        }
        switch control {
        case .pause(let request): pause(index, request, change)
        case .unpause(let request): unpause(index, request, &change)
        case .reset(let request): reset(index, request, &change)
        case .options(let request): return try changeOptions(index, request, &change)
        }
        return .done
    }

    /// No further attempt begins. One that is under way hears of it by its next heartbeat.
    private func pause(_ index: Int, _ request: Temporal.PauseActivityExecutionRequest, _ change: borrowing Change) {
        guard self[index].pause == nil else { return }
        withdraw(self[index])
        let pause = ActivityPause(
            milliseconds: change.now, identity: request.identity, reason: request.reason,
            keepsDeadline: run.kind == .activity)
        modify(index) {
            $0.pause = pause
            if !$0.isStarted { $0.isQueued = false }
        }
    }

    private func unpause(_ index: Int, _ unpause: ExecutionCommand.UnpauseActivity, _ change: inout Change) {
        guard self[index].pause != nil else { return }
        modify(index) {
            $0.endPause()
            if unpause.resetsAttempts { $0.countFromFirstAttempt() }
            if unpause.resetsHeartbeat { $0.heartbeatDetails = [] }
        }
        beginAttempt(index, within: unpause.request.jitter, &change)
    }

    /// Restarts the activity at its first attempt.
    private func reset(_ index: Int, _ request: Temporal.ResetActivityExecutionRequest, _ change: inout Change) {
        if request.restoreOriginalOptions { restoreOptions(index) }
        modify(index) {
            if request.resetHeartbeat { $0.heartbeatDetails = [] }
            if !request.keepPaused { $0.pause = nil }
            if $0.isStarted {
                reached("an activity is reset while a worker has it")
                $0.isReset = true
                $0.clearsHeartbeat = request.resetHeartbeat
            } else {
                $0.countFromFirstAttempt()
                $0.isInDoubt = false
                $0.pause?.lapsedIndex = 0
            }
        }
        beginAttempt(index, within: request.jitter, &change)
    }

    /// Queues the next attempt now or at a random time within `jitter`, unless one is under way or the activity is paused.
    func beginAttempt(_ index: Int, within jitter: Temporal.Duration?, _ change: inout Change) {
        guard !self[index].isStarted, self[index].pause == nil else { return }
        var delay: Int64 = 0
        if change.rules.obeysAllFields, jitter.milliseconds > 0 {
            delay = 1 + Int64(StableHash(seed: change.entropy).mixed % UInt64(jitter.milliseconds))
            withdraw(self[index])
        }
        // No operator's command brings an activity forward whose start is delayed.
        if run.kind == .activity, run.state.executionMilliseconds > change.now {
            delay += run.state.executionMilliseconds - change.now
        }
        modify(index) { [now = change.now] in
            $0.attemptMilliseconds = now + delay
            $0.isQueued = delay == 0
        }
        // The activity may have timed out during a pause.
        if advance(at: index, &change) || delay > 0 { return }
        announce(self[index].scheduledEventID, &change)
    }

    // MARK: - Options

    private func changeOptions(
        _ index: Int, _ request: Temporal.UpdateActivityExecutionOptionsRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let before = self[index].backoff(change.rules)
        if request.restoreOriginal { restoreOptions(index) }
        let asked = request.activityOptions ?? Temporal.ActivityOptions()
        var attributes = self[index].attributes
        for path in request.updateMask?.paths ?? [] {
            guard
                attributes.take(path, from: asked)
                    || change.rules.takesAllOptionPaths && attributes.take(part: path, from: asked)
            else {
                throw .invalid("update_mask names '\(path)', which is no option of an activity")
            }
        }
        guard attributes.scheduleToCloseTimeout.milliseconds > 0 || attributes.startToCloseTimeout.milliseconds > 0
        else { throw .invalid("the activity needs a start-to-close or a schedule-to-close timeout") }
        if attributes.taskQueue?.name.isEmpty ?? true { throw .invalid("the activity needs a task queue") }
        if let reason = Validation.activity(attributes, run.limits) { throw .invalid(reason) }
        if change.rules.takesAllOptionPaths { try Validation.refuse(for: Validation.priority(asked.priority ?? [])) }
        let waits = waitsOnTimeout(self[index].attributes, change.rules)
        attributes.fillTimeouts(runTimeout: timeoutMax(change.rules), waitsOnTimeout: waits)
        attributes.retryPolicy = attributes.retryPolicy?.filled
        // Tools that replace the whole policy do not know of the choices in it.
        if change.rules.pausesSteps, attributes.retryPolicy?.onMaxAttempts == nil,
            let choice = self[index].attributes.retryPolicy?.onMaxAttempts
        {
            attributes.retryPolicy?.nonRetryableErrorTypes.append(choice.errorType)
        }
        if waits, attributes.retryPolicy?.waitsOnTimeout == false {
            attributes.retryPolicy?.nonRetryableErrorTypes.append(Temporal.RetryPolicy.waitsOnTimeoutEntry)
        }
        if !change.rules.fillsAllFields, attributes.priority == [] { attributes.priority = nil }
        let addedByteCount = attributes.optionByteCount - Int(self[index].optionByteCount)
        guard run.hasRoom(for: addedByteCount, change) else {
            throw .invalid(
                "the open activities of the workflow would take more than \(Execution.openByteCountMax) bytes")
        }
        modify(index) { [isCounted = change.rules.boundsState, isNoted = change.rules.resumesSteps] in
            $0.attributes = attributes
            $0.hasChangedOptions = isNoted
            if isCounted { $0.optionByteCount = Int64(attributes.optionByteCount) }
        }
        let activity = self[index]
        if !activity.isQueued, activity.countedAttempt > 1, activity.backoff(change.rules) != before {
            let due = activity.endedMilliseconds + activity.backoff(change.rules)
            modify(index) { [now = change.now] in $0.attemptMilliseconds = max(due, now) }
        }
        // The attempt may belong to another task queue now.
        if self[index].isQueued, !self[index].isStarted { announce(self[index].scheduledEventID, &change) }
        return .options(answeredOptions(of: self[index], change.rules))
    }

    func answeredOptions(of activity: PendingActivity, _ rules: Rules) -> Temporal.ActivityOptions {
        var options = activity.options
        options.taskQueue?.kind = .normal
        if run.kind == .activity {
            options.startDelay = .init(limit: run.state.executionMilliseconds - run.state.startedMilliseconds)
        }
        // Only the command of a workflow tells an empty priority from none.
        if options.priority == nil, run.kind == .activity || !rules.fillsAllFields { options.priority = [] }
        return options
    }

    private func restoreOptions(_ index: Int) {
        guard
            case .activityTaskScheduledEventAttributes(let scheduled)? = run.history[self[index].scheduledEventID]
        else { return }
        var original = scheduled.command
        // The event does not tell an empty priority from none.
        if original.priority == nil, self[index].attributes.priority == [] { original.priority = [] }
        modify(index) { $0.attributes = original }
    }

    // MARK: - A paused run

    func hold() {
        for eventID in run.activityMemory.open.map(\.scheduledEventID) {
            guard let index = run.activityMemory.open.index(ofEvent: eventID) else { continue }
            withdraw(self[index])
            modify(index) { $0.isHeld = true }
        }
    }

    func release(_ change: inout Change) {
        for eventID in run.activityMemory.open.map(\.scheduledEventID) { release(activity: eventID, &change) }
    }

    /// The pause does not count for the schedule-to-start timeout. It does for schedule-to-close, which may have run out.
    private func release(activity eventID: Int64, _ change: inout Change) {
        guard let index = run.activityMemory.open.index(ofEvent: eventID) else { return }
        modify(index) { [now = change.now] in
            $0.isHeld = false
            if !$0.isStarted { $0.attemptMilliseconds = max($0.attemptMilliseconds, now) }
        }
        if !advance(at: index, &change), self[index].isWaiting { announce(eventID, &change) }
    }
}

extension PendingActivity {
    /// The wait before the current attempt, by the retry policy. A failure may have asked for another wait.
    fileprivate func backoff(_ rules: Rules) -> Int64 {
        attributes.retryPolicy?.delay(after: countedAttempt - 1, rules) ?? 0
    }

    public var options: Temporal.ActivityOptions {
        .init(
            taskQueue: attributes.taskQueue, scheduleToCloseTimeout: attributes.scheduleToCloseTimeout,
            scheduleToStartTimeout: attributes.scheduleToStartTimeout,
            startToCloseTimeout: attributes.startToCloseTimeout, heartbeatTimeout: attributes.heartbeatTimeout,
            retryPolicy: attributes.retryPolicy, priority: attributes.priority)
    }
}

extension Temporal.ActivityTaskScheduledEventAttributes {
    /// The command that scheduled the activity, without the input and the header.
    var command: Temporal.ScheduleActivityTaskCommandAttributes {
        .init(
            activityID: activityID, activityType: activityType, taskQueue: taskQueue,
            scheduleToCloseTimeout: scheduleToCloseTimeout, scheduleToStartTimeout: scheduleToStartTimeout,
            startToCloseTimeout: startToCloseTimeout, heartbeatTimeout: heartbeatTimeout, retryPolicy: retryPolicy,
            priority: priority.isEmpty ? nil : priority)
    }
}

extension Temporal.ScheduleActivityTaskCommandAttributes {
    /// False: no option is called so.
    fileprivate mutating func take(_ path: String, from options: Temporal.ActivityOptions) -> Bool {
        var policy = retryPolicy ?? Temporal.RetryPolicy()
        let asked = options.retryPolicy ?? Temporal.RetryPolicy()
        switch path {
        case "task_queue", "task_queue.name", "taskQueue.name":
            taskQueue = .normal(options.taskQueue.name)
        case "schedule_to_close_timeout", "scheduleToCloseTimeout":
            scheduleToCloseTimeout = options.scheduleToCloseTimeout
        case "schedule_to_start_timeout", "scheduleToStartTimeout":
            scheduleToStartTimeout = options.scheduleToStartTimeout
        case "start_to_close_timeout", "startToCloseTimeout": startToCloseTimeout = options.startToCloseTimeout
        case "heartbeat_timeout", "heartbeatTimeout": heartbeatTimeout = options.heartbeatTimeout
        case "priority": priority = options.priority
        case "retry_policy", "retryPolicy": policy = asked
        case "retry_policy.initial_interval", "retryPolicy.initialInterval":
            policy.initialInterval = asked.initialInterval
        case "retry_policy.maximum_interval", "retryPolicy.maximumInterval":
            policy.maximumInterval = asked.maximumInterval
        case "retry_policy.backoff_coefficient", "retryPolicy.backoffCoefficient":
            policy.backoffCoefficient = asked.backoffCoefficient
        case "retry_policy.maximum_attempts", "retryPolicy.maximumAttempts":
            policy.maximumAttempts = asked.maximumAttempts
        default: return false
        }
        retryPolicy = policy
        return true
    }

    /// The paths of protocol level 8. False: no option is called so.
    fileprivate mutating func take(part path: String, from options: Temporal.ActivityOptions) -> Bool {
        var own = (try? Temporal.Priority(decoding: priority ?? [])) ?? .init()
        let asked = (try? Temporal.Priority(decoding: options.priority ?? [])) ?? .init()
        switch path {
        case "priority.priority_key", "priority.priorityKey": own.priorityKey = asked.priorityKey
        case "priority.fairness_key", "priority.fairnessKey": own.fairnessKey = asked.fairnessKey
        case "priority.fairness_weight", "priority.fairnessWeight": own.fairnessWeight = asked.fairnessWeight
        case "retry_policy.non_retryable_error_types", "retryPolicy.nonRetryableErrorTypes":
            retryPolicy?.nonRetryableErrorTypes = options.retryPolicy?.nonRetryableErrorTypes ?? []
            return true
        default: return false
        }
        priority = own.encoded()
        return true
    }
}

extension Temporal.PauseActivityExecutionRequest: RunNaming {}
extension Temporal.UnpauseActivityExecutionRequest: RunNaming {}
extension Temporal.ResetActivityExecutionRequest: RunNaming {}
extension Temporal.UpdateActivityExecutionOptionsRequest: RunNaming {}
