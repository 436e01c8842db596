import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Parents and children that exchange messages all the time, so that every halving and every backup meets some in flight. Their worker
/// outlives a restore, after which each family has to be either absent or complete.
final class Families {
    static let rule = "no child and no message is lost or doubled"
    static let orphanRule = "no child outlives its parent"

    private let scenario: Scenario
    private let profile: GroupProfile
    private var ids: [String] = []
    private(set) var endedCount = 0
    var isAsking = true

    init(_ profile: GroupProfile, _ operators: OperatorMachine) {
        self.profile = profile
        scenario = operators.addScenario("families", rule: Self.rule)
    }

    var goal: Scenario.Goal? { scenario.goal }
    private var client: Exercise { scenario.client }

    func begin() {
        scenario.play { [self] client in
            if let count = profile.familyLimit {
                try await client.send(SetLimitRequest(limit: .init(type: Family.limitedType, count: UInt32(count))))
                try await client.send(SetLimitRequest(limit: .init(taskQueue: client.name, count: 1)))
                client.declareLimit(count, of: .runs(type: Family.limitedType))
                client.declareLimit(1, of: .activities(queue: client.name))
            }
            for _ in 0..<2 {
                client.serveWorkflows { _, task in task.completion(Family.decide(task, queue: client.name)) }
            }
            client.serveActivities { task in
                try await client.sleep(milliseconds: client.random.draw(1...100))
                try await client.complete(task)
            }
            while isAsking { try await playFamily() }
            try await awaitChildren()
        }
    }

    /// Checks the families again. Those that began after the backup must have left no child.
    func resumeAfterRestore(isRestored: (_ workflowID: String) -> Bool) {
        let restored = Set(ids.filter(isRestored))
        scenario.play { [self] _ in
            for id in ids {
                if restored.contains(id) {
                    try await check(id)
                } else {
                    try client.expect("the children of the lost \(id)", await count(childQuery(of: id)), is: 0)
                }
            }
            try await awaitChildren()
        }
    }

    private func playFamily() async throws {
        let id = "family-\(ids.count)"
        ids.append(id)
        var start = client.startRequest(id)
        start.input = Temporal.payloads(text: "\(client.random.draw(0...999))")
        // Such a parent has to lend its slot.
        if client.random.chance(perMille: 500) { start.workflowType = .init(name: Family.limitedType) }
        try await client.send(start)
        try await check(id)
        try await client.sleep(milliseconds: client.random.draw(1...2 * (profile.familyPauseMilliseconds ?? 1)))
        endedCount += 1
    }

    private func check(_ id: String) async throws {
        try await client.wait(forWorkflow: id, toBe: .completed)
        try client.report(Family.problem(in: await client.readHistory(of: id)).map { "\(id) \($0)" })
        let awaitedCount = try await count("\(childQuery(of: id)) AND WorkflowType != '\(Family.lateType)'")
        try client.expect("the runs of the awaited children of \(id)", awaitedCount, is: Family.awaitedRunCount)
    }

    private func awaitChildren() async throws {
        scenario.rule = Self.orphanRule
        try await client.wait(for: "the open children", toBe: 0, calmSeconds: client.cluster.options.recoverySeconds) {
            try await count("WorkflowId STARTS_WITH 'family-' AND ExecutionStatus = 'Running'")
        }
        scenario.rule = Self.rule
    }

    private func childQuery(of id: String) -> String { "WorkflowId STARTS_WITH '\(id)/'" }

    private func count(_ query: String) async throws -> Int64 {
        try await client.send(Temporal.CountWorkflowExecutionsRequest(namespace: client.namespace, query: query)).count
    }
}
