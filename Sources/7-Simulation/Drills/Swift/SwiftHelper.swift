import RaftoralBase
import RaftoralRuntime
import RaftoralSimulator

/// A workflow for children and for the calls of clients. Its input says what it does.
struct SwiftHelper: Workflow {
    typealias Failure = SwiftCase.Declined
    typealias Progress = Int
    static let workflowType = "drill-helper"

    struct Second: Workflow {
        static let workflowType = SwiftHelper.workflowType
        static let version = 2

        func run(_ input: String, _ context: Context<Self>) async throws -> String {
            if input == "again" { try await context.continueAsNew("last") }
            return "\(input) in version \(context.version)"
        }
    }

    func run(_ input: String, _ context: Context<Self>) async throws -> String {
        switch input {
        case "decline": throw Failure()
        case "fail": throw WorkflowFailure("outage")
        case "wait": return "got \(try await context.next(SwiftCase.number))"
        case "slow": try await context.sleep(for: .milliseconds(100))
        case "upgrade": try await context.continueAsNew(as: Second.self, "again")
        case "report":
            for _ in 1...2 {
                let number = try await context.next(SwiftCase.number)
                try await context.publish(Query<Int>("last"), -number)
                try await context.report(number)
            }
            try await context.answer(SwiftCase.double) { 2 * $0 }
            _ = try await context.next(SwiftCase.go)
            try await context.continueAsNew("inherit")
        case "inherit":
            let numbers = [try await context.next(SwiftCase.number), try await context.next(SwiftCase.number)]
            try await context.answer(SwiftCase.double) { 2 * $0 }
            try await context.publish(Query<Int>("last"), try await context.next(SwiftCase.go))
            return "\(numbers)"
        case "continue": try await context.continueAsNew(input: "wait")
        default: break
        }
        return input
    }
}
