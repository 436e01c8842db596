import RaftoralAuditor

/// A known fault that an open issue will fix. A test requires that its plan still fails.
struct ExpectedFailure: Sendable {
    let name: String
    let issue: Int
    let rules: [Rule]
    /// A short plan. It breaks the first rule with one of the first seeds.
    let plan: String
    /// The combination in which these rules may fail. All other rules hold there, and these hold everywhere else.
    let isPossible: @Sendable (Plan) -> Bool

    private static let stall: [Rule] = [.workContinues, .statusShowsStalls]

    static let all: [ExpectedFailure] = [
        .init(
            name: "a node stays cut off after its address was taken", issue: 75, rules: [.nodesServe, .workContinues],
            plan: """
                nodes 3 shards 1 archive false
                1 0 takeAddress
                """
        ) { $0.has("takeAddress") },
        .init(
            name: "the status counts a node that follows no leader", issue: 75, rules: [.statusShowsStalls],
            plan: """
                nodes 3 shards 1 archive false
                1 0 takeAddress
                """
        ) { $0.has("takeAddress") },
    ]
}

extension Finding {
    /// The known faults that may have caused this finding in a run of the plan.
    package func expectedFailures(in plan: Plan) -> [String] {
        let part = workflowID.map { plan.part(of: Cast(of: $0)) } ?? plan
        return ExpectedFailure.all.filter { $0.rules.contains(rule) && $0.isPossible(part) }.map(\.name)
    }
}
