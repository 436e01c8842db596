import RaftoralMessages
import RaftoralRuntime
import RaftoralTemporalMessages

/// A step of a Swift workflow fails twice, and then returns a value that the code cannot read back. The run stalls until an operator
/// terminates it.
enum StallScenario {
    static let rule = "a Swift run whose code does not fit its history stalls, and can be terminated"

    private struct Unreadable: Codable, Error {
        init() {}
        init(from decoder: any Decoder) throws { throw Unreadable() }
    }

    static func register(in registry: inout WorkflowRegistry) {
        registry.register("unreadable") { (context, _: Int) in
            try await context.step("write", retry: .init(attemptCountMax: .max)) { token -> Unreadable in
                guard token.attempt > 2 else { throw Unreadable() }
                return Unreadable()
            }
        }
    }

    static func write(_ script: Script) {
        script.startSwiftWorkflow("unreadable")
        script.wait(for: "the stall", asking: DescribeWorkflowRequest(workflowID: script.name)) {
            !$0.summary.stalled.isEmpty
        }
        script.wait(for: "a repair from its only step", asking: PlanRepairRequest(workflowID: script.name)) {
            $0.eventID == 2
        }
        script.terminate(script.name)
        script.wait(for: script.name, toBe: .terminated)
    }
}
