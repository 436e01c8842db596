import RaftoralBase
import RaftoralModel
import RaftoralTelemetry
import XCTest

@testable import RaftoralRuntime

extension WorkflowSaga {
    /// A bound step whose compensation notes the result that it gets.
    fileprivate func noted(
        _ name: String, _ ledger: Ledger, timeout: Duration? = nil, retry: RetryPolicy = .brief,
        _ body: @escaping @Sendable () async throws -> Int = { 1 }
    ) async throws {
        try await step(name, timeout: timeout, retry: retry) { key in
            ledger.record("key \(key)")
            return try await body()
        } undo: { step, key in
            XCTAssertGreaterThan(ledger.count("key \(step.key)"), 0)
            XCTAssertEqual(ledger.count("key \(key)"), 0)
            ledger.record("undo \(name) \(step.result.map(String.init) ?? "nil")")
        }
    }
}

extension Ledger {
    fileprivate var effects: [String] { all.filter { !$0.hasPrefix("key ") } }
}

extension WorkflowContext {
    /// As a body that ignores its cancellation.
    fileprivate func work(seconds: UInt64) async {
        let execution = execution
        await withCheckedContinuation { continuation in
            run.scheduler.loop.start {
                _ = execution.value.runtime.clock.schedule(after: .seconds(seconds)) { continuation.resume() }
            }
        }
    }
}

final class BoundStepTests: XCTestCase {
    private let ledger = Ledger()

    private func saga(_ body: @escaping @Sendable (WorkflowContext, WorkflowSaga, Ledger) async throws -> Void)
        -> Pausing
    {
        Pausing { [ledger] context in
            try await context.saga { try await body(context, $0, ledger) }
            return 0
        }
    }

    func test_aResultAfterTheTimeoutCounts() throws {
        let (cluster, run) = try TestCluster.running(
            saga { context, saga, ledger in
                try await saga.noted("charge", ledger, timeout: .seconds(1), retry: .none) {
                    await context.work(seconds: 30)
                    return 1
                }
            })
        XCTAssertEqual(try cluster.outcome(run), "completed 0")
    }

    func test_aRegisteredCompensationWaitsForABodyThatHasTimedOut() throws {
        let code = saga { context, undo, ledger in
            undo("release") { _ in ledger.record("released") }
            try await context.step("reserve", timeout: .seconds(1), retry: .none.onMaxAttempts(.fail)) {
                await context.work(seconds: 30)
                ledger.record("reserved")
            }
        }
        _ = try TestCluster.running(code)
        XCTAssertEqual(ledger.all, ["reserved", "released"])
    }

    func test_aStepThatHasTimedOutIsUndoneAfterItsBodyHasEnded() throws {
        let code = saga { context, saga, ledger in
            try await saga.noted("charge", ledger, timeout: .seconds(1), retry: .none.onMaxAttempts(.fail)) {
                await context.work(seconds: 30)
                ledger.record("charged")
                throw Outage()
            }
        }
        let (cluster, run) = try TestCluster.running(code, until: .seconds(20))
        XCTAssertEqual(cluster[1].troubles[0]?.isOverdue, true)
        cluster.run()
        XCTAssertNil(cluster[1].troubles[0])
        XCTAssertEqual(ledger.effects, ["charged", "undo charge nil"])
        XCTAssertEqual(try cluster.run(run).records.map(\.key), ["charge", "undo charge"])
    }

    func test_theStepsOfCancelledTasksAreAwaitedRecordedAndUndone() throws {
        let code = Pausing { [ledger] context in
            try? await context.saga { saga in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for (name, seconds, timeout) in [("flight", 20, nil), ("car", 30, .seconds(60))]
                        as [(String, UInt64, Duration?)]
                    {
                        group.addTask {
                            try await saga.noted(name, ledger, timeout: timeout) {
                                await context.work(seconds: seconds)
                                ledger.record(name)
                                return 1
                            }
                            try await saga.noted("never begun", ledger)
                        }
                    }
                    group.addTask { try await saga.noted("paused", ledger) { throw Outage() } }
                    try await context.sleep(for: .seconds(10))
                    throw Declined()
                }
            }
            return try await context.next(WorkflowSignal<Int>("never"))
        }
        let (cluster, run) = try TestCluster.running(code)
        let effects = ["flight", "car", "undo paused nil", "undo car 1", "undo flight 1"]
        XCTAssertEqual(ledger.effects, effects)
        let before = ledger.all
        try cluster.restartOwner(of: run)
        XCTAssertEqual(ledger.all, before)
        XCTAssertEqual(try cluster.run(run).stalled, "")
    }

    func test_aSagaUndoesTheBoundStepsOfFinishedSagas_andEachOnce() throws {
        let (cluster, run) = try TestCluster.running(
            saga { context, outer, ledger in
                try await outer.noted("reserve", ledger)
                outer("unlock") { _ in ledger.record("unlock") }
                try await context.saga { inner in
                    try await inner.noted("charge", ledger)
                    inner("erase") { _ in ledger.record("erase") }
                }
                try await context.saga { try await $0.noted("ship", ledger) { throw WorkflowFailure("no address") } }
            })
        XCTAssertEqual(ledger.effects, ["undo ship nil", "erase", "undo charge 1", "unlock", "undo reserve 1"])
        XCTAssertEqual(try cluster.run(run).status, .failed)
    }

    func test_aCancellationDoesNotEndThePauseOfACompensation() throws {
        var registry = WorkflowRegistry()
        registry.register("code") { [ledger] (context: WorkflowContext, _: Int?) async throws in
            try await context.saga { saga in
                try await saga.step("charge") { _ in
                } undo: { charge, key in
                    XCTAssertNotNil(charge.result)
                    _ = try ledger.attempt("refund", key)
                }
                throw WorkflowFailure("sold out")
            }
        }
        let cluster = TestCluster(registry: registry)
        let run = try cluster.startRun("code")
        cluster.run()
        cluster.cancel()
        cluster.run()
        try cluster.restartOwner(of: run)
        XCTAssertEqual(cluster.pausedIDs(run), ["1/undo charge"], "it pauses without a choice")
        XCTAssertEqual(ledger.all.count, 43)
        ledger.record("repaired")
        try cluster.answer(in: run, .retry)
        XCTAssertEqual(ledger.all.last, "refund 44")
        XCTAssertEqual(try cluster.outcome(run), "failed sold out")
    }

    func test_aFailedCompensationIsNamed_andTheOthersStillRun() throws {
        var registry = WorkflowRegistry()
        registry.register(
            saga { context, saga, ledger in
                try await saga.noted("reserve", ledger)
                saga("unlock") { _ in throw WorkflowFailure("the lock is gone") }
                try await saga.step("charge") { _ in
                } undo: { _, _ in
                    throw WorkflowFailure("the card is closed")
                }
                _ = try await context.next(WorkflowSignal<Int>("approval"))
            })
        let lines = Ledger()
        let logger = RaftoralLogger(level: .warning) { lines.record($0.metadata["reason"] ?? "") }
        let cluster = TestCluster(registry: registry.logging(to: logger))
        let run = try cluster.startRun("code")
        cluster.run()
        cluster.cancel()
        cluster.run()
        let failure = #"step "undo charge" failed after 1 attempt: the card is closed"#
        let other = #"step "unlock" failed after 1 attempt: the lock is gone"#
        XCTAssertEqual(
            try cluster.outcome(run),
            "failed CompensationFailed: \(failure); \(other). The saga's error: cancelled")
        XCTAssertEqual(ledger.effects, ["undo reserve 1"])
        XCTAssertEqual(lines.all, [failure, other])
    }
}
