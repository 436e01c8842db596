import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralTemporalMessages

/// The timeouts that may fire while the workflows pause, on either side. Other runs will be running by then, so it goes by types.
struct PauseTimeouts {
    /// The time that an operator needs besides the expected pause.
    private static let marginSeconds = 60

    /// The shortest time that is left of each timeout.
    private var shortest: [String: (milliseconds: Int64, example: String)] = [:]

    mutating func add(_ run: SourceRun, at now: Int64) {
        func left(until time: Temporal.Timestamp?) -> Int64 { (time?.clampedMicroseconds ?? 0) / 1_000 - now }
        let example = ", as in \(run.name.text)"
        for (type, milliseconds) in run.scheduleToStartMilliseconds {
            add("the schedule-to-start timeout of activity type '\(type)'", milliseconds, example)
        }
        for activity in run.description.pendingActivities {
            add(
                "the schedule-to-close timeout of activity type '\(activity.activityType.name)'",
                left(until: activity.expirationTime), example)
        }
        for activity in run.startedActivities {
            add(
                "the heartbeat timeout of activity type '\(activity.activityType.name)'",
                (activity.activityOptions?.heartbeatTimeout).milliseconds, example)
        }
        for end in [run.start.workflowExecutionExpirationTime, run.description.workflowExtendedInfo?.runExpirationTime]
        {
            add("the timeout of workflow type '\(run.start.workflowType.name)'", left(until: end), example)
        }
    }

    mutating func add(_ schedule: SourceSchedule) {
        guard !schedule.state.paused else { return }
        add(
            "the catch-up window of schedule '\(schedule.id)'",
            (schedule.description.schedule?.policies?.catchupWindow).milliseconds, "")
    }

    private mutating func add(_ name: String, _ milliseconds: Int64, _ example: String) {
        guard milliseconds > 0, milliseconds < shortest[name]?.milliseconds ?? 86_400_000,
            shortest.count < ImportReport.problemCountMax
        else { return }
        shortest[name] = (milliseconds, example)
    }

    func warnings(pauseSeconds: Int) -> [String] {
        shortest.filter { $0.value.milliseconds / 1_000 < pauseSeconds + Self.marginSeconds }.map {
            "\($0.key) may end in the pause, after \($0.value.milliseconds / 1_000) s\($0.value.example)"
        }.ordered()
    }
}
