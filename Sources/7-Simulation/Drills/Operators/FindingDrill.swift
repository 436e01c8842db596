import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Problems that come from limits and schedules appear at their thresholds, and go with their causes.
struct FindingDrill: OperatorDrill {
    let client: Exercise

    func play() async throws {
        try await client.setLimits([.signals: 5])
        if try await client.send(ListQueuesRequest(namespace: namespace)).learnsAboutWorkers {
            try await client.sleep(milliseconds: 71_000)
        }
        try await start("chatty", "signal a, signal b, signal c, begin")
        try await expectProblems([])
        try await tell("chatty", "signal d, begin")
        try await expectProblems(["nearLimit chatty"])
        try await tell("chatty", "signal e, begin")
        try await start("large", "overflow")
        try await expectProblems(["messageLimit chatty", "terminated large", "nearLimit chatty"])
        try await tell("chatty", "terminate")
        try await client.send(
            Temporal.DeleteWorkflowExecutionRequest(namespace: namespace, workflowExecution: .init(workflowID: "large"))
        )

        try await client.send(SetLimitRequest(limit: .init(type: "Part", count: 1), namespace: namespace))
        try await start("holder", type: "Part", "begin abandonedChild, begin")
        var schedule = client.schedule(.init(cronString: ["@every 4s"]))
        schedule.policies = .init(keepOriginalWorkflowID: true)
        try await client.createSchedule(schedule)
        try await client.patchSchedule(.init(triggerImmediately: .init()), requestID: "")
        try await tell(client.name, "begin")
        try await client.send(client.activityRequest("standalone"))
        try await expectProblems([])
        try await client.sleep(milliseconds: 50_000)
        let found = try await expectProblems(["limit holder-child", "noWorker standalone", "deadlock holder"])
        try client.expect(
            "the workflows and activities",
            [found.runningCount, found.stuckCount, found.runningActivityCount, found.stuckActivityCount],
            is: [3, 1, 1, 1])
        try client.expect("the normal waits", found.waiting.map(\.reason), is: [.signal])
        try await tell("holder", "child terminate, terminate")
        try await client.send(
            Temporal.TerminateActivityExecutionRequest(namespace: namespace, activityID: "standalone"))
        try await client.sleep(milliseconds: 15_000)
        try await expectProblems(["scheduleStopped \(client.name)"])
        try await client.patchSchedule(.init(pause: "acknowledged"), requestID: "")
        try await expectProblems([])
        try await client.setLimits([.running: 1])
        try await overview(with: "the findings", [WaitReason.quota]) { $0.findings.map(\.reason) }
    }

    /// Each problem has a single run.
    @discardableResult
    private func expectProblems(_ problems: [String]) async throws -> GetOverviewResponse {
        let found = try await overview(with: "the problems", problems.sorted()) {
            $0.problems.map { "\($0.reason) \($0.workflowID)" }.sorted()
        }
        try client.expect("the health", found.health, is: problems.isEmpty ? found.cluster.health : .warning)
        for problem in found.problems where !problem.isOfActivities {
            try client.expect("the runs of \(problem.reason)", problem.count, is: 1)
            try await expect(problem.query, finds: [problem.workflowID])
        }
        return found
    }
}
