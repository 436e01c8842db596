import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// What the runs of a schedule do to it, and to the actions that follow them.
struct ScheduleRunDrill: OperatorDrill {
    let client: Exercise
    private let newYear = Int64(CalendarModel.newYear)

    private struct Ending {
        let story: String
        let status: Temporal.WorkflowExecutionStatus
        var pausesOnFailure = true
        /// What the run gets from earlier ones.
        var result = "", failure = ""
    }

    func playOutcomes() async throws {
        let endings = [
            Ending(story: "return one", status: .completed),
            Ending(story: "raise a", status: .failed, pausesOnFailure: false, result: "one"),
            Ending(story: "raise b", status: .failed, result: "one", failure: "a"),
            Ending(story: "continue, return two", status: .completed, result: "one", failure: "b"),
            Ending(story: "", status: .terminated, result: "two"), Ending(story: "", status: .timedOut, result: "two"),
        ]
        var schedule = client.schedule(.init())
        try await client.createSchedule(schedule)
        for (count, ending) in zip(1..., endings) {
            schedule.policies = .init(pauseOnFailure: ending.pausesOnFailure, keepOriginalWorkflowID: true)
            schedule.action?.startWorkflow?.workflowRunTimeout = ending.status == .timedOut ? .init(seconds: 1) : nil
            try await update(schedule)
            try await client.patchSchedule(.init(triggerImmediately: .init()), requestID: "")
            let start = try startEvent(in: await client.events(of: client.name))
            try client.expect(
                "the last result in run \(count)", Temporal.text(of: start.lastCompletionResult), is: ending.result)
            try client.expect(
                "the last failure in run \(count)", start.continuedFailure,
                is: ending.failure.isEmpty ? [] : failure(of: ending.failure))
            try await tell(client.name, ending.status == .terminated ? "terminate" : ending.story)
            var found = Temporal.DescribeScheduleResponse()
            try await client.wait(for: "the recent actions", toBe: endings.prefix(count).map(\.status)) {
                found = try await client.describeSchedule()
                return found.info?.recentActions.map(\.startWorkflowStatus) ?? []
            }
            let pauses = ending.pausesOnFailure && (ending.status == .failed || ending.status == .timedOut)
            try client.expect("the pause after run \(count)", found.schedule?.state?.paused, is: pauses)
            try client.expect("the running workflows", found.info?.runningWorkflows, is: [])
            try await expectTrouble(pauses)
        }
        try await client.patchSchedule(.init(pause: "acknowledged"), requestID: "")
        try await expectTrouble(false)
    }

    /// Actions without a policy of their own follow that of the schedule, also while they wait.
    func playBuffers() async throws {
        var schedule = client.schedule(.init(cronString: ["@every 1s"], startTime: .init(seconds: newYear)))
        schedule.policies = .init(overlapPolicy: .bufferAll)
        try await client.createSchedule(schedule)
        try await client.patchSchedule(
            .init(backfillRequest: [backfill(0, 3), backfill(4, 4, .bufferAll)]), requestID: "")
        try await expectActions([0], running: 0, waiting: 4, skipped: 0)
        schedule.policies = .init(overlapPolicy: .bufferOne)
        try await update(schedule)
        try await expectActions([0], running: 0, waiting: 2, skipped: 2)
        try await tell(client.name, "return, return")
        try await expectActions([0, 1, 4], running: 4, waiting: 0, skipped: 2)
        try await trigger(5, .skip)
        try await trigger(6, .cancelOther)
        try await expectActions([0, 1, 4], running: 4, waiting: 1, skipped: 3)
        try await trigger(7, .terminateOther)
        try await expectActions([0, 1, 4, 7], running: 7, waiting: 0, skipped: 4)
        let ends = try await client.events(of: client.scheduledID(newYear + 4)).suffix(2).map(\.eventType)
        try client.expect(
            "the last events", ends, is: [.workflowExecutionCancelRequested, .workflowExecutionTerminated])
        try await client.patchSchedule(.init(backfillRequest: [backfill(8, 13, .allowAll)]), requestID: "")
        let started: [Int64] = [0, 1, 4, 7, 8, 9, 10, 11, 12, 13]
        try await expectActions(started, running: 7, waiting: 0, skipped: 4)
        // A trigger starts a run even if its second has one. The end of such a run does not concern the running one.
        try await trigger(13, .allowAll)
        try await client.terminate(client.scheduledID(newYear + 13))
        try await expectActions(started + [13], running: 7, waiting: 0, skipped: 4)
        let listed = try await client.send(Temporal.ListSchedulesRequest(namespace: namespace)).schedules.first?.info
        try client.expect("the listed actions", seconds(of: listed?.recentActions ?? []), is: [10, 11, 12, 13, 13])

        // New times begin at the update, and only they use up actions.
        schedule.spec?.startTime = nil
        schedule.policies = .init(overlapPolicy: .allowAll)
        schedule.state = .init(limitedActions: true, remainingActions: 2)
        try await update(schedule)
        try await client.sleep(milliseconds: 4_000)
        let spent = try await client.describeSchedule()
        let since = try present("the time of the update", spent.info?.updateTime).seconds - newYear
        try await expectActions(started + [13, since + 1, since + 2], running: 7, waiting: 0, skipped: 4)
        try client.expect("the state", spent.schedule?.state, is: .init(limitedActions: true))
    }

    private func update(_ schedule: Temporal.Schedule) async throws {
        try await client.send(
            Temporal.UpdateScheduleRequest(namespace: namespace, scheduleID: client.name, schedule: schedule))
    }

    private func trigger(_ second: Int64, _ policy: Temporal.ScheduleOverlapPolicy) async throws {
        try await client.patchSchedule(
            .init(triggerImmediately: .init(overlapPolicy: policy, scheduledTime: .init(seconds: newYear + second))),
            requestID: "")
    }

    private func backfill(_ first: Int64, _ last: Int64, _ policy: Temporal.ScheduleOverlapPolicy = .unspecified)
        -> Temporal.BackfillRequest
    {
        .init(
            startTime: .init(seconds: newYear + first), endTime: .init(seconds: newYear + last), overlapPolicy: policy)
    }

    private func seconds(of actions: [Temporal.ScheduleActionResult]) -> [Int64] {
        actions.compactMap(\.scheduleTime?.seconds).map { $0 - newYear }
    }

    private func expectActions(_ started: [Int64], running: Int64, waiting: Int64, skipped: Int64) async throws {
        var info = Temporal.ScheduleInfo()
        try await client.wait(
            for: "the started, waiting, skipped, dropped and missed actions",
            toBe: [Int64(started.count), waiting, skipped, 0, 0]
        ) {
            info = try present("the info", await client.describeSchedule().info)
            return [
                info.actionCount, info.bufferSize, info.overlapSkipped, info.bufferDropped, info.missedCatchupWindow,
            ]
        }
        try client.expect("the recent actions", seconds(of: info.recentActions), is: Array(started.suffix(10)))
        try client.expect(
            "the running workflow", info.runningWorkflows.map(\.workflowID), is: [client.scheduledID(newYear + running)]
        )
    }

    private func expectTrouble(_ isStopped: Bool) async throws {
        try await overview(with: "the stopped schedules", isStopped ? ["\(client.name) run_failed"] : []) {
            $0.problems.filter { $0.reason == .scheduleStopped }.map { "\($0.scheduleID) \($0.cause)" }
        }
    }
}
