import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Parents and children that exchange messages all the time, so that every halving and every backup meets some in flight. Their worker
/// outlives a restore, after which each family has to be either absent or complete.
final class Families {
    static let rule = "no child and no message is lost or doubled"
    static let orphanRule = "no child outlives its parent"

    private let script: Script
    private let profile: GroupProfile
    private var startedCount = 0
    private(set) var endedCount = 0
    private var isIdle = false
    var isAsking = true

    init(_ profile: GroupProfile, _ client: ScenarioClient) {
        (self.profile, script) = (profile, Script(client, rule: Self.rule) { _ in })
    }

    var goal: ScenarioClient.Goal? { isIdle ? nil : script.client.goal }

    func begin() {
        let client = script.client
        if let count = profile.familyLimit {
            script.call(SetLimitRequest(limit: .init(type: Family.limitedType, count: UInt32(count))))
            script.call(SetLimitRequest(limit: .init(taskQueue: client.name, count: 1)))
            script.run {
                client.declareLimit(count, of: .runs(type: Family.limitedType))
                client.declareLimit(1, of: .activities(queue: client.name))
            }
        }
        for _ in 0..<2 { script.serveWorkflows { Family.decide($0, queue: client.name) } }
        script.serveActivities(on: client.name) { task in
            let request = Temporal.RespondActivityTaskCompletedRequest(
                taskToken: task.taskToken, namespace: defaultNamespace)
            client.after(client.random.draw(1...100)) { client.send(request, tolerating: .notFound) }
        }
        planNext()
        script.begin()
    }

    /// Checks the families again. Those that began after the backup must have left no child.
    func resumeAfterRestore(isRestored: (_ workflowID: String) -> Bool) {
        isIdle = false
        for id in (0..<startedCount).map(Self.id) {
            if isRestored(id) { planChecks(of: id) } else { planCount(0, "WorkflowId STARTS_WITH '\(id)/'") }
        }
        planNext()
        script.client.simulation.operators.loop.deliver(script.begin)
    }

    private static func id(_ number: Int) -> String { "family-\(number)" }

    private func planNext() {
        guard isAsking else { return planEnd() }
        let (client, id) = (script.client, Self.id(startedCount))
        startedCount += 1
        var start = client.startRequest(id, input: "\(client.random.draw(0...999))")
        // Such a parent has to lend its slot.
        if client.random.chance(perMille: 500) { start.workflowType = .init(name: Family.limitedType) }
        script.call(start)
        planChecks(of: id)
        script.sleep(milliseconds: client.random.draw(1...2 * (profile.familyPauseMilliseconds ?? 1)))
        script.run { [unowned self] in
            endedCount += 1
            planNext()
        }
    }

    private func planChecks(of id: String) {
        script.wait(for: id, toBe: .completed)
        script.readHistory(of: id) { [script] in
            if let problem = Family.problem(in: $0) { script.require(false, "\(id) \(problem)") }
        }
        planCount(Family.awaitedRunCount, "WorkflowId STARTS_WITH '\(id)/' AND WorkflowType != '\(Family.lateType)'")
    }

    private func planCount(_ expected: Int64, _ query: String) {
        script.call(Temporal.CountWorkflowExecutionsRequest(namespace: defaultNamespace, query: query)) { [script] in
            script.require($0.count == expected, "\($0.count) runs instead of \(expected) match \(query)")
        }
    }

    private func planEnd() {
        let request = Temporal.CountWorkflowExecutionsRequest(
            namespace: defaultNamespace, query: "WorkflowId STARTS_WITH 'family-' AND ExecutionStatus = 'Running'")
        script.wait(for: "the ends of all children", asking: request) { [script] in
            script.client.expect(Self.orphanRule, "the ends of \($0.count) children")
            return $0.count == 0
        }
        script.add { [unowned self] _ in isIdle = true }
    }
}
