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

    /// Returns the number of the call.
    func note(_ name: String, _ token: StepToken) -> Int {
        keys.withLock {
            $0[name, default: []].append("\(token)")
            return $0[name, default: []].count
        }
    }

    /// The first call of a step that `failsOnce` fails.
    func call(_ name: String, in context: WorkflowContext, failsOnce: Bool = false) async throws {
        try await context.step(name) { [self] token in
            // The simulator has no threads, so without this a step would end before its siblings begin.
            for _ in 0..<10 { await Task.yield() }
            if note(name, token) == 1, failsOnce { throw NonRetryable(WorkflowFailure("the bank refuses \(name)")) }
        }
    }
}

/// Its description is too short to be found in the failure of the workflow.
private struct Down: Error {}
private struct Outage: Error {}

private let brief = RetryPolicy(attemptCountMax: 3, initialBackoff: .milliseconds(100)).onMaxAttempts(.fail)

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
        for type in ["saga", "sagaAfterFee", "failedRefund"] {
            registry.register(type) { [bank] (context, _: Int) -> Int in
                if type == "sagaAfterFee" { try await bank.call("fee", in: context) }
                try await context.saga { saga in
                    try await saga.step("charge") { _ in
                    } undo: { _, token in
                        if bank.note("refund", token) == 1, type == "failedRefund" {
                            throw WorkflowFailure("no refunds today")
                        }
                    }
                    try await saga.step("ship", retry: brief) { _ in
                        throw Outage()
                    } undo: { _, _ in
                    }
                }
                return 0
            }
        }
        registry.register("terse") { (context, _: Int) -> Int in
            try await context.saga { saga in
                try await saga.step("charge", retry: brief) { _ -> Int in
                    throw Down()
                } undo: { _, _ in
                }
            }
        }
        registry.register("single") { (context, _: Int) -> Int in
            try await context.step("wire", retry: RetryPolicy.none.onMaxAttempts(.pause)) { () -> Int in throw Outage()
            }
        }
        registry.register("attempts") { (context, _: Int) -> Int in
            try await context.step("wire", retry: brief) { () -> Int in throw Outage() }
        }
        registry.register("oneAttempt", onMaxAttempts: .fail) { (context, _: Int) -> Int in
            try await context.step("wire", retry: .none) { () -> Int in throw Outage() }
        }
        registry.register("oneFinalAttempt", onMaxAttempts: .fail) { (context, _: Int) -> Int in
            try await context.step("wire", retry: .none) { () -> Int in throw NonRetryable(Outage()) }
        }
        registry.register("oneSlowAttempt") { (context, _: Int) -> Int in
            try await context.step("wire", retry: .none.onMaxAttempts(.fail)) { () -> Int in
                try await context.pause(for: .seconds(60))
                return 0
            }
        }
        registry.register("sleeper") { (context, _: Int) -> Int in
            try await context.sleep(for: .seconds(600))
            return 0
        }
        registry.register("rejected") { (_, _: Int) -> Int in throw WorkflowFailure("not approved") }
        for isReadOnly in [true, false] {
            registry.register(isReadOnly ? "checked" : "reserved") { (context, _: Int) -> Int in
                try await context.step("stock", isReadOnly: isReadOnly) {}
                return try await context.step("charge") { () -> Int in throw WorkflowFailure("declined") }
            }
        }
        registry.register("broken") { (_, _: Int) -> Int in throw Outage() }
        return registry
    }

    fileprivate func begin(_ type: String) throws {
        let input = Payload(data: Array("0".utf8))
        try call(StartWorkflowRequest(workflowID: "w", type: type, input: input, options: .init(idReuse: .allow)))
    }

    fileprivate func fail(_ type: String) throws {
        try begin(type)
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

    func test_aRefundedOrderIsNotResumed_andIsCopiedOnlyIfAllIsUndone() throws {
        for (type, action) in [("saga", "copy"), ("sagaAfterFee", "settle")] {
            try fail(type)
            XCTAssertThrowsError(try call(RepairRunRequest(workflowID: "w", allowsRepeats: true)))
            let plan = try call(PlanRepairRequest(workflowID: "w"))
            XCTAssertEqual(plan.advice?.action, action)
            XCTAssertEqual(try call(PlanCopyRequest(workflowID: "w")).plan?.needsRepeats, action != "copy")
            XCTAssertEqual(
                try call(PlanRepairRequest(workflowID: "w", eventID: plan.faultEventID)).brokenConditions,
                ["actsOnce", "notUndone"]
            )
        }
    }

    func test_aSagaCountsAsCompensatedWhateverItsError() throws {
        try fail("terse")
        XCTAssertEqual(try call(PlanRepairRequest(workflowID: "w")).advice?.action, "copy")
    }

    func test_aFailedRefundIsRetriedBeforeACopy() throws {
        try fail("failedRefund")
        let copy = PlanCopyRequest(workflowID: "w")
        XCTAssertEqual(try call(copy).plan?.obstacle.hasPrefix("The compensation 'undo charge'"), true)
        XCTAssertEqual(try call(PlanRepairRequest(workflowID: "w")).advice?.action, "repair")
        try call(RepairRunRequest(workflowID: "w"))
        try assertEnd(.failed)
        XCTAssertEqual(calls, ["refund": [2, 1]])
        XCTAssertEqual(try call(copy).plan?.obstacle, "")
    }

    func test_aPausedOrRunningSingleAttemptStaysInDoubtAfterItsRunHasEnded() throws {
        for type in ["single", "oneSlowAttempt"] {
            try begin(type)
            try assertEnd(.running)
            try call(
                Temporal.TerminateWorkflowExecutionRequest(
                    namespace: namespace, workflowExecution: .init(workflowID: "w")))
            XCTAssertEqual(try call(PlanRepairRequest(workflowID: "w")).brokenConditions, ["actsOnce"], type)
        }
    }

    func test_aFailedSingleAttemptRunsAgainOnlyWithConsent() throws {
        for (type, action) in [("attempts", "repair"), ("oneAttempt", "settle"), ("oneFinalAttempt", "dismiss")] {
            try fail(type)
            let plan = try call(PlanRepairRequest(workflowID: "w"))
            XCTAssertEqual(plan.advice?.action, action, type)
            XCTAssertEqual(plan.obstacle.contains("allows a single attempt"), type != "attempts", type)
        }
    }

    func test_aResetThatRepeatsNoStepNeedsNoConsent() throws {
        try fail("order")
        XCTAssertThrowsError(try call(RepairRunRequest(workflowID: "w", eventID: 2)))
        try begin("sleeper")
        try assertEnd(.running)
        try call(RepairRunRequest(workflowID: "w", eventID: 2))
    }

    func test_noRetryIsAdvisedOfWhatHasFailedOnPurpose() throws {
        for (type, action) in [
            ("payouts", "settle"), ("order", "settle"), ("rejected", "dismiss"), ("broken", "repair"),
        ] {
            try fail(type)
            XCTAssertEqual(try call(PlanRepairRequest(workflowID: "w")).advice?.action, action, type)
        }
    }

    func test_aFinalFailureIsAnOutcomeUnlessItLeavesSomethingInEffect() throws {
        for (type, isOutcome) in [
            ("rejected", true), ("checked", true), ("reserved", false), ("broken", false), ("attempts", false),
        ] {
            let formerCount = try call(GetOverviewRequest()).outcomeCount
            try fail(type)
            letTimePass(.seconds(2))
            let overview = try call(GetOverviewRequest())
            XCTAssertEqual(overview.outcomeCount - formerCount, isOutcome ? 1 : 0, type)
            XCTAssertEqual(overview.failures.map(\.type), isOutcome ? [] : [type])
        }
    }

    func test_decidingAgainGivesNewKeysAndNeedsConsent() throws {
        try fail("payouts")
        XCTAssertTrue(try call(PlanRepairRequest(workflowID: "w", decidesAgain: true)).needsRepeats)
        try call(RepairRunRequest(workflowID: "w", decidesAgain: true, steps: ["a", "c"]))
        try assertEnd(.completed)
        XCTAssertEqual(calls, ["a": [2, 2], "b": [1, 1], "c": [2, 2], "d": [1, 1]])
    }
}
