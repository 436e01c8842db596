import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Deploys, rollbacks and an operator change the limit, the rate and the schedule of an app.
struct DeclarationDrill: QueueDrill {
    let client: Exercise

    private static let (limitName, scheduleID) = ("function/export/limit", "main/remind")

    /// A worker whose code has this limit and rate, and a schedule with this many days. With nil it has none of them.
    private func worker(_ name: String, _ value: Int?, app: String = "main") -> DeclareRequest {
        var request = DeclareRequest(namespace: namespace, app: app, identity: name, workerKey: name)
        guard let value else { return request }
        request.limits = [.init(type: "export", value: Double(value))]
        guard app == "main" else { return request }
        request.limits.append(.init(taskQueue: "mail", isRate: true, value: Double(value)))
        request.schedules = [creation(days: value, .bufferAll).encoded()]
        return request
    }

    private func creation(days: Int, _ overlap: Temporal.ScheduleOverlapPolicy) -> Temporal.CreateScheduleRequest {
        var start = Temporal.NewWorkflowExecutionInfo(
            workflowID: Self.scheduleID, workflowType: .init(name: "remind"), taskQueue: .init(name: "main"))
        start.memo = .init(fields: ["schedule": Temporal.Payload(data: [UInt8(days)]).encoded()])
        let schedule = Temporal.Schedule(
            spec: .init(interval: [.init(interval: .init(seconds: Int64(days) * 86_400))]),
            action: .init(startWorkflow: start), policies: .init(overlapPolicy: overlap), state: .init(paused: true))
        return .init(namespace: namespace, scheduleID: Self.scheduleID, schedule: schedule, requestID: "\(client.now)")
    }

    /// The limit, the rate and the days of the schedule. 0 stands for none.
    private func values() async throws -> [Int] {
        let limit = try await client.send(ListLimitsRequest(namespace: namespace)).limits.first?.limit.count
        let rate = try await describeQueue(.activity, "mail").config?.queueRateLimit?.rateLimit?.requestsPerSecond
        let request = Temporal.DescribeScheduleRequest(namespace: namespace, scheduleID: Self.scheduleID)
        let spec = try await client.send(request, unless: .notFound)?.schedule?.spec
        let seconds: Int64 = spec?.interval.first?.interval?.seconds ?? 0
        return [Int(limit ?? 0), Int(rate ?? 0), Int(seconds / 86_400)]
    }

    /// The workers call every 5 s. Faults may delay a change, and may silence a worker for long enough to lose its say.
    private func serve(_ workers: [DeclareRequest], seconds: Int, _ subject: String, _ predicted: [Int]) async throws {
        for round in 0...seconds / 5 {
            if round > 0 { try await client.sleep(milliseconds: 5_000) }
            for worker in workers { try await client.send(worker) }
        }
        let found = try await values()
        if client.isCalm { try client.expect(subject, found, is: predicted) }
    }

    private func expectOverrides(_ predicted: [String]) async throws {
        guard client.isCalm else { return }
        let problems = try await client.send(GetOverviewRequest(namespace: namespace)).problems
        let found = problems.filter { $0.reason == .overridden }.map(\.cause).sorted()
        if client.isCalm { try client.expect("the overrides", found, is: predicted) }
    }

    private func lift(_ name: String) async throws {
        try await client.send(LiftOverrideRequest(namespace: namespace, name: name), unless: .notFound)
    }

    func playDeploys() async throws {
        let (old, new, empty) = (worker("old", 3), worker("new", 1), worker("empty", nil))
        try await serve([old], seconds: 0, "the additions", [3, 3, 3])
        try await client.send(
            Temporal.PatchScheduleRequest(
                namespace: namespace, scheduleID: Self.scheduleID, patch: .init(pause: "audit")), unless: .notFound)
        try await serve([old, new], seconds: 40, "the values during a deploy", [3, 3, 3])
        try await serve([new], seconds: 20, "the values soon after a deploy", [3, 3, 3])
        try await serve([new], seconds: 15, "the values after a deploy", [1, 1, 1])
        try await client.sleep(milliseconds: 40_000)
        try await serve([empty], seconds: 20, "the values soon after an outage", [1, 1, 1])
        try await serve([empty], seconds: 15, "the removals", [0, 0, 0])
        try await serve([old], seconds: 0, "the values after a rollback", [3, 3, 3])
        let added = try await client.send(
            Temporal.DescribeScheduleRequest(namespace: namespace, scheduleID: Self.scheduleID), unless: .notFound)
        if client.isCalm { try client.expect("the pause after a rollback", added?.schedule?.state?.notes, is: "audit") }
        try await serve([old, worker("other", 7, app: "other")], seconds: 35, "the values of two apps", [3, 3, 3])
        try await serve([empty, worker("other", 7, app: "other")], seconds: 40, "the second app's limit", [7, 0, 0])
        try await expectOverrides([])
        try await client.expectRefusals(
            of: old,
            [
                { $0.app = "" }, { $0.app = "other" }, { $0.limits[0].value = 0.5 }, { $0.limits[1].value = .nan },
                { $0.limits[0].isRate = true }, { $0.limits.append($0.limits[0]) }, { $0.schedules = [[0xFF]] },
            ])
    }

    func playOverrides() async throws {
        let (old, new) = (worker("old", 3), worker("new", 1))
        try await serve([old], seconds: 0, "the additions", [3, 3, 3])
        try await client.send(SetLimitRequest(limit: .init(type: "export", count: 3), namespace: namespace))
        try await configure("mail") { $0.updateQueueRateLimit = .init() }
        try await client.send(
            Temporal.DeleteScheduleRequest(namespace: namespace, scheduleID: Self.scheduleID), unless: .notFound)
        try await client.send(CreateRateRequest(namespace: namespace, taskQueue: "mail", tasksPerSecond: 9))
        let names = [Self.limitName, "queue/mail/rate", "schedule/main/remind"]
        try await expectOverrides(Array(names.dropFirst()))
        try await serve([new], seconds: 35, "the overridden values", [3, 0, 0])
        try await expectOverrides(names)
        for name in names { try await lift(name) }
        try await serve([new], seconds: 0, "the values without overrides", [1, 1, 1])
        try await expectOverrides([])
        try await client.expectRefusal(of: LiftOverrideRequest(namespace: namespace, name: "none"), with: .notFound)
    }

    /// A worker of release 0.6 creates its values by other calls, and then only polls.
    func playUpgrade() async throws {
        try await client.send(CreateLimitRequest(limit: .init(type: "export", count: 5), namespace: namespace))
        try await client.send(CreateRateRequest(namespace: namespace, taskQueue: "mail", tasksPerSecond: 3))
        try await client.send(creation(days: 3, .skip))
        try await serve([worker("first", 3)], seconds: 0, "the values of release 0.6", [5, 3, 3])
        try await expectOverrides([Self.limitName])
        try await start("polled")
        try await finish(try await take("polled"), [.completeWorkflowExecutionCommandAttributes(.init())])
        try await serve([worker("second", 1)], seconds: 45, "the values beside a silent worker", [5, 3, 3])
        try await serve([worker("second", 1)], seconds: 80, "the values after the upgrade", [5, 1, 1])
    }
}
