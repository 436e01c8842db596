import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

private struct Undecided: Workflow {
    static let workflowType = "code"

    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int {
        try await context.step("charge", retry: .brief) { throw Outage() }
    }
}

private struct Failing: Workflow {
    static let workflowType = "code"
    static let onMaxAttempts = OnMaxAttempts.fail
    var retry = RetryPolicy.brief

    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int {
        try await context.step("charge", retry: retry) { throw Outage() }
    }
}

private struct Annotated: Workflow {
    static let onMaxAttempts: OnMaxAttempts? = .fail
    func run(_ input: Int, _ context: Context<Self>) async throws -> Int { input }
}

private struct Mistyped: Workflow {
    static let onMaxAttempts = "pause"
    func run(_ input: Int, _ context: Context<Self>) async throws -> Int { input }
}

final class PauseTests: XCTestCase {
    private let ledger = Ledger()
    private let failure = #"failed step "charge" failed after 3 attempts: Outage()"#

    private func charge(retry: RetryPolicy = .brief) -> Pausing {
        Pausing { [ledger] in try await $0.step("charge", retry: retry) { try ledger.attempt("charge", $0) } }
    }

    func test_aPauseOutlastsRestartsAndOwners_andARetryContinuesItsAttempts() throws {
        let (cluster, run) = try TestCluster.running(charge())
        let step = try XCTUnwrap(cluster.pausedSteps(run).first)
        XCTAssertEqual(cluster[1].machine.run(run.index)?.wait(awaitedMessage: nil)?.kind, .stepPaused)
        try cluster.restartOwner(of: run)
        try cluster.changeOwner(run, to: 2)
        cluster.run()
        XCTAssertEqual(cluster.pausedSteps(run), [step])
        XCTAssertEqual(ledger.all, ["charge 1", "charge 2", "charge 3"])

        // The owner is down when the answer comes.
        cluster.crash(2)
        cluster.answer(step, .retry)
        try cluster.restartOwner(of: run)
        XCTAssertEqual(ledger.all.suffix(4), ["charge 3", "charge 4", "charge 5", "charge 6"])
        XCTAssertEqual(cluster.answer(step, .retry), .done)
        XCTAssertNotEqual(cluster.answer(step, .fail), .done)
        cluster.run()
        XCTAssertEqual(ledger.all.count, 6, "an answer acts once")

        ledger.record("repaired")
        try cluster.answer(in: run, .retry)
        XCTAssertEqual(try cluster.outcome(run), "completed 1")
        cluster.expectEqualReplicas()
    }

    func test_eachAnswerWakesAParkedRun() throws {
        var limits = WorkflowLimits()
        limits.executingRunCountMax = 1
        for (answer, outcome) in [(StepAnswer.retry, "completed 1"), (.complete, "completed 7"), (.fail, failure)] {
            let ledger = Ledger()
            let code = Pausing { try await $0.step("charge", retry: .brief) { try ledger.attempt("charge", $0) } }
            let (cluster, run) = try TestCluster.running(code, limits: limits)
            _ = try cluster.startRun("code", id: "other")
            cluster.run()
            XCTAssertEqual(cluster[1].runtime?.parkedRunCount, 1)
            let park = ExecutionCommand.park(run: run.index, eventCount: 1)
            cluster.execute(park)
            XCTAssertEqual(cluster[1].machine.functions(ownedBy: 1).count, 1)
            ledger.record("repaired")
            cluster.answer(try XCTUnwrap(cluster.pausedSteps(run).first), answer, result: "7")
            cluster.execute(park)
            XCTAssertEqual(cluster[1].machine.functions(ownedBy: 1).count, 2, "a late command does not park it again")
            cluster.run()
            XCTAssertEqual(try cluster.outcome(run), outcome)
            XCTAssertEqual(ledger.count("charge 4"), answer == .retry ? 1 : 0)
        }
    }

    func test_aLateCopyOfItsCommandDoesNotPauseARetriedStep() throws {
        let (cluster, run) = try TestCluster.running(charge())
        let command = try XCTUnwrap(cluster.log.last).0
        cluster.answer(try XCTUnwrap(cluster.pausedSteps(run).first), .retry)
        XCTAssertEqual(cluster.apply(command), .alreadyRecorded)
        XCTAssertEqual(cluster.pausedIDs(run), [])
    }

    func test_theStepChoosesBeforeTheWorkflow_andWithoutAChoiceItPauses() throws {
        func pauses(_ workflow: some Workflow, namespace: OnMaxAttempts?) throws -> Bool {
            let (cluster, run) = try TestCluster.running(workflow, until: 0)
            if let namespace {
                cluster.execute(.updateNamespace(.init(data: [namespaceOnMaxAttemptsKey: namespace.rawValue])))
            }
            cluster.run()
            if cluster.pausedIDs(run) == ["0/charge"] { return true }
            XCTAssertEqual(try cluster.outcome(run), failure)
            XCTAssertEqual(cluster[1].machine.run(run.index)?.state.function?.hasUsedUpAttempts, true)
            return false
        }
        XCTAssertTrue(try pauses(Undecided(), namespace: nil))
        XCTAssertTrue(try pauses(Undecided(), namespace: .fail))
        XCTAssertFalse(try pauses(Failing(), namespace: .pause))
        XCTAssertTrue(try pauses(Failing(retry: .brief.onMaxAttempts(.pause)), namespace: .fail))
        XCTAssertTrue(try pauses(charge(), namespace: .fail))
        XCTAssertFalse(try pauses(charge(retry: .brief.onMaxAttempts(.fail)), namespace: .pause))
    }

    func test_theChoiceOfAWorkflowIsReadInEitherType_andAnyOtherIsReported() {
        XCTAssertEqual([Pausing.choice, Annotated.choice, Undecided.choice], [.pause, .fail, nil])
        XCTAssertEqual(
            [Pausing.mistakeInChoice, Annotated.mistakeInChoice, Undecided.mistakeInChoice], [nil, nil, nil])
        XCTAssertEqual(Mistyped.mistakeInChoice?.contains("has the type String"), true)
    }

    func test_finalFailuresAndSideEffectsReachTheCode() throws {
        let (cluster, run) = try TestCluster.running(
            Pausing { context in
                var count = 0
                for error in [Declined(), WorkflowFailure("no"), NonRetryable(Outage())] as [any Error] {
                    do {
                        try await context.step("charge", id: count, retry: .none) { () throws -> Void in throw error }
                    } catch {
                        count += 1
                    }
                }
                return (try? await context.sideEffect("draw") { () throws -> Int in throw Outage() }) ?? count
            })
        XCTAssertEqual(try cluster.outcome(run), "completed 3")
    }

    func test_aSingleAttemptThatHasTimedOutIsInDoubt() throws {
        let (cluster, run) = try TestCluster.running(
            Pausing { context in
                try await context.step("charge", timeout: .seconds(1), retry: .none) {
                    try await context.pause(for: .seconds(2))
                    return 1
                }
            })
        XCTAssertEqual(cluster.pausedSteps(run).map { $0.isOutcomeUnknown && $0.isSingleAttempt }, [true])
        XCTAssertEqual(cluster[1].machine.run(run.index)?.wait(awaitedMessage: nil)?.kind, .stepInDoubt)
    }

    func test_theOverallDeadlineEndsThePause_alsoAfterARetry() throws {
        let code = charge(retry: RetryPolicy(attemptCountMax: 3, durationMax: .seconds(60)))
        let (cluster, run) = try TestCluster.running(code, until: .seconds(30))
        cluster.clock.advance(to: .seconds(30))
        cluster.answer(try XCTUnwrap(cluster.pausedSteps(run).first), .retry)
        cluster.run()
        XCTAssertEqual(try cluster.outcome(run), failure.replacing("3", with: "6"))
        XCTAssertEqual(cluster.clock.now, .seconds(60))
    }

    func test_aCancellationEndsThePause() throws {
        let (cluster, run) = try TestCluster.running(charge())
        cluster.crash(1)
        cluster.cancel()
        try cluster.restartOwner(of: run)
        XCTAssertEqual(try cluster.outcome(run), "cancelled ")
        XCTAssertEqual(ledger.all.count, 3)
    }

    func test_aStepThatLosesARaceWhileItIsPausedNeverRunsAgain() throws {
        let charge = charge().code
        let (cluster, run) = try TestCluster.running(
            Pausing { context in
                try await withThrowingTaskGroup(of: Void.self) { group in
                    group.addTask { _ = try await charge(context) }
                    try await context.sleep(for: .seconds(10))
                    group.cancelAll()
                }
                return try await context.next(WorkflowSignal<Int>("never"))
            })
        XCTAssertEqual(cluster.pausedIDs(run), [])
        try cluster.restartOwner(of: run)
        XCTAssertEqual(ledger.all.count, 3)
        XCTAssertEqual(try cluster.run(run).awaitedMessage, "never")
    }

    func test_changedCodeCannotTakeThePositionOfAPausedStep() throws {
        let (cluster, run) = try TestCluster.running(charge())
        for code in [Pausing { try await $0.step("other") { 1 } }, Pausing { _ in 1 }] {
            cluster.registry.register(code)
            try cluster.restartOwner(of: run)
            XCTAssertTrue(try cluster.run(run).stalled.contains(#"the step "charge" has paused there"#))
        }
        let old = charge().code
        cluster.registry.register(Pausing { try $0.patched("new") ? 2 : try await old($0) })
        try cluster.restartOwner(of: run)
        try cluster.answer(in: run, .complete, result: "7")
        XCTAssertEqual(try cluster.outcome(run), "completed 7")
    }
}
