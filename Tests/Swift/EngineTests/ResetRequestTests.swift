import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

extension Bench {
    @discardableResult
    func resetRun(_ runID: String = "", to eventID: Int64, lastChildRuns: [String: String] = [:]) -> ExecutionResult {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w", runID: runID), workflowTaskFinishEventID: eventID)
        return apply(.reset(.init(runID: "reset", request: request, lastChildRuns: lastChildRuns)))
    }
}

/// A reset keeps what callers were told, and takes every point that readers see.
final class ResetRequestTests: XCTestCase {
    private var bench = Bench()

    func test_aRepeatedStartThatHadJoinedFindsTheNewRun() {
        bench.start()
        bench.complete(bench.take())
        bench.request.workflowIDConflictPolicy = .useExisting
        bench.request.onConflictOptions = .init(attachRequestID: true)
        bench.start(requestID: "joined")
        bench.resetRun(to: 4)
        XCTAssertTrue(bench.events.contains("workflowExecutionOptionsUpdated"))
        bench.complete(bench.take(), .done)
        bench.start(requestID: "joined")
        XCTAssertEqual(bench.run.state.runID, "reset")
    }

    func test_aResetIsOutdatedIfItsRunHasScheduledAStepSinceTheVerdict() {
        bench.start()
        bench.complete(bench.take())
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: 4)
        var reset = ExecutionCommand.Reset(runID: "reset", request: request, judgedProgress: bench.run.reset.progress)
        bench.signal("news")
        XCTAssertEqual(bench.run.reset.progress, reset.judgedProgress)
        bench.complete(bench.take(), .activity())
        XCTAssertEqual(bench.apply(.reset(reset)), .refused(.outdated))
        reset.judgedProgress = bench.run.reset.progress
        bench.apply(.reset(reset))
        XCTAssertEqual(bench.run.state.runID, "reset")
    }

    func test_anAdmittedUpdateGoesToTheNewRun() {
        bench.start()
        bench.complete(bench.take())
        bench.update("u")
        bench.resetRun(to: 4)
        XCTAssertEqual(bench.run.state.runID, "reset")
        XCTAssertEqual(bench.updateIDs(with: bench.take()), ["u"])
    }

    func test_anUpdateThatTheEndOfItsRunHasRefusedStaysRefused() {
        bench.start()
        bench.complete(bench.take())
        bench.update("u")
        bench.apply(.terminate(request: .init(workflowExecution: .init(workflowID: "w"))))
        bench.resetRun(to: 4)
        XCTAssertEqual(bench.updateIDs(with: bench.take()), [])
    }

    func test_aSignalOfTheRunBeforeStillCountsOnce() {
        bench.start()
        bench.signal("s", requestID: "once")
        bench.complete(bench.take(), .continued)
        bench.pass(1_000)
        bench.complete(bench.take())
        bench.resetRun(to: 4)
        bench.signal("s", requestID: "once")
        XCTAssertEqual(bench.events.suffix(2), ["workflowTaskFailed", "workflowTaskScheduled"])
    }

    func test_theTaskThatAWorkerHasIsAResetPoint() {
        for failureCount in 0...1 {
            bench = Bench()
            bench.start()
            for _ in 0..<failureCount { bench.fail(bench.take()) }
            _ = bench.take()
            bench.signal("buffered")
            let seen = bench.events
            for wrong in [bench.run.visibleEventCount + 2, .max, .min] { bench.resetRun(to: wrong) }
            XCTAssertEqual(bench.events, seen)
            bench.resetRun(to: bench.run.visibleEventCount)
            XCTAssertEqual(
                bench.events, seen + ["workflowTaskFailed", "workflowExecutionSignaled", "workflowTaskScheduled"])
        }
    }

    func test_aRunWhoseSuccessorIsDeletedCanBeReset() {
        for level in [7, Version.protocolLevel] {
            bench = Bench(level: level)
            bench.start()
            bench.complete(bench.take(), .continued)
            bench.apply(.delete(.init(execution: bench.run.execution)))
            XCTAssertEqual(
                bench.resetRun("run-1", to: 4),
                level == 7 ? .refused(.outdated) : .started(5, runID: "reset", isNew: true))
        }
    }
}
