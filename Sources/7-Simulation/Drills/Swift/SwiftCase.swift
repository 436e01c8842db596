import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralSimulator

/// The code of a Swift workflow, what its client does, and what must come of both. The code checks what its calls return. At its end
/// it waits for a restart of the nodes, so a replay makes the same checks again.
struct SwiftCase: Sendable {
    typealias Code = @Sendable (WorkflowContext, SwiftTrial) async throws -> Void
    typealias Calls = @Sendable (SwiftTrial) async throws -> Void

    /// What the workflow declares. The value is its type.
    enum Rules: String {
        case lax = "drill-lax"
        case strict = "drill-strict"
        /// Strict, with the choice to fail.
        case failing = "drill-failing"
    }

    let name: String
    var rules = Rules.lax
    /// The attempts of all bodies in their order, each as its name and number.
    var effects = ""
    /// A run that is cancelled ends before the restart, unless the case has calls after it.
    var status = WorkflowStatus.completed
    /// Nil: the client starts what it needs.
    var code: Code?
    var calls: Calls?
    var callsAfterRestart: Calls?

    static func code(
        _ name: String, _ rules: Rules = .lax, effects: String = "", ends status: WorkflowStatus = .completed,
        _ code: @escaping Code, calls: Calls? = nil, afterRestart: Calls? = nil
    ) -> SwiftCase {
        SwiftCase(
            name: name, rules: rules, effects: effects, status: status, code: code, calls: calls,
            callsAfterRestart: afterRestart)
    }

    static func calls(_ name: String, _ calls: @escaping Calls) -> SwiftCase { SwiftCase(name: name, calls: calls) }

    var endsEarly: Bool { status != .completed && callsAfterRestart == nil }

    /// The type `Failure` of all workflows here.
    struct Declined: Error, Codable, CustomStringConvertible {
        var code = 7
        var description: String { "declined \(code)" }
        static let payload = json(#"{"code":7}"#)
    }

    struct Outage: Error, CustomStringConvertible {
        var description: String { "outage" }
    }

    /// Its decoded copy differs from it.
    struct Lossy: Codable {
        var number = 1
        init() {}
        init(from decoder: any Decoder) { number = 0 }
    }

    static let number = WorkflowSignal<Int>("number")
    static let go = WorkflowSignal<Int>("go")
    static let double = UpdateDefinition<Int, Int>("double")
    static let twice = RetryPolicy(attemptCountMax: 2, initialBackoff: .milliseconds(10))

    static func json(_ value: some CustomStringConvertible) -> Payload { Payload(data: Array(value.description.utf8)) }
    static func text(_ text: String) -> Payload { json("\"\(text)\"") }
}
