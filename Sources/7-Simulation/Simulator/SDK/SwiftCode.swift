import RaftoralAuditor
import RaftoralRuntime

/// The Swift workflows of a plan. The usual one works for a moment, and then waits until somebody cancels or terminates it.
enum SwiftCode {
    static let type = "patient"

    private struct Unreadable: Codable, Error {
        init() {}
        init(from decoder: any Decoder) throws { throw Unreadable() }
    }

    private struct Outage: Error {}

    static func workflowType(for word: String) -> String {
        word == "stalling" ? Auditor.stallingType : word == "outage" ? Auditor.pausingType : type
    }

    /// The id of a Swift step begins with its position.
    static func hasStep(_ id: String) -> Bool { id.prefix { $0 != "/" }.allSatisfy(\.isNumber) }

    private static func failTwice(_ token: StepToken) throws { if token.attempt <= 2 { throw Outage() } }

    private static func attempts(_ count: UInt32) -> RetryPolicy {
        RetryPolicy(attemptCountMax: count, initialBackoff: .milliseconds(100))
    }

    static func register(in registry: inout WorkflowRegistry, _ effects: SideEffects) {
        // Its step fails twice. Then it records a value that it cannot read back.
        registry.register(Auditor.stallingType) { (context, _: String) in
            try await context.step("write", retry: attempts(.max)) { try failTwice($0) }
            return try await context.checkpoint("unreadable", Unreadable())
        }
        // Each step and compensation pauses, unless an answer ends it earlier.
        registry.register(Auditor.pausingType) { (context, _: String) in
            try await context.saga { saga in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for (name, retry) in [("frail", attempts(2)), ("brittle", .none)] {
                        group.addTask {
                            try await saga.step(name, retry: retry, undoRetry: attempts(2)) {
                                try failTwice($0)
                            } undo: {
                                try failTwice($1)
                            }
                        }
                    }
                    for try await _ in group {}
                }
                return try await context.next(WorkflowSignal<Int>("never"))
            }
        }
        registry.register(type) { (context, _: String) in
            try await context.saga { undo in
                try await context.step("reserve") { effects.beginAttempt() }
                undo("release") { _ in effects.beginAttempt() }
                for milliseconds in [1, 5, 20, 200] {
                    _ = try await context.next(WorkflowSignal<Int>("early"), within: .milliseconds(milliseconds))
                }
                try await context.step("pay") { effects.beginAttempt() }
                return try await context.next(WorkflowSignal<Int>("never"))
            }
        }
    }
}
