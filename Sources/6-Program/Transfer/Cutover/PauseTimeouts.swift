import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The timeouts that may fire while the workflows pause, on either side. Other runs will be running by then, so it goes by types.
///
/// They cannot be carried over: the source's clock runs until the fence, and a timeout there is part of the history.
struct PauseTimeouts {
    /// The time that an operator needs besides the expected pause.
    static let marginSeconds = 60

    /// The shortest time that is left of each timeout.
    private var shortest: [String: (milliseconds: Int64, example: String)] = [:]
    /// The longest time that an attempt may take. All workflows pause while the import waits for it.
    private(set) var attemptMilliseconds: Int64 = 0

    mutating func add(_ run: SourceRun, at now: Int64, _ options: CutoverOptions) {
        let example = ", as in \(run.name.text)"
        func addWait(of type: String, _ milliseconds: Int64) {
            add("the schedule-to-start timeout of activity type '\(type)'", milliseconds, example)
        }
        for (type, milliseconds) in run.scheduleToStartMilliseconds { addWait(of: type, milliseconds) }
        guard run.isRunning else { return }
        for deadline in run.description.deadlines { add(deadline.name, deadline.milliseconds - now, example) }
        // Old servers do not describe this one.
        add(
            run.description.timeoutName, run.start.workflowExecutionExpirationTime.clampedMilliseconds - now, example)
        for activity in run.description.pendingActivities {
            let (type, chosen) = (activity.activityType.name, activity.activityOptions ?? .init())
            if activity.state == .scheduled, case let timeout = chosen.scheduleToStartTimeout.milliseconds, timeout > 0
            {
                addWait(of: type, timeout - max(0, now - activity.scheduledTime.clampedMilliseconds))
            }
            if options.asynchronousTypes.contains(type) {
                add("the heartbeat timeout of activity type '\(type)'", chosen.heartbeatTimeout.milliseconds, example)
                if let end = activity.attemptDeadline { add(end.name, end.milliseconds - now, example) }
            } else if !options.isForced, activity.attemptDeadline != nil {
                attemptMilliseconds = max(attemptMilliseconds, chosen.startToCloseTimeout.milliseconds)
            }
        }
    }

    mutating func add(_ schedule: SourceSchedule, at now: Int64) {
        guard !schedule.state.paused, let next = schedule.info.futureActionTimes.first,
            let window = schedule.catchUpSeconds
        else { return }
        let left = max(0, next.clampedMicroseconds / 1_000 - now) + window * 1_000
        add("the catch-up window of schedule '\(schedule.id)'", left, "")
    }

    private mutating func add(_ name: String, _ milliseconds: Int64, _ example: String) {
        guard milliseconds > 0, milliseconds < shortest[name]?.milliseconds ?? .max else { return }
        shortest[name] = (milliseconds, example)
        if shortest.count > ImportReport.problemCountMax,
            let longest = shortest.max(by: { $0.value.milliseconds < $1.value.milliseconds })
        {
            shortest[longest.key] = nil
        }
    }

    func risks(pauseSeconds: Int) -> [String] {
        let seconds = pauseSeconds + Self.marginSeconds
        return shortest.filter { $0.value.milliseconds / 1_000 < seconds }.map {
            "\($0.key) may end after \($0.value.milliseconds / 1_000) s\($0.value.example), and the pause may last \(seconds) s"
        }.ordered()
    }
}

/// The end of a timeout that the release does not begin again.
struct FixedDeadline {
    let name: String
    let milliseconds: Int64
}

extension Temporal.DescribeWorkflowExecutionResponse {
    fileprivate var timeoutName: String { "the timeout of workflow type '\(info.type.name)'" }

    /// The deadlines of the workflow and of its activities, without those of single attempts.
    var deadlines: [FixedDeadline] {
        var all = [workflowExtendedInfo?.executionExpirationTime, workflowExtendedInfo?.runExpirationTime].map {
            FixedDeadline(name: timeoutName, milliseconds: $0.clampedMilliseconds)
        }
        all += pendingActivities.map {
            FixedDeadline(
                name: "the schedule-to-close timeout of activity type '\($0.activityType.name)'",
                milliseconds: $0.expirationTime.clampedMilliseconds)
        }
        return all.filter { $0.milliseconds > 0 }
    }
}

extension Temporal.PendingActivityInfo {
    var isStarted: Bool { [.started, .cancelRequested, .pauseRequested].contains(state) }

    var attemptDeadline: FixedDeadline? {
        let (began, timeout) = (
            lastStartedTime.clampedMilliseconds, (activityOptions?.startToCloseTimeout).milliseconds
        )
        guard isStarted, began > 0, timeout > 0 else { return nil }
        return FixedDeadline(
            name: "the start-to-close timeout of activity type '\(activityType.name)'", milliseconds: began + timeout)
    }
}

extension Temporal.Timestamp? {
    fileprivate var clampedMilliseconds: Int64 { (self?.clampedMicroseconds ?? 0) / 1_000 }
}
