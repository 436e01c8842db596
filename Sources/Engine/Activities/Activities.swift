import RaftoralTemporalMessages

// Activities: attempts by workers, four timeouts, retries, heartbeats and cancellation. Attempts that are followed by others
// leave nothing in the history; the event of the start is written with that of the end.
extension Execution {
    /// Open activities of one run.
    static let openActivityCountMax = 2_000
    /// The last failure and heartbeat details of an activity together, up to which its timeout has that failure as its
    /// cause.
    private static let nestedByteCountMax = 1 << 20

    // MARK: - Scheduling

    func problem(
        in activity: Temporal.ScheduleActivityTaskCommandAttributes, among open: OpenIDs<PendingActivity>
    ) -> CommandProblem? {
        func bad(_ reason: String) -> CommandProblem {
            CommandProblem(cause: .badScheduleActivityAttributes, reason: reason)
        }
        if activity.activityID.isEmpty { return bad("the activity has no id") }
        if activity.activityType?.name.isEmpty ?? true { return bad("the activity has no type") }
        if open.contains(activity.activityID) {
            return CommandProblem(
                cause: .scheduleActivityDuplicateID, reason: "an activity '\(activity.activityID)' is open already")
        }
        if activity.scheduleToCloseTimeout.milliseconds == 0, activity.startToCloseTimeout.milliseconds == 0 {
            return bad("the activity needs a start-to-close or a schedule-to-close timeout")
        }
        guard open.count < Self.openActivityCountMax else {
            return CommandProblem(
                cause: .pendingActivitiesLimitExceeded,
                reason: "\(open.count) activities are open; at most \(Self.openActivityCountMax) may be")
        }
        return nil
    }

    /// No activity has longer timeouts, so it fails in time for its workflow to react. 0: there is no bound.
    func timeoutOfActivities(_ rules: Rules) -> Int64 {
        shorter(
            state.request.workflowRunTimeout.milliseconds,
            rules.boundsActivitiesByChain ? state.request.workflowExecutionTimeout.milliseconds : 0)
    }

    func schedule(
        _ asked: Temporal.ScheduleActivityTaskCommandAttributes, _ completedID: Int64, _ metadata: [UInt8],
        _ change: inout Change
    ) -> Int64 {
        var activity = asked
        activity.fillTimeouts(runTimeout: timeoutOfActivities(change.rules))
        activity.retryPolicy = (asked.retryPolicy ?? Temporal.RetryPolicy()).filled
        let queue = activity.taskQueue?.name ?? ""
        activity.taskQueue = Temporal.TaskQueue(
            name: queue.isEmpty ? request.taskQueue?.name ?? "" : queue, kind: .normal)
        let scheduledID = append(
            .activityTaskScheduledEventAttributes(
                Temporal.ActivityTaskScheduledEventAttributes(
                    activityID: activity.activityID, activityType: activity.activityType, taskQueue: activity.taskQueue,
                    header: activity.header, input: activity.input,
                    scheduleToCloseTimeout: activity.scheduleToCloseTimeout,
                    scheduleToStartTimeout: activity.scheduleToStartTimeout,
                    startToCloseTimeout: activity.startToCloseTimeout, heartbeatTimeout: activity.heartbeatTimeout,
                    workflowTaskCompletedEventID: completedID, retryPolicy: activity.retryPolicy,
                    useWorkflowBuildID: activity.useWorkflowBuildID, priority: activity.priority ?? [])),
            change, userMetadata: metadata)
        activity.input = []
        activity.header = []
        if !change.rules.fillsAllFields, activity.priority == [] { activity.priority = nil }
        // As with Temporal's server, only the event says that the queue is a normal one.
        if change.rules.recordsDetails { activity.taskQueue?.kind = .unspecified }
        activities.append(
            PendingActivity(
                scheduledEventID: scheduledID, attributes: activity, attempt: 1, scheduledMilliseconds: change.now,
                attemptMilliseconds: change.now, isQueued: true,
                optionByteCount: change.rules.boundsState ? Int64(activity.optionByteCount) : 0, isHeld: isPaused))
        change.effects.append(.activityQueued(id.index, scheduledEventID: scheduledID))
        return scheduledID
    }

    // MARK: - Handing out

    func startActivity(
        _ start: ExecutionCommand.StartActivity, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        guard let place = activities.place(ofEvent: start.scheduledEventID), activities[place].isWaiting,
            activities[place].attempt == start.attempt, takes(activities[place], on: WorkerVersion(start.version)),
            start.taskQueue.isEmpty || start.taskQueue.isExactly(activities[place].attributes.taskQueue?.name ?? "")
        else { throw .notFound("the activity task is gone") }
        if mustMove(before: WorkerVersion(start.version)) {
            move(to: WorkerVersion(start.version), &change)
            return .done
        }
        return .task(
            try handOut(
                activity: place, to: WorkerVersion(start.version), identity: start.identity, requestID: start.requestID,
                change))
    }

    private func handOut(
        activity place: Int, to worker: WorkerVersion, identity: String, requestID: String, _ change: borrowing Change
    ) throws(ExecutionRejection) -> TaskToken {
        let (index, now, check) = (change.index, change.now, makeTokenCheck(change))
        let slot = try slot(for: activities[place], change.rules)
        if let slot { space?.slotCounts.add(1, to: slot, isOfRuns: false) }
        activities.modify(place) {
            $0.slot = slot
            $0.startedIndex = index
            $0.startedMilliseconds = now
            $0.heartbeatMilliseconds = now
            $0.tokenCheck = check
            $0.identity = identity
            $0.requestID = requestID
        }
        if mayBeVersioned, change.rules.countsBusyVersions { didHandOut(activity: place, to: worker) }
        return token(of: activities[place])
    }

    /// The worker that scheduled them begins with them at once, as far as they fit into its answer.
    func startEagerly(_ scheduledIDs: [Int64], identity: String, _ change: inout Change) -> [TaskToken] {
        guard !scheduledIDs.isEmpty else { return [] }
        // The next workflow task needs room for its updates and its first event; the others follow in pages.
        let first = state.previousStartedEventID + 1
        var left =
            Validation.answerByteCountMax - waitingUpdateByteCount - history.slice(from: first, through: first).count
        let fixedByteCount =
            256 + request.workflowID.utf8.count + (request.workflowType?.name.utf8.count ?? 0) + request.priority.count
        var tokens: [TaskToken] = []
        for scheduledID in scheduledIDs {
            guard let place = activities.place(ofEvent: scheduledID), activities[place].isWaiting else { continue }
            if change.rules.readsStore, !mayBeginEagerly(activities[place]) { continue }
            guard takes(activities[place], on: taskVersion) else { continue }
            left -= fixedByteCount + history.slice(from: scheduledID, through: scheduledID).count
            if left < 0, change.rules.fillsAnswers { break }
            if let token = try? handOut(
                activity: place, to: taskVersion, identity: identity, requestID: "\(change.index)", change)
            {
                tokens.append(token)
            }
        }
        change.effects.removeAll { effect in
            guard case .activityQueued(id.index, let scheduledID) = effect else { return false }
            return activities.element(ofEvent: scheduledID)?.startedIndex ?? 0 > 0
        }
        return tokens
    }

    /// An attempt that waits for a worker leaves its queue.
    func withdraw(_ activity: PendingActivity) {
        if activity.isWaiting { withdrawnActivities.append(activity.scheduledEventID) }
    }

    func returnActivity(_ token: TaskToken, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let place = try activity(ActivityTarget(token: token), change.rules)
        freeSlot(of: activities[place])
        activities.modify(place) { ($0.startedIndex, $0.slot) = (0, nil) }
        let requestedID = activities[place].cancelRequestedEventID
        if requestedID > 0 {
            close(
                activityAt: place,
                .activityTaskCanceledEventAttributes(
                    Temporal.ActivityTaskCanceledEventAttributes(
                        latestCancelRequestedEventID: requestedID, scheduledEventID: token.scheduledEventID)), &change)
            return .done
        }
        if activities[place].pause != nil, change.rules.pausesReturnedAttempts {
            activities.modify(place) { $0.isQueued = false }
            return .done
        }
        change.effects.append(.activityQueued(id.index, scheduledEventID: token.scheduledEventID))
        return .done
    }

    /// The place of the activity.
    /// - Parameter mayWait: whether it counts when no attempt is under way.
    func activity(_ target: ActivityTarget, _ rules: Rules, mayWait: Bool = false) throws(ExecutionRejection) -> Int {
        let place = target.token.map(place(ofActivity:)) ?? activities.place(of: target.activityID, rules)
        guard let place, mayWait || activities[place].startedIndex > 0 else {
            throw .notFound("invalid activityID or activity already timed out or completed")
        }
        return place
    }

    // MARK: - Reports

    func heartbeat(
        _ heartbeat: ExecutionCommand.Heartbeat, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let place = try activity(heartbeat.target, change.rules)
        guard fits(heartbeat.details, activityAt: place, change) else {
            fail(activityAt: place, .ofServer("Heartbeat details exceed size limit."), &change)
            return .heartbeat(isCancelRequested: true)
        }
        activities.modify(place) { [now = change.now, rules = change.rules] in
            if $0.identity.isEmpty, rules.fillsAllFields { $0.identity = heartbeat.identity }
            $0.heartbeatDetails = heartbeat.details
            $0.heartbeatMilliseconds = now
        }
        if kind == .activity { standaloneActivity.countHeartbeat(at: change.now) }
        return .heartbeat(
            isCancelRequested: activities[place].cancelRequestedEventID > 0,
            isPaused: activities[place].pause != nil, isReset: activities[place].isReset)
    }

    func endActivity(
        _ end: ExecutionCommand.EndActivity, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        // A failure that is reported twice must not use up the next attempt.
        let place = try activity(end.target, change.rules, mayWait: end.outcome == .completed)
        guard end.content.count <= Validation.payloadByteCountMax else {
            let failure: Temporal.Failure =
                end.outcome == .failed && change.rules.recordsDetails
                ? .tooLarge(end.content, isRetryable: false)
                : .ofServer("\(end.outcome == .completed ? "Complete result" : "Failure") exceeds size limit.")
            fail(activityAt: place, failure, &change)
            return .done
        }
        let activity = activities[place]
        switch end.outcome {
        case .completed:
            close(
                activityAt: place,
                .activityTaskCompletedEventAttributes(
                    Temporal.ActivityTaskCompletedEventAttributes(
                        result: end.content, scheduledEventID: activity.scheduledEventID, identity: end.identity)),
                &change)
        case .canceled:
            guard activity.cancelRequestedEventID > 0 else {
                throw .invalid(
                    "unable to mark activity as canceled: nobody has asked activity '\(activity.attributes.activityID)' "
                        + "to cancel itself")
            }
            close(
                activityAt: place,
                .activityTaskCanceledEventAttributes(
                    Temporal.ActivityTaskCanceledEventAttributes(
                        details: end.content, latestCancelRequestedEventID: activity.cancelRequestedEventID,
                        scheduledEventID: activity.scheduledEventID, identity: end.identity)),
                &change)
        case .failed, .unrecognized:
            if !end.heartbeatDetails.isEmpty, fits(end.heartbeatDetails, activityAt: place, change) {
                activities.modify(place) { $0.heartbeatDetails = end.heartbeatDetails }
            }
            let retryState = retry(activityAt: place, after: end.content, change)
            guard retryState != .inProgress else { break }
            close(
                activityAt: place,
                .activityTaskFailedEventAttributes(
                    Temporal.ActivityTaskFailedEventAttributes(
                        failure: end.content, scheduledEventID: activity.scheduledEventID, identity: end.identity,
                        retryState: retryState)),
                &change)
        }
        return .done
    }

    /// The next attempt gets heartbeat details in one answer with the input.
    private func fits(_ details: [UInt8], activityAt place: Int, _ change: borrowing Change) -> Bool {
        let id = activities[place].scheduledEventID
        let left = Validation.answerByteCountMax - history.slice(from: id, through: id).count
        return details.count <= min(left, Validation.payloadByteCountMax)
            && hasRoom(for: details.count - activities[place].heartbeatDetails.count, change)
    }

    /// Without a retry, which would do the work again and end in the same way.
    private func fail(activityAt place: Int, _ failure: Temporal.Failure, _ change: inout Change) {
        let failed = Temporal.ActivityTaskFailedEventAttributes(
            failure: failure.encoded(), scheduledEventID: activities[place].scheduledEventID,
            identity: activities[place].identity, retryState: .nonRetryableFailure)
        close(activityAt: place, .activityTaskFailedEventAttributes(failed), &change)
    }

    /// The activity is over. Its start gets its place in the history now.
    private func close(
        activityAt place: Int, _ end: Temporal.HistoryEvent.Attributes, _ change: inout Change
    ) {
        if kind == .activity { return closeStandalone(end, change) }
        let activity = activities.remove(at: place)
        withdraw(activity)
        freeSlot(of: activity)
        let start = Temporal.ActivityTaskStartedEventAttributes(
            scheduledEventID: activity.scheduledEventID, identity: activity.identity, requestID: activity.requestID,
            attempt: activity.attempt, lastFailure: activity.lastFailure)
        // One that no worker had began nowhere.
        let wasStarted = activity.startedIndex > 0 || end.isReport
        let isDated = change.rules.datesActivityStarts && activity.startedIndex > 0
        record(
            wasStarted ? [.activityTaskStartedEventAttributes(start), end] : [end],
            firstTime: isDated ? Temporal.Timestamp(milliseconds: activity.startedMilliseconds) : nil, &change)
    }

    // MARK: - Retries

    /// Has the next attempt wait for its time. Says why there is none otherwise.
    private func retry(
        activityAt place: Int, after failure: [UInt8], _ change: borrowing Change
    ) -> Temporal.RetryState {
        var activity = activities[place]
        if activity.cancelRequestedEventID > 0 { return .cancelRequested }
        // A reset does not overrule the retry policy: an activity with one attempt still runs at most once.
        if activity.isReset { activity.attempt = 1 }
        var decision = activity.nextAttempt(after: failure, now: change.now, change.rules)
        // A pause interrupts the attempt. The operator who ends the pause asks for another one, if it may have two.
        // So does a reset, and without a workflow it is that next attempt which counts as the first one.
        let beginsAnew = activity.isReset && kind == .activity
        if activity.pause != nil || beginsAnew, activity.attributes.retryPolicy?.maximumAttempts != 1 {
            // Without a workflow, a pause only ends the wait, and a reset follows any failure.
            let continues =
                kind == .activity && change.rules.countsStandaloneAttempts
                ? beginsAnew || decision.retryState == .inProgress : decision != .never(.nonRetryableFailure)
            if continues { decision = .after(milliseconds: 0) }
        }
        guard case .after(let delay) = decision else { return decision.retryState }
        if !beginsAnew { activity.attempt += 1 }
        if activity.clearsHeartbeat { activity.heartbeatDetails = [] }
        activity.clearsHeartbeat = false
        activity.isReset = false
        freeSlot(of: activity)
        (activity.startedIndex, activity.slot) = (0, nil)
        activity.isQueued = false
        activity.attemptMilliseconds = change.now + delay
        activity.endedMilliseconds = change.now
        activity.lastFailure = change.rules.boundsState ? Temporal.Failure.kept(failure) : failure
        activities.modify(place) { $0 = activity }
        return .inProgress
    }

    // MARK: - Cancellation

    func requestCancelOfActivity(
        _ scheduledID: Int64, _ completedID: Int64, _ change: borrowing Change
    ) {
        let requestedID = append(
            .activityTaskCancelRequestedEventAttributes(
                Temporal.ActivityTaskCancelRequestedEventAttributes(
                    scheduledEventID: scheduledID, workflowTaskCompletedEventID: completedID)),
            change)
        guard let place = activities.place(ofEvent: scheduledID) else { return }
        activities.modify(place) { $0.cancelRequestedEventID = requestedID }
        // A worker that has it hears of it by its next heartbeat.
        guard activities[place].startedIndex == 0 else { return }
        withdraw(activities.remove(at: place))
        buffer(
            .activityTaskCanceledEventAttributes(
                Temporal.ActivityTaskCanceledEventAttributes(
                    details: Temporal.Payload.list(text: "ACTIVITY_ID_NOT_STARTED"),
                    latestCancelRequestedEventID: requestedID, scheduledEventID: scheduledID)),
            change)
    }

    // MARK: - Time

    /// Carries out what is due of the activity at `place`. False: nothing was.
    func advance(activityAt place: Int, _ change: inout Change) -> Bool {
        let activity = activities[place]
        guard let (due, timeout) = activity.nextDeadline, due <= change.now else { return false }
        guard let timeout else {
            activities.modify(place) { $0.isQueued = true }
            change.effects.append(.activityQueued(id.index, scheduledEventID: activity.scheduledEventID))
            return true
        }
        let isExact = change.rules.reportsTimeoutsExactly
        var failure = Temporal.Failure(
            message: "activity \(timeout.name) timeout", source: "Server",
            failureInfo: .timeoutFailureInfo(
                Temporal.TimeoutFailureInfo(timeoutType: timeout, lastHeartbeatDetails: activity.heartbeatDetails)))
        var retryState = Temporal.RetryState.timeout
        if timeout == .startToClose || timeout == .heartbeat {
            var kept = failure
            if isExact { kept.failureInfo = .timeoutFailureInfo(Temporal.TimeoutFailureInfo(timeoutType: timeout)) }
            retryState = retry(activityAt: place, after: kept.encoded(), change)
            if retryState == .inProgress { return true }
            // An attempt that begins at once has the same deadline as the whole activity, if only that was given.
            if retryState == .timeout || isExact && activity.closeDeadlineMilliseconds == due {
                failure.message =
                    retryState == .timeout
                    ? "Not enough time to schedule next retry before activity ScheduleToClose timeout, giving up retrying"
                    : "activity ScheduleToClose timeout"
                retryState = .timeout
                failure.failureInfo = .timeoutFailureInfo(
                    Temporal.TimeoutFailureInfo(
                        timeoutType: .scheduleToClose, lastHeartbeatDetails: activity.heartbeatDetails))
            }
        }
        // Both may be as large as a message is allowed to be.
        if activity.lastFailure.count + activity.heartbeatDetails.count <= Self.nestedByteCountMax {
            failure.cause = activity.lastFailure
        }
        close(
            activityAt: place,
            .activityTaskTimedOutEventAttributes(
                Temporal.ActivityTaskTimedOutEventAttributes(
                    failure: failure.encoded(), scheduledEventID: activity.scheduledEventID, retryState: retryState)),
            &change)
        return true
    }
}

extension PendingActivity {
    /// An attempt waits for a worker.
    public var isWaiting: Bool { isQueued && startedIndex == 0 && pause == nil && !isHeld }

    /// When the whole activity times out; 0: never.
    var closeDeadlineMilliseconds: Int64 {
        let timeout = attributes.scheduleToCloseTimeout.milliseconds
        return timeout == 0 ? 0 : scheduledMilliseconds + timeout
    }

    /// When something is due next: a timeout, or with nil the next attempt.
    var nextDeadline: (milliseconds: Int64, timeout: Temporal.TimeoutType?)? {
        var next: (milliseconds: Int64, timeout: Temporal.TimeoutType?)?
        func consider(_ from: Int64, _ span: Int64, _ timeout: Temporal.TimeoutType?) {
            guard span > 0 || timeout == nil else { return }
            let milliseconds = from + span
            if next.map({ milliseconds < $0.milliseconds }) ?? true { next = (milliseconds, timeout) }
        }
        // Of two that are due at the same time the first one counts.
        if startedIndex > 0 {
            consider(startedMilliseconds, attributes.startToCloseTimeout.milliseconds, .startToClose)
        } else if isHeld {
            return nil
        } else if isQueued {
            consider(attemptMilliseconds, attributes.scheduleToStartTimeout.milliseconds, .scheduleToStart)
        } else if pause == nil {
            consider(attemptMilliseconds, 0, nil)
        } else if pause?.keepsDeadline != true {
            return nil
        }
        consider(scheduledMilliseconds, attributes.scheduleToCloseTimeout.milliseconds, .scheduleToClose)
        if startedIndex > 0 {
            consider(heartbeatMilliseconds, attributes.heartbeatTimeout.milliseconds, .heartbeat)
        }
        return next
    }
}

extension Temporal.ScheduleActivityTaskCommandAttributes {
    /// Of what an open activity keeps of its command, as far as its size varies.
    var optionByteCount: Int {
        let names = activityID.utf8.count + (activityType?.name.utf8.count ?? 0) + (taskQueue?.name.utf8.count ?? 0)
        return names + (priority?.count ?? 0) + (retryPolicy?.typeByteCount ?? 0)
    }

    /// With schedule-to-close, the missing ones become it and larger ones are cut to it; else they are the run's timeout.
    mutating func fillTimeouts(runTimeout: Int64) {
        let close = shorter(scheduleToCloseTimeout.milliseconds, runTimeout)
        let start = shorter(startToCloseTimeout.milliseconds, close)
        let wait = shorter(scheduleToStartTimeout.milliseconds, close)
        let beat = heartbeatTimeout.milliseconds == 0 ? 0 : shorter(heartbeatTimeout.milliseconds, start)
        scheduleToCloseTimeout = Temporal.Duration(milliseconds: close)
        startToCloseTimeout = Temporal.Duration(milliseconds: start)
        scheduleToStartTimeout = Temporal.Duration(milliseconds: wait)
        heartbeatTimeout = Temporal.Duration(milliseconds: beat)
    }
}

extension Temporal.TimeoutType {
    var name: String {
        switch self {
        case .startToClose: "StartToClose"
        case .scheduleToStart: "ScheduleToStart"
        case .scheduleToClose: "ScheduleToClose"
        case .heartbeat: "Heartbeat"
        case .unspecified, .unrecognized: "Unspecified"
        }
    }
}

extension Temporal.HistoryEvent.Attributes {
    /// A worker or somebody in its place says how the activity ended.
    fileprivate var isReport: Bool {
        switch self {
        case .activityTaskCompletedEventAttributes, .activityTaskFailedEventAttributes: true
        default: false
        }
    }
}

extension Temporal.Payload {
    /// `temporal.api.common.v1.Payloads` with one text in JSON.
    static func list(text: String) -> [UInt8] {
        let payload = Temporal.Payload(
            metadata: ["encoding": Array("json/plain".utf8)], data: Array("\"\(text)\"".utf8))
        return Temporal.Payloads(payloads: [payload]).encoded()
    }
}
