import RaftoralEngine
import RaftoralMessages
import RaftoralRuntime
import RaftoralTemporalMessages

/// The second step of a Swift workflow fails in the run that has executed the first one. A repair completes the workflow.
struct SwiftRepairExercise {
    let client: Exercise

    static func register(in registry: inout WorkflowRegistry) {
        registry.register("repairable") { (context, _: Int) in
            let first = try await context.step("reserve") { token in ["\(context.runID)", "\(token)"] }
            return try await context.step("charge") { token -> Int in
                // The keys of one run differ only behind their last hyphen.
                let stems = ["\(token)", first[1]].map { $0.split(separator: "-").dropLast() }
                guard stems[0] == stems[1] else { throw NonRetryable(WorkflowFailure("the key has changed")) }
                guard "\(context.runID)" != first[0] else { throw NonRetryable(WorkflowFailure("the bank is down")) }
                return 1
            }
        }
    }

    func play() async throws {
        let name = client.name
        var start = client.startRequest(name)
        start.workflowType = .init(name: "repairable")
        start.taskQueue = .init(name: Execution.functionQueue)
        let input = Temporal.Payload(metadata: ["encoding": Array("json/plain".utf8)], data: Array("0".utf8))
        start.input = Temporal.Payloads(payloads: [input]).encoded()
        try await client.send(start)
        try await client.wait(forWorkflow: name, toBe: .failed)
        try await client.send(
            StartBatchRepairRequest(
                query: "WorkflowId = '\(name)'", jobID: name, reason: "exercise", ignoresAdvice: true))
        try await client.send(RepairRunRequest(workflowID: name, requestID: "repair"), unless: .failedPrecondition)
        try await client.wait(forWorkflow: name, toBe: .completed)
    }
}
