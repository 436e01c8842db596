import RaftoralAuditor

/// What the run of a plan has covered and found.
package struct ExaminationReport: Sendable {
    package let plan: Plan
    /// The writing methods that have succeeded.
    package let methods: Set<String>
    /// The pairs of features that have met on one workflow id, as in `allMeetings`.
    package let meetings: Set<String>
    /// The names of the expected failures that the run has shown.
    package fileprivate(set) var expectedFailures: [String] = []
    /// All rules that it has broken, expectedly or not.
    package fileprivate(set) var brokenRules: [String] = []

    package static let allMeetings = meetings(of: Set(Feature.allCases))

    package static let allMethods = Outside.writingPaths.sorted()

    init(_ plan: Plan, _ outside: Outside, features: some Sequence<Set<Feature>>) {
        (self.plan, methods) = (plan, outside.methods)
        meetings = features.reduce(into: []) { $0.formUnion(Self.meetings(of: $1)) }
    }

    private static func meetings(of features: Set<Feature>) -> Set<String> {
        let names = features.filter(\.isOfWorkflows).map(\.rawValue).sorted()
        return Set(names.enumerated().flatMap { place, name in names[(place + 1)...].map { "\(name) and \($0)" } })
    }
}

extension SimulationOutcome {
    /// The first finding that is not expected fails the run.
    mutating func judge(_ findings: [Finding], expectsFailures: Bool) {
        guard let plan = examined?.plan else { return }
        examined?.brokenRules = findings.map(\.rule.description) + [violation?.invariant].compactMap { $0 }
        for finding in findings {
            let known = expectsFailures ? finding.expectedFailures(in: plan) : []
            // A plan with two causes shows neither of them.
            if known.count == 1, examined?.expectedFailures.contains(known[0]) == false {
                examined?.expectedFailures.append(known[0])
            }
            guard known.isEmpty, violation == nil else { continue }
            violation = Violation(
                invariant: finding.rule.description, detail: finding.detail, step: stepCount, time: virtualTime)
        }
    }
}
