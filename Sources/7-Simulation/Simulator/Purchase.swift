import Foundation
import RaftoralRuntime

/// A saga that waits for signals and has children. Clients send signals, and cancel some of its runs.
enum Purchase {
    static let offer = WorkflowSignal<Int>("offer")

    struct Input: Codable, Sendable {
        var offerCount: Int
        var patienceMilliseconds: Int
        var deliveryCount: Int
    }

    struct Output: Codable, Sendable {
        var offers: [Int]
        var deliveries: [Int]
    }

    struct Delivery: Workflow {
        func run(_ number: Int, _ context: Context<Self>) async throws -> Int {
            try await context.step("deliver") { number * 2 }
        }
    }

    static func run(_ context: WorkflowContext, _ input: Input, _ effects: SideEffects) async throws -> Output {
        let run = context.runID
        return try await context.saga { undo in
            try await context.step("charge") { _ = effects.execute(run, "charge") }
            undo("refund") { _ in _ = effects.execute(run, "refund") }
            var offers: [Int] = []
            while offers.count < input.offerCount,
                let next = try await context.next(offer, within: .milliseconds(input.patienceMilliseconds))
            {
                offers.append(next)
            }
            let deliveries = try await context.children(Delivery.self, Array(0..<input.deliveryCount)) {
                "\(context.workflowID)/\($0)"
            }
            return Output(offers: offers, deliveries: deliveries)
        }
    }
}

extension SimulatedWorkflow {
    static let purchase: SimulatedWorkflow = {
        var workflow = SimulatedWorkflow(type: "purchase") { number in
            "{\"offerCount\":\(number % 4),\"patienceMilliseconds\":\(1 + number / 4 % 3 * 700),\"deliveryCount\":\(number / 16 % 3)}"
        } problem: { input, result, run, effects in
            let isRefunded = !effects.executions(of: run, "refund").isEmpty
            guard let result else {
                let isCharged = !effects.executions(of: run, "charge").isEmpty
                return isCharged && !isRefunded ? "what was charged is not refunded" : nil
            }
            let decoder = JSONDecoder()
            guard let asked = try? decoder.decode(Purchase.Input.self, from: Data(input.utf8)),
                let output = try? decoder.decode(Purchase.Output.self, from: Data(result.utf8))
            else { return "unreadable" }
            if isRefunded { return "a completed purchase is refunded" }
            if output.offers != Array(1..<output.offers.count + 1) {
                return "signals are missing, doubled or out of order"
            }
            return output.deliveries == (0..<asked.deliveryCount).map { $0 * 2 } ? nil : "other deliveries"
        }
        workflow.isSignalled = true
        return workflow
    }()
}
