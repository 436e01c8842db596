import RaftoralAuditor
import RaftoralRuntime

/// The Swift workflows of a plan. The usual one works for a moment, and then waits until somebody cancels or terminates it.
enum SwiftCode {
    static let type = "patient"

    private struct Unreadable: Codable, Error {
        init() {}
        init(from decoder: any Decoder) throws { throw Unreadable() }
    }

    static func register(in registry: inout WorkflowRegistry) {
        // Its step fails twice, and then returns a value that the code cannot read back.
        registry.register(Auditor.stallingType) { (context, _: String) in
            try await context.step("write", retry: .init(attemptCountMax: .max)) { token -> Unreadable in
                guard token.attempt > 2 else { throw Unreadable() }
                return Unreadable()
            }
        }
        registry.register(type) { (context, _: String) in
            try await context.saga { undo in
                try await context.step("reserve") {}
                undo("release") { _ in }
                for milliseconds in [1, 5, 20, 200] {
                    _ = try await context.next(WorkflowSignal<Int>("early"), within: .milliseconds(milliseconds))
                }
                try await context.step("pay") {}
                return try await context.next(WorkflowSignal<Int>("never"))
            }
        }
    }
}
