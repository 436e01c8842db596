import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRuntime
import RaftoralTemporalMessages
import RaftoralTransport
import Synchronization
import XCTest

/// The idempotency keys with which steps have called a bank, by the names of the steps.
private final class Bank: Sendable {
    let keys = Mutex<[String: [String]]>([:])

    /// The first call of a step that `failsOnce` fails.
    func call(_ name: String, in context: WorkflowContext, failsOnce: Bool = false) async throws {
        try await context.step(name) { [self] token in
            // The simulator has no threads, so without this a step would end before its siblings begin.
            for _ in 0..<10 { await Task.yield() }
            let count = keys.withLock {
                $0[name, default: []].append("\(token)")
                return $0[name]?.count
            }
            if failsOnce, count == 1 { throw NonRetryable(WorkflowFailure("the bank refuses \(name)")) }
        }
    }
}

class SwiftRepairCluster: ClusterOfShards {
    fileprivate let bank = Bank()

    override var namespace: String { "default" }

    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register("payouts") { [bank] (context, _: Int) -> Int in
            let failedCount = await withTaskGroup(of: Bool.self) { group in
                for name in ["a", "b", "c", "d"] {
                    group.addTask { (try? await bank.call(name, in: context, failsOnce: "ac".contains(name))) == nil }
                }
                return await group.reduce(0) { $0 + ($1 ? 1 : 0) }
            }
            guard failedCount == 0 else { throw WorkflowFailure("\(failedCount) of 4 payouts failed") }
            return 0
        }
        registry.register("order") { [bank] (context, _: Int) -> Int in
            do { try await bank.call("charge", in: context, failsOnce: true) } catch {
                try await bank.call("apologize", in: context)
                throw error
            }
            try await bank.call("ship", in: context)
            return 0
        }
        return registry
    }

    fileprivate func fail(_ type: String) throws {
        try call(StartWorkflowRequest(workflowID: "w", type: type, input: Payload(data: Array("0".utf8))))
        try assertEnd(.failed)
    }

    fileprivate func assertEnd(_ status: Temporal.WorkflowExecutionStatus) throws {
        letTimePass(.seconds(2))
        XCTAssertEqual(try describe("w").workflowExecutionInfo?.status, status)
    }

    /// How often each step has run, and with how many keys.
    fileprivate var calls: [String: [Int]] { bank.keys.withLock { $0.mapValues { [$0.count, Set($0).count] } } }
}

final class SwiftRepairTests: SwiftRepairCluster {
    func test_aFanOutRetriesOnlyItsFailedStepsWithTheirKeys() throws {
        try fail("payouts")
        try call(RepairRunRequest(workflowID: "w"))
        try assertEnd(.completed)
        XCTAssertEqual(calls, ["a": [2, 1], "b": [1, 1], "c": [2, 1], "d": [1, 1]])
    }

    func test_aStepDoesNotGetTheKeyOfTheCompensationThatHadItsPosition() throws {
        try fail("order")
        XCTAssertTrue(try call(PlanRepairRequest(workflowID: "w")).needsRepeats)
        try call(RepairRunRequest(workflowID: "w", allowsRepeats: true))
        try assertEnd(.completed)
        XCTAssertEqual(calls["charge"], [2, 1])
        XCTAssertEqual(bank.keys.withLock { Set($0.values.joined()).count }, 3)
    }

    func test_decidingAgainGivesNewKeysAndNeedsConsent() throws {
        try fail("payouts")
        XCTAssertTrue(try call(PlanRepairRequest(workflowID: "w", decidesAgain: true)).needsRepeats)
        try call(RepairRunRequest(workflowID: "w", decidesAgain: true, steps: ["a", "c"]))
        try assertEnd(.completed)
        XCTAssertEqual(calls, ["a": [2, 2], "b": [1, 1], "c": [2, 2], "d": [1, 1]])
    }
}

final class RepairsDuringUpgradeTests: SwiftRepairCluster {
    override var protocolLevel: UInt32 { Version.correctionsLevel }

    func test_aRepairWaitsForTheLevelThatKeepsItsKeys() throws {
        try fail("order")
        XCTAssertThrowsError(try call(RepairRunRequest(workflowID: "w", allowsRepeats: true))) {
            XCTAssertEqual(($0 as? GRPCStatus)?.code, .unavailable)
        }
        try assertEnd(.failed)
    }
}
