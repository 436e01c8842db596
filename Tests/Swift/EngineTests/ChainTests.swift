import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Runs that follow each other under one workflow id, and the waits before them.
final class ChainTests: XCTestCase {
    private let bench = Bench()

    func test_aSignalThatIsRepeatedAfterContinueAsNewArrivesOnce() {
        bench.start()
        bench.signal("s", requestID: "once")
        bench.complete(bench.take(), .continued)
        XCTAssertEqual(bench.signal("s", requestID: "once"), .done)
        XCTAssertEqual(bench.events, ["workflowExecutionStarted"])
    }

    func test_noRetryAndNoCronRunFollowsACancellationFromLevel9On() {
        let ends: [(Bool, Temporal.Command.Attributes?)] = [
            (true, .done), (true, nil), (false, nil),
        ]
        for level: UInt32 in [8, 9] {
            for (isCron, end) in ends {
                let bench = Bench(level: level)
                bench.request.workflowRunTimeout = .init(seconds: 100)
                if isCron { bench.request.cronSchedule = "@every 1s" } else { bench.request.retryPolicy = .init() }
                bench.start()
                let first = bench.run.state.runID
                bench.cancel()
                if let end { bench.complete(bench.take(), end) } else { bench.pass(200_000) }
                XCTAssertEqual(bench.run.isRunning, level == 8)
                XCTAssertEqual(bench.run.state.runID == first, level == 9)
            }
        }
    }

    func test_aSignalWithStartThatIsRepeatedAfterTheEndStartsNothing() {
        bench.start()
        let signal = Temporal.SignalWorkflowExecutionRequest(signalName: "s", requestID: "once")
        let first = bench.start(signal: signal, requestID: "once")
        bench.complete(bench.take(), .done)
        XCTAssertEqual(bench.start(signal: signal, requestID: "once"), first)
    }

    func test_aRepeatedEagerStartGetsItsTask() {
        bench.request.requestEagerExecution = true
        let first = bench.start()
        guard case .started(_, _, _, _?) = first else { return XCTFail("\(first)") }
        XCTAssertEqual(bench.start(), first)
    }

    func test_aCancellationAnUpdateAndASignalWithStartEndABackoff() {
        let calls: [(Bench) -> ExecutionResult] = [
            { $0.cancel() }, { $0.start(signal: .init(signalName: "s"), requestID: "second") },
            { $0.apply(.update(.init(request: .init(workflowExecution: .init(workflowID: "w"))))) },
        ]
        for call in calls {
            let bench = Bench()
            bench.request.workflowStartDelay = .init(milliseconds: 60_000)
            bench.start()
            bench.signal("waits")
            XCTAssertNil(bench.run.state.workflowTask)
            _ = call(bench)
            bench.complete(bench.take(), .timer("t", 1_000))
            XCTAssertEqual(bench.run.state.firstTaskMilliseconds, 0)
        }
    }

    func test_aCronRunBeginsWithTheFirstMemoAndContinueAsNewEndsTheSchedule() {
        bench.request.cronSchedule = "@every 5s"
        bench.request.memo = .init(fields: ["m": [1]])
        bench.start()
        bench.pass(5_000)
        bench.complete(
            bench.take(), .modifyWorkflowPropertiesCommandAttributes(.init(upsertedMemo: .init(fields: ["m": [2]]))),
            .done)
        XCTAssertEqual(bench.run.request.memo?.fields, ["m": [1]])
        bench.pass(5_000)
        bench.complete(bench.take(), .continued)
        bench.pass(1_000)
        bench.complete(bench.take(), .done)
        XCTAssertEqual(bench.run.state.status, .completed)
    }

    func test_aRunIDNamesOneRunUnlessTheRequestNamesTheChain() {
        bench.start()
        bench.complete(bench.take(), .continued)
        bench.start("sender")
        bench.complete(bench.take("sender"), .signal(to: "w", runID: "run-1"), .signal(to: "sender"))
        XCTAssertEqual(bench.events("sender").count { $0 == "signalExternalWorkflowExecutionFailed" }, 2)
        bench.apply(
            .terminate(
                .init(
                    request: .init(
                        workflowExecution: .init(workflowID: "w", runID: "run-1"), firstExecutionRunID: "run-1"))))
        XCTAssertEqual(bench.run.state.status, .terminated)
    }

    func test_aSignalWithStartMayHaveTheRequestIDOfTheStart() {
        bench.start(requestID: "same")
        for _ in 1...2 { bench.start(signal: .init(signalName: "s", requestID: "same")) }
        XCTAssertEqual(bench.events.count { $0 == "workflowExecutionSignaled" }, 1)
    }

    func test_anUpdateBringsOneCronRunForwardAndKeepsTheSchedule() {
        bench.request.cronSchedule = "@every 1h"
        bench.start()
        bench.apply(
            .update(
                .init(
                    request: .init(
                        workflowExecution: .init(workflowID: "w"), request: .init(meta: .init(updateID: "u"))))))
        bench.now += 1_000
        bench.complete(bench.take(), .done)
        XCTAssertTrue(bench.effects.contains { if case .updateRejected(1, "u", _) = $0 { true } else { false } })
        XCTAssertEqual(bench.machine.nextDeadlineMilliseconds, bench.now + 3_599_000)
    }

    func test_theFirstEventOfACronRunFitsIntoAnAnswer() {
        let large = [UInt8](repeating: 0, count: 1_500_000)
        (bench.request.cronSchedule, bench.request.input) = ("@every 1s", large)
        bench.start()
        bench.pass(1_000)
        bench.complete(bench.take(), .completeWorkflowExecutionCommandAttributes(.init(result: large)))
        bench.pass(1_000)
        bench.complete(bench.take(), .failWorkflowExecutionCommandAttributes(.init(failure: large)))
        XCTAssertEqual(bench.run.history.bytes.count / large.count, 2)
    }

    func test_aSwiftWorkflowThatIsCancelledInItsBackoffNeverBegins() {
        bench.request.cronSchedule = "@daily"
        bench.apply(.start(.init(runID: "r", request: bench.request, function: .init(version: 1, owner: 1, epoch: 1))))
        bench.cancel()
        XCTAssertEqual(bench.run.function?.status, .cancelled)
        XCTAssertNil(bench.machine.nextDeadlineMilliseconds)
    }
}
