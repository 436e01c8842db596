import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// What only the description of a run tells. Older servers leave many fields out, and a file may have no description.
struct ForeignDescription {
    /// The attempt of an imported run or activity.
    static let attemptCountMax: Int32 = 100_000_000

    let response: Temporal.DescribeWorkflowExecutionResponse
    let info: Temporal.WorkflowExecutionInfo

    init(_ run: TransferredRun) throws(ImportRefusal) {
        do { response = try .init(decoding: run.description) } catch { throw .damage("\(error)") }
        info = response.workflowExecutionInfo ?? .init()
        if let named = info.execution, named.workflowID != run.workflowID || named.runID != run.runID {
            throw .damage("the description is of another run")
        }
    }

    var startRequestID: String {
        let infos = response.workflowExtendedInfo?.requestIDInfos ?? [:]
        return infos.compactMap { $0.value.eventType == .workflowExecutionStarted ? $0.key : nil }.min() ?? ""
    }

    /// The reset points of the earlier runs of the chain.
    func resetPoints(before runID: String) -> [Temporal.ResetPointInfo] {
        (info.autoResetPoints?.points ?? []).suffix(ResetPart.resetPointCountMax).filter {
            $0.runID != runID && $0.runID.isValidName && $0.buildID.isValidName
                && $0.createTime.validMilliseconds != nil && (1...1 << 32).contains($0.firstWorkflowTaskCompletedID)
        }
    }

    /// The events of Temporal 1.27 have versions in fields that are deprecated.
    func restoreVersion(of run: Execution) {
        guard !info.versioningInfo.isEmpty,
            let described = try? Temporal.WorkflowExecutionVersioningInfo(decoding: info.versioningInfo),
            described.behavior != .unspecified, described.version.utf8.contains(UInt8(ascii: "."))
        else { return }
        var versioning = run.version.current ?? RunVersioning()
        guard versioning.version.isEmpty else { return }
        versioning.didComplete(on: WorkerVersion(described.version), as: described.behavior)
        run.version.begin(with: versioning)
    }

    /// - Parameter isFinal: the run has not changed between the reads of its history and of its description.
    func restoreActivities(of run: Execution, resetMilliseconds: Int64, isFinal: Bool) throws(ImportRefusal) {
        guard !run.activities.isEmpty else { return }
        var described: [UTF8Key: Temporal.PendingActivityInfo] = [:]
        for activity in response.pendingActivities { described[UTF8Key(activity.activityID)] = activity }
        for index in 0..<run.activities.open.count {
            var activity = run.activities[index]
            activity.scheduledMilliseconds = max(activity.scheduledMilliseconds, resetMilliseconds)
            activity.attemptMilliseconds = activity.scheduledMilliseconds
            (activity.isQueued, activity.isHeld) = (true, run.isPaused)
            if let info = described[UTF8Key(activity.id)] {
                try activity.take(info)
                if let pause = activity.pause, pause.identity == ActivityPause.exhaustionIdentity, !activity.isStarted {
                    // No later pause gets this id, because those have the index of their entry. An export has the real one.
                    activity.pause = ActivityPause(exhaustedAt: pause.milliseconds, id: 1)
                }
            } else if isFinal {
                // A guess could hand out an attempt that a worker has already.
                throw .damage("the description lacks this open activity", at: activity.eventID)
            }
            let queue = activity.attributes.taskQueue.name
            activity.attributes.taskQueue = .init(name: queue.isEmpty ? run.request.taskQueue.name : queue)
            activity.attributes.retryPolicy = activity.attributes.retryPolicy?.filled
            let waits = activity.attributes.retryPolicy?.waitsOnTimeout == true
            activity.waitsOnTimeout = waits && activity.isStarted
            activity.attributes.fillTimeouts(runTimeout: 0, waitsOnTimeout: waits)
            activity.optionByteCount = Int64(activity.attributes.optionByteCount)
            run.activities.modify(index) { $0 = activity }
        }
    }
}

extension PendingActivity {
    fileprivate mutating func take(_ info: Temporal.PendingActivityInfo) throws(ImportRefusal) {
        guard info.attempt <= ForeignDescription.attemptCountMax else {
            throw .obstacle(
                "the activity has had more than \(ForeignDescription.attemptCountMax) attempts", at: eventID)
        }
        let next = info.nextAttemptScheduleTime.validMilliseconds
        attempt = max(1, info.attempt)
        attemptMilliseconds = next ?? info.scheduledTime.validMilliseconds ?? scheduledMilliseconds
        endedMilliseconds = info.lastAttemptCompleteTime.validMilliseconds ?? 0
        heartbeatDetails = info.heartbeatDetails
        heartbeatMilliseconds = info.lastHeartbeatTime.validMilliseconds ?? 0
        lastFailure = Temporal.Failure.kept(info.lastFailure)
        identity = info.lastWorkerIdentity.shortened(to: Validation.nameByteCountMax)
        version = WorkerVersion(info.lastDeploymentVersion).text
        if let options = info.activityOptions { take(options) }
        // Our description adds the attempts before the last pause to those of the policy.
        if let count = attributes.retryPolicy?.maximumAttempts, count > 0, info.maximumAttempts > count {
            formerAttemptCount = min(info.maximumAttempts - count, attempt - 1)
        }
        if info.paused || info.state == .paused || info.state == .pauseRequested {
            pause = ActivityPause(milliseconds: (info.pauseInfo?.pauseTime).validMilliseconds ?? attemptMilliseconds)
            if case .manual(let manual)? = info.pauseInfo?.pausedBy {
                pause?.identity = manual.identity
                pause?.reason = manual.reason
            }
        }
        let started = info.lastStartedTime.validMilliseconds
        if info.state == .scheduled || info.state == .paused || info.state == .cancelRequested && started == nil {
            // Older servers do not tell whether the backoff is over. If it is, the deadline queues the attempt at once.
            isQueued = pause == nil && attempt == 1 && next == nil
            return
        }
        // An unknown state counts as started, so that no attempt runs twice. The checks of real tokens are odd.
        (startedIndex, tokenCheck) = (1, 2)
        startedMilliseconds = started ?? attemptMilliseconds
        heartbeatMilliseconds = max(heartbeatMilliseconds, startedMilliseconds)
    }

    /// Operators can change the options without an event.
    private mutating func take(_ options: Temporal.ActivityOptions) {
        var new = attributes
        if !options.taskQueue.name.isEmpty { new.taskQueue = options.taskQueue }
        new.scheduleToCloseTimeout = options.scheduleToCloseTimeout
        new.scheduleToStartTimeout = options.scheduleToStartTimeout
        new.startToCloseTimeout = options.startToCloseTimeout
        new.heartbeatTimeout = options.heartbeatTimeout
        new.priority = options.priority ?? new.priority
        if let original = new.retryPolicy, var policy = options.retryPolicy {
            // Temporal's server does not describe these.
            if policy.nonRetryableErrorTypes.isEmpty { policy.nonRetryableErrorTypes = original.nonRetryableErrorTypes }
            new.retryPolicy = policy
        }
        attributes = new
    }
}
