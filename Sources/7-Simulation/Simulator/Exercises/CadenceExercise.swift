import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A schedule acts each second until its actions are used up. Updates then pause it and change its policy, behind an open run.
struct CadenceExercise {
    let client: Exercise

    /// This bounds the work after a jump of the clocks.
    private static let lifeSeconds: Int64 = 120

    func play() async throws {
        // A full quota holds the schedule back, as an outage does.
        let isHeld = client.ownsNamespace && client.isCalm && client.pick(true, false)
        let window: Int64 = isHeld ? client.pick(10, 12) : client.pick(10, 365 * 86_400)
        let count: Int64 = isHeld ? 5 : client.pick(1, 2, 4)
        var schedule = client.schedule(
            client.pick(.init(cronString: ["* * * * * * *"]), .init(interval: [.init(interval: .init(seconds: 1))])))
        schedule.policies = .init(overlapPolicy: .allowAll, catchupWindow: window > 12 ? nil : .init(seconds: window))
        schedule.state = .init(limitedActions: true, remainingActions: count)
        if isHeld { try await client.setLimits([.running: 1]) }
        // A late copy would hold it for good.
        if isHeld, client.doubtCount > 0 { return }
        let token = try await client.createSchedule(schedule)
        var info = try await client.describeSchedule().info ?? .init()
        if isHeld {
            try await client.sleep(milliseconds: 1_000 * UInt64(window + 7))
            try client.require(await client.list("ExecutionStatus = 'Running'").count <= 1, "it acts beyond the quota")
            try await client.setLimits([.running: 1_000])
        }
        let backfilled = try await backfill(
            before: info.createTime?.seconds ?? 0, count: isHeld ? 0 : client.pick(0, 2))
        try await client.wait(for: "the last action", calmSeconds: 10) {
            info = try await client.describeSchedule().info ?? .init()
            return info.futureActionTimes.isEmpty
        }
        try client.report(ScheduleModel.problem(withEachSecondOf: info, windowSeconds: window))
        try client.expect("the actions", info.actionCount, is: count + backfilled)
        try client.require(!isHeld || !client.isCalm || info.missedCatchupWindow > 0, "it catches up beyond its window")
        let ids = info.recentActions.map { client.scheduledID($0.scheduleTime?.seconds ?? 0) }.sorted()
        try client.expect("the runs", await client.list("TemporalScheduledById = '\(client.name)'"), is: ids)
        try await update(schedule, after: info)
        try await client.expectRefusal(
            of: Temporal.UpdateScheduleRequest(
                namespace: client.namespace, scheduleID: client.name, schedule: schedule, conflictToken: token,
                requestID: "outdated"),
            with: .failedPrecondition)
        try await client.deleteSchedule()
        try await client.discard(ids)
    }

    /// A second action for one of these times would terminate its first run, and start another one.
    private func backfill(before created: Int64, count: Int64) async throws -> Int64 {
        for seconds in created - 60..<created - 60 + count {
            let time = Temporal.Timestamp(seconds: seconds)
            try await client.patchSchedule(
                .init(backfillRequest: [.init(startTime: time, endTime: time, overlapPolicy: .terminateOther)]),
                requestID: "\(seconds)")
            try await client.wait(for: "the run of a backfill") {
                try await client.describeSchedule().info?.recentActions.contains { $0.scheduleTime == time } == true
            }
        }
        return count
    }

    /// Each time outside of the pauses is started, skipped, missed, dropped or waiting.
    private func update(_ first: Temporal.Schedule, after spent: Temporal.ScheduleInfo) async throws {
        func total(_ info: Temporal.ScheduleInfo) -> Int64 {
            [info.actionCount, info.overlapSkipped, info.missedCatchupWindow, info.bufferDropped, info.bufferSize]
                .reduce(0, +)
        }
        let end = (spent.recentActions.last?.actualTime?.seconds ?? 0) + Self.lifeSeconds
        var schedule = first
        schedule.spec?.jitter = client.pick(nil, .init(seconds: 1))
        schedule.spec?.endTime = .init(seconds: end)
        var timeCount = total(spent)
        var activeSince: Int64?
        for number in 0..<4 {
            let isPaused = number % 2 == 1
            schedule.state = .init(paused: isPaused)
            schedule.policies?.overlapPolicy = client.pick(.bufferAll, .bufferAll, .bufferOne, .skip)
            // Without times, none is left that waits for its jitter.
            if number == 3 { schedule.spec = .init() }
            try await client.send(
                Temporal.UpdateScheduleRequest(
                    namespace: client.namespace, scheduleID: client.name, schedule: schedule,
                    requestID: "update-\(number)"))
            let found = try await client.describeSchedule()
            try client.expect(
                "the policy", found.schedule?.policies?.overlapPolicy, is: schedule.policies?.overlapPolicy)
            let seconds = min(end, found.info?.updateTime?.seconds ?? 0)
            timeCount += seconds - (activeSince ?? seconds)
            activeSince = isPaused ? nil : seconds
            if number == 3 {
                return try client.expect("the times that it accounts for", found.info.map(total), is: timeCount)
            }
            try await client.sleep(milliseconds: client.random.draw(100...1_500))
        }
    }
}
