import Foundation
import RaftoralBase
import RaftoralRuntime

/// What the bodies of steps did to the world outside of the cluster. Each execution gives another number, so that a
/// recorded result names the execution that it came from.
public final class SideEffects: @unchecked Sendable {
    // Sendable, because a simulation has one thread.
    private var executions: [Key: [UInt64]] = [:]
    public private(set) var count: UInt64 = 0

    private struct Key: Hashable {
        let run: RunID
        let step: String
    }

    public init() {}

    /// Happens outside of the cluster, once per call.
    public func execute(_ run: RunID, _ step: String) -> UInt64 {
        count += 1
        executions[Key(run: run, step: step), default: []].append(count)
        if let attempt = RaftoralRuntime.StepAttempt.current { attempts[count] = attempt }
        return count
    }

    // MARK: - Remote owners

    /// By the numbers that `execute` has given them.
    private(set) var attempts: [UInt64: RaftoralRuntime.StepAttempt] = [:]
    var onAttempt: (RaftoralRuntime.StepAttempt, _ isSingle: Bool) -> Void = { _, _ in }
    /// The attempt is about to fail, so the next one is no repetition.
    var onFailedAttempt: (RaftoralRuntime.StepAttempt) -> Void = { _ in }
    /// An attempt of a step in `Errand.queue` begins or ends.
    var onQueuedAttempt: (RaftoralRuntime.StepAttempt, _ isOpen: Bool) -> Void = { _, _ in }
    /// Ends the worker that executes the caller. A node survives.
    var trap: (_ runUUID: String) -> Void = { _ in }

    /// A method of an object is about to return.
    var onOffer: (_ runUUID: String, _ objectID: String, _ clears: Bool) -> Void = { _, _, _ in }

    /// To be called first in the body of a step. Later its worker may have lost its lease.
    func beginAttempt(isSingle: Bool = false) {
        if let attempt = RaftoralRuntime.StepAttempt.current { onAttempt(attempt, isSingle) }
    }

    // MARK: - Durable waits, by true time

    /// Which no node knows.
    var trueTime: () -> Nanoseconds = { 0 }
    /// Called with the true milliseconds of a wait, and how many were asked for.
    var onWaited: (_ run: RunID, _ since: Nanoseconds, _ askedMilliseconds: Int) -> Void = { _, _, _ in }
    private var waits: [RunID: Nanoseconds] = [:]

    /// To be called before a run waits, by every execution of it. The first one counts.
    func beginsToWait(_ run: RunID) { if waits[run] == nil { waits[run] = trueTime() } }

    func hasWaited(_ run: RunID, _ milliseconds: Int) {
        if let since = waits[run] { onWaited(run, since, milliseconds) }
    }

    public func executions(of run: RunID, _ step: String) -> [UInt64] { executions[Key(run: run, step: step)] ?? [] }
}

/// A workflow that the simulation starts again and again, with what its end has to look like.
public struct SimulatedWorkflow: Sendable {
    public var type: String
    /// Makes the input of one run from a random number, as JSON.
    public var input: @Sendable (UInt64) -> String
    /// What is wrong with the result of a run; nil when it is right. The result is JSON; nil for a run that failed.
    public var problem: @Sendable (_ input: String, _ result: String?, RunID, SideEffects) -> String?
    /// Clients terminate some of its runs.
    public var isTerminatedAtTimes = false
    /// Clients send its runs the signals `Purchase.offer`, from 1 on, and cancel some.
    var isSignalled = false

    public init(
        type: String, input: @escaping @Sendable (UInt64) -> String,
        problem: @escaping @Sendable (String, String?, RunID, SideEffects) -> String?
    ) {
        self.type = type
        self.input = input
        self.problem = problem
    }
}

extension SimulatedWorkflow {
    /// `fibonacci`, `process_order`, `fan_out` and `purchase`.
    public static let all = [fibonacci, processOrder, fanOut, purchase].map { workflow in
        var workflow = workflow
        workflow.isTerminatedAtTimes = true
        return workflow
    }

    static func register(in registry: inout WorkflowRegistry, _ effects: SideEffects) {
        SampleWorkflows.register(in: &registry)
        registry.register("fan_out") { context, input in try await FanOut.run(context, input, effects) }
        registry.register("purchase") { context, input in try await Purchase.run(context, input, effects) }
        registry.register(Purchase.Delivery())
        SwiftRepairExercise.register(in: &registry)
    }

    /// Three steps, two of them at the same time: a load to measure by.
    public static let steady = SimulatedWorkflow(type: "fan_out") { _ in
        "{\"width\":2,\"waitMilliseconds\":0}"
    } problem: {
        fanOut.problem($0, $1, $2, $3)
    }

    static let fibonacci = SimulatedWorkflow(type: "fibonacci") { number in
        "{\"n\":\(number % 12),\"stepDelayMilliseconds\":\(number / 16 % 4 * 20)}"
    } problem: { input, result, _, _ in
        struct Input: Decodable { var n: Int }
        guard let n = decode(Input.self, input)?.n else { return "unreadable input" }
        var (previous, current) = (1, 0)
        for _ in 0..<n { (previous, current) = (current, previous + current) }
        let expected = "{\"result\":\(current)}"
        return result == expected ? nil : "expected \(expected)"
    }

    static let processOrder = SimulatedWorkflow(type: "process_order") { number in
        """
        {"orderID":"o-\(number % 100_000)","items":["a"],"amountCents":100,\
        "failPayment":\(number % 5 == 0),"waitMilliseconds":\(number / 8 % 3 * 700)}
        """
    } problem: { input, result, run, _ in
        struct Input: Decodable { var orderID: String; var failPayment: Bool }
        struct Output: Decodable { var orderID, status, reservation, payment, shipment: String }
        guard let order = decode(Input.self, input) else { return "unreadable input" }
        guard let result else { return order.failPayment ? nil : "the run failed" }
        guard let receipt = decode(Output.self, result) else { return "unreadable result" }
        if order.failPayment { return "a run whose payment fails succeeded" }
        guard receipt.orderID == order.orderID, receipt.status == "shipped" else { return "another order's receipt" }
        return receipt.reservation == receipt.payment ? "two steps had one token" : nil
    }

    static let fanOut = SimulatedWorkflow(type: "fan_out") { number in
        let wait = number % 23 == 0 ? 10_000 : number / 8 % 3 * 300
        let width: Int = 1 + Int(number % 5)
        return "{\"width\":\(width),\"waitMilliseconds\":\(wait)}"
    } problem: { input, result, run, effects in
        guard let order = decode(FanOut.Input.self, input) else { return "unreadable input" }
        guard let result, let output = decode(FanOut.Output.self, result) else { return "the run failed" }
        guard output.parts.count == order.width else { return "\(output.parts.count) parts of \(order.width)" }
        for (index, part) in output.parts.enumerated()
        where !effects.executions(of: run, "part-\(index)").contains(part) {
            return "part \(index) has the result \(part), which no execution of its body gave"
        }
        guard effects.executions(of: run, "last").contains(output.last) else {
            return "the last step has the result \(output.last), which no execution of its body gave"
        }
        return nil
    }

    private static func decode<Value: Decodable>(_ type: Value.Type, _ json: String) -> Value? {
        try? JSONDecoder().decode(type, from: Data(json.utf8))
    }
}

/// Steps in parallel, a durable wait, and one more step.
enum FanOut {
    struct Input: Codable, Sendable {
        var width: Int
        var waitMilliseconds: Int
    }

    struct Output: Codable, Sendable {
        var parts: [UInt64]
        var last: UInt64
    }

    static func run(_ context: WorkflowContext, _ input: Input, _ effects: SideEffects) async throws -> Output {
        let run = context.runID
        var parts = [UInt64](repeating: 0, count: input.width)
        try await withThrowingTaskGroup(of: (Int, UInt64).self) { group in
            for index in 0..<input.width {
                group.addTask {
                    let value: UInt64 = try await context.step("part-\(index)") {
                        effects.beginAttempt()
                        if index % 2 == 1 { try await context.pause(for: .milliseconds(5)) }
                        return effects.execute(run, "part-\(index)")
                    }
                    return (index, value)
                }
            }
            for try await (index, value) in group { parts[index] = value }
        }
        if input.waitMilliseconds > 0 {
            effects.beginsToWait(run)
            try await context.sleep(for: .milliseconds(input.waitMilliseconds))
            effects.hasWaited(run, input.waitMilliseconds)
        }
        let last: UInt64 = try await context.step("last") {
            effects.beginAttempt()
            return effects.execute(run, "last")
        }
        return Output(parts: parts, last: last)
    }
}
