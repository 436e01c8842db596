import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A schedule acts each second for a while, and backfills earlier seconds. Each of these times has exactly one run.
///
/// A second action for a time would be skipped, or would terminate the first run of a backfill and start another one. Both show.
///
/// Then updates pause it and change its policy, behind a run that stays open. It has to account for each time outside of the pauses.
final class ScheduleScenario: Scenario {
    private typealias Path = ScenarioClient.Path

    let client: ScenarioClient
    private var expectedIDs: [String] = []
    private var schedule = Temporal.Schedule()

    private static let scheduledCount: Int64 = 4
    private static let backfilledCount: Int64 = 3

    init(_ client: ScenarioClient) { self.client = client }

    func begin() {
        client.expect("liveness", "the creation of its schedule")
        let action = Temporal.NewWorkflowExecutionInfo(
            workflowID: client.name, workflowType: .init(name: "scenario"), taskQueue: .init(name: client.name))
        schedule = Temporal.Schedule(
            spec: .init(cronString: ["* * * * * * *"]), action: .init(startWorkflow: action),
            policies: .init(overlapPolicy: .allowAll),
            state: .init(limitedActions: true, remainingActions: Self.scheduledCount))
        let request = Temporal.CreateScheduleRequest(scheduleID: client.name, schedule: schedule, requestID: "create")
        client.call(Path.createSchedule, request, Temporal.CreateScheduleResponse.self) { [unowned self] _ in
            describe { [unowned self] info in backfill(createdAt: info.createTime?.seconds ?? 0) }
        }
    }

    private func backfill(createdAt seconds: Int64) {
        let backfilled = (1...Self.backfilledCount).map { seconds - 60 + $0 }
        expectedIDs = (backfilled + (1...Self.scheduledCount).map { seconds + $0 }).map {
            client.name + "-" + CivilDate.text(seconds: $0)
        }
        client.expect("a schedule acts on time", "\(expectedIDs.count) actions", calmSeconds: 10)
        // One call for each time, so that none is skipped.
        func patch(_ place: Int) {
            guard place < backfilled.count else { return compareRuns() }
            let time = Temporal.Timestamp(seconds: backfilled[place])
            let request = Temporal.PatchScheduleRequest(
                scheduleID: client.name,
                patch: .init(backfillRequest: [.init(startTime: time, endTime: time, overlapPolicy: .terminateOther)]),
                requestID: "backfill-\(place)")
            client.call(Path.patchSchedule, request, Temporal.PatchScheduleResponse.self) { [unowned self] _ in
                awaitRun(expectedIDs[place]) { patch(place + 1) }
            }
        }
        patch(0)
    }

    private func describe(_ completion: @escaping (Temporal.ScheduleInfo) -> Void) {
        let request = Temporal.DescribeScheduleRequest(scheduleID: client.name)
        client.call(Path.describeSchedule, request, Temporal.DescribeScheduleResponse.self) { result in
            if case .success(let response) = result { completion(response.info ?? .init()) }
        }
    }

    private func awaitRun(_ id: String, _ completion: @escaping () -> Void) {
        describe { [unowned self] info in
            if info.recentActions.contains(where: { $0.startWorkflowResult?.workflowID == id }) { return completion() }
            client.after(200) { [unowned self] in awaitRun(id, completion) }
        }
    }

    private func compareRuns() {
        describe { [unowned self] info in
            guard info.futureActionTimes.isEmpty else { return client.after(300) { [unowned self] in compareRuns() } }
            client.expect("liveness", "the list of its runs")
            let request = Temporal.ListWorkflowExecutionsRequest(query: "TemporalScheduledById = '\(client.name)'")
            client.call(Path.listWorkflowExecutions, request, Temporal.ListWorkflowExecutionsResponse.self) {
                [unowned self] result in
                let ids = ((try? result.get())?.executions ?? []).compactMap { $0.execution?.workflowID }.ordered()
                if ids != expectedIDs || info.overlapSkipped > 0 {
                    client.fail(
                        "every nominal time has exactly one run",
                        "\(ids) instead of \(expectedIDs); \(info.overlapSkipped) were skipped")
                }
                update(leftCount: 4, timeCount: Int64(expectedIDs.count), activeSince: nil)
            }
        }
    }

    /// - Parameter activeSince: the second of the last update, unless that has paused the schedule.
    private func update(leftCount: Int, timeCount: Int64, activeSince: Int64?) {
        client.expect("liveness", "an update of its schedule")
        let isPaused = leftCount % 2 == 1
        schedule.state = .init(paused: isPaused)
        schedule.policies?.overlapPolicy = client.random.chance(perMille: 700) ? .bufferAll : .skip
        // Without times, none is left that waits for its jitter.
        if leftCount == 1 { schedule.spec = .init() } else { schedule.spec?.jitter = .init(seconds: 1) }
        let request = Temporal.UpdateScheduleRequest(
            scheduleID: client.name, schedule: schedule, requestID: "update-\(leftCount)")
        client.call(Path.updateSchedule, request, Temporal.UpdateScheduleResponse.self) { [unowned self] _ in
            describe { [unowned self] info in
                let seconds = info.updateTime?.seconds ?? 0
                let count = timeCount + seconds - (activeSince ?? seconds)
                guard leftCount > 1 else { return compareCounts(info, with: count) }
                client.after(client.random.draw(100...1_500)) { [unowned self] in
                    update(leftCount: leftCount - 1, timeCount: count, activeSince: isPaused ? nil : seconds)
                }
            }
        }
    }

    private func compareCounts(_ info: Temporal.ScheduleInfo, with timeCount: Int64) {
        let counts = [
            info.actionCount, info.overlapSkipped, info.missedCatchupWindow, info.bufferDropped, info.bufferSize,
        ]
        if counts.reduce(0, +) != timeCount {
            client.fail("each time is started, skipped, missed, dropped or waiting", "\(counts) for \(timeCount) times")
        }
        end(expectedIDs[...])
    }

    private func end(_ ids: ArraySlice<String>) {
        client.expect("liveness", "the end of its runs and its schedule")
        if let id = ids.first { return client.terminate(id) { [unowned self] in end(ids.dropFirst()) } }
        client.call(
            Path.deleteSchedule, Temporal.DeleteScheduleRequest(scheduleID: client.name),
            Temporal.DeleteScheduleResponse.self, expects: { $0.code == .notFound }
        ) { [unowned self] _ in client.finish() }
    }
}
