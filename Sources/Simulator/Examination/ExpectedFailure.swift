import RaftoralAuditor

/// A known fault that an open issue will fix. A test requires that its plan still fails.
struct ExpectedFailure: Sendable {
    let name: String
    let issue: Int
    let rules: [Rule]
    /// The combination in which these rules may fail. All other rules hold there, and these hold everywhere else.
    let isPossible: @Sendable (Plan) -> Bool
    /// A shrunk plan. It breaks the first rule with one of the first few seeds.
    let plan: String

    static let all: [ExpectedFailure] = []
}
