import RaftoralRuntime

/// The Swift workflow of a plan. It works for a moment, and then waits until somebody cancels or terminates it.
enum SwiftCode {
    static let type = "patient"

    static func register(in registry: inout WorkflowRegistry) {
        registry.register(type) { (context, _: String) in
            try await context.saga { undo in
                try await context.step("reserve") {}
                undo("release") { _ in }
                _ = try await context.next(WorkflowSignal<Int>("early"), within: .milliseconds(200))
                try await context.step("pay") {}
                return try await context.next(WorkflowSignal<Int>("never"))
            }
        }
    }
}
