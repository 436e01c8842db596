import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// What descriptions and lists say of an activity without a workflow.
extension StandaloneActivityRun {
    /// It has only its last attempt once it has ended.
    private var activity: PendingActivity? { run.activities.element(ofEvent: 1) ?? run.state.abandonedActivities.first }

    var activityStatus: Temporal.ActivityExecutionStatus {
        switch run.state.status {
        case .completed: .completed
        case .failed: .failed
        case .canceled: .canceled
        case .terminated: .terminated
        case .timedOut: .timedOut
        default: activity?.runState == .paused ? .paused : .running
        }
    }

    /// Needs no event.
    var activityListInfo: Temporal.ActivityExecutionListInfo {
        .init(
            activityID: run.request.workflowID, runID: run.state.runID,
            activityType: .init(name: run.request.workflowType.name), scheduleTime: .at(run.state.startedMilliseconds),
            closeTime: .at(run.state.closedMilliseconds), status: activityStatus,
            searchAttributes: run.request.searchAttributes ?? .init(), taskQueue: run.request.taskQueue.name,
            stateTransitionCount: run.isRunning ? 0 : run.state.transitionCount,
            executionDuration: run.isRunning
                ? nil : .init(milliseconds: max(0, run.state.closedMilliseconds - run.state.executionMilliseconds)),
            executionTime: .at(run.state.executionMilliseconds))
    }

    func activityDescription(_ asked: Temporal.DescribeActivityExecutionRequest)
        -> Temporal.DescribeActivityExecutionResponse
    {
        var response = Temporal.DescribeActivityExecutionResponse(runID: run.state.runID)
        guard let activity, let first = run.history.event(1),
            case .activityTaskScheduledEventAttributes(let scheduled) = first.attributes
        else { return response }
        var info = activityInfo(activity)
        (info.header, info.userMetadata) = (scheduled.header, first.userMetadata)
        info.links = first.links + run.standaloneActivity.attachedLinks.filter { !first.links.contains($0) }
        let outcome = asked.includeOutcome || asked.includeLastFailure ? outcome : nil
        if asked.includeHeartbeatDetails { info.heartbeatDetails = activity.heartbeatDetails }
        if asked.includeLastFailure {
            info.lastFailure = activity.lastFailure
            let hasAttemptFailed = run.state.status == .failed || run.state.status == .timedOut && activity.isStarted
            if hasAttemptFailed, case .failure(let failure) = outcome?.value { info.lastFailure = failure }
        }
        response.info = info
        response.callbacks = run.callbacks.all.map { callback in
            let info = callback.info
            return .init(
                trigger: .init(variant: .activityClosed(.init())),
                info: .init(
                    callback: info.callback, registrationTime: info.registrationTime, state: info.state,
                    attempt: info.attempt,
                    lastAttemptCompleteTime: info.lastAttemptCompleteTime, lastAttemptFailure: info.lastAttemptFailure,
                    nextAttemptScheduleTime: info.nextAttemptScheduleTime, requestID: info.requestID))
        }
        if asked.includeInput { response.input = scheduled.input }
        if asked.includeOutcome { response.outcome = outcome }
        return response
    }

    /// Without payloads.
    private func activityInfo(_ activity: PendingActivity) -> Temporal.ActivityExecutionInfo {
        let (listed, options, own) = (activityListInfo, activity.attributes, run.standaloneActivity)
        let isBetweenAttempts = run.isRunning && activity.runState == .scheduled
        let closeTimeout = options.scheduleToCloseTimeout.milliseconds
        let expiry = closeTimeout == 0 ? 0 : activity.scheduledMilliseconds + closeTimeout
        let retryInterval = Temporal.Duration(
            milliseconds: max(0, activity.attemptMilliseconds - activity.endedMilliseconds))
        let startDelay = run.state.executionMilliseconds - run.state.startedMilliseconds
        return Temporal.ActivityExecutionInfo(
            activityID: listed.activityID, runID: listed.runID, activityType: listed.activityType,
            status: listed.status,
            runState: run.isRunning ? activity.runState : .unspecified, taskQueue: listed.taskQueue,
            scheduleToCloseTimeout: options.scheduleToCloseTimeout,
            scheduleToStartTimeout: options.scheduleToStartTimeout,
            startToCloseTimeout: options.startToCloseTimeout, heartbeatTimeout: options.heartbeatTimeout,
            retryPolicy: options.retryPolicy, lastHeartbeatTime: .at(own.heartbeatMilliseconds),
            lastStartedTime: .at(activity.startedMilliseconds), attempt: activity.attempt,
            executionDuration: listed.executionDuration, scheduleTime: listed.scheduleTime,
            expirationTime: .at(expiry),
            closeTime: listed.closeTime, lastWorkerIdentity: activity.identity,
            currentRetryInterval: isBetweenAttempts && activity.attempt > 1 ? retryInterval : nil,
            lastAttemptCompleteTime: .at(activity.endedMilliseconds),
            nextAttemptScheduleTime: isBetweenAttempts && !activity.isQueued ? .at(activity.attemptMilliseconds) : nil,
            priority: options.priority ?? [], stateTransitionCount: run.state.transitionCount,
            searchAttributes: listed.searchAttributes, canceledReason: own.cancellation?.reason ?? "",
            totalHeartbeatCount: own.heartbeatCount,
            startDelay: .init(limit: startDelay),
            executionTime: listed.executionTime, propagatedNexusSerializationContext: own.nexusContext,
            lastDeploymentVersion: WorkerVersion(activity.version).message?.encoded() ?? [])
    }
}

extension PendingActivity {
    var runState: Temporal.PendingActivityState {
        if cancelRequestedEventID > 0 { return .cancelRequested }
        if startedIndex > 0 { return pause == nil ? .started : .pauseRequested }
        return pause == nil ? .scheduled : .paused
    }

    var info: Temporal.PendingActivityInfo {
        let isStarted = startedIndex > 0
        var options = options
        options.taskQueue?.normalName = attributes.taskQueue.name
        let close = attributes.scheduleToCloseTimeout.milliseconds
        return .init(
            activityID: attributes.activityID, activityType: attributes.activityType,
            state: runState,
            heartbeatDetails: heartbeatDetails,
            lastHeartbeatTime: heartbeatDetails.isEmpty && heartbeatMilliseconds == startedMilliseconds
                ? nil : .at(heartbeatMilliseconds),
            lastStartedTime: isStarted ? .at(startedMilliseconds) : nil, attempt: attempt,
            maximumAttempts: lastAttempt,
            scheduledTime: .at(attemptMilliseconds),
            expirationTime: close == 0 ? nil : .at(scheduledMilliseconds + close), lastFailure: lastFailure,
            lastWorkerIdentity: identity,
            currentRetryInterval: attempt > 1 && !isStarted && pause == nil && endedMilliseconds > 0
                ? .init(milliseconds: max(0, attemptMilliseconds - endedMilliseconds)) : nil,
            lastAttemptCompleteTime: .at(endedMilliseconds),
            nextAttemptScheduleTime: isQueued || pause != nil ? nil : .at(attemptMilliseconds), paused: pause != nil,
            priority: attributes.priority,
            pauseInfo: pause.map {
                Temporal.PendingActivityInfo.PauseInfo(
                    pauseTime: .at($0.milliseconds),
                    pausedBy: .manual(.init(identity: $0.identity, reason: $0.reason)))
            }, activityOptions: options, lastWorkerDeploymentVersion: version,
            lastDeploymentVersion: WorkerVersion(version).message)
    }
}
