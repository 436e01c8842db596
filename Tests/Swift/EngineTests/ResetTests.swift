import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

final class ResetTests: XCTestCase {
    private let bench = Bench()

    @discardableResult
    private func reset(
        to eventID: Int64, requestID: String = "again", excluding types: [Temporal.ResetReapplyExcludeType] = []
    ) -> ExecutionResult {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), reason: "why", workflowTaskFinishEventID: eventID,
            requestID: requestID, resetReapplyExcludeTypes: types)
        return bench.apply(.reset(.init(runID: "reset", request: request)))
    }

    func test_aRunningWorkflowGoesBack() {
        bench.start()
        bench.complete(bench.take(), .activity("a"), .timer("t", 60_000))
        bench.end(bench.takeActivity())
        bench.signal("kept")
        bench.complete(bench.take(), .activity("b"))
        // From the end of the second workflow task.
        let result = reset(to: 12)
        XCTAssertEqual(result, .started(bench.run.id.index, runID: "reset", isNew: true))
        XCTAssertEqual(reset(to: 12), result, "the same request")
        XCTAssertEqual(bench.machine.run(1)?.state.status, .terminated)
        XCTAssertEqual(
            bench.events.suffix(4),
            ["workflowExecutionSignaled", "workflowTaskStarted", "workflowTaskFailed", "workflowTaskScheduled"])
        XCTAssertEqual(bench.run.wholeState.activities, [])
        XCTAssertEqual(bench.run.wholeState.timers.map(\.timerID), ["t"])
        XCTAssertEqual(bench.run.state.previousStartedEventID, 3)
        bench.complete(bench.take(), .done)
        XCTAssertEqual(bench.run.state.status, .completed)
    }

    func test_whatCameLaterIsAppliedAgain() {
        for isExcluded in [false, true] {
            let bench = Bench()
            bench.start()
            bench.complete(bench.take(), .activity("a"))
            bench.signal("later")
            bench.complete(bench.take(), .done)
            let request = Temporal.ResetWorkflowExecutionRequest(
                workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: 4,
                resetReapplyExcludeTypes: isExcluded ? [.signal] : [])
            bench.apply(.reset(.init(runID: "reset", request: request)))
            XCTAssertEqual(
                bench.events,
                ["workflowExecutionStarted", "workflowTaskScheduled", "workflowTaskStarted", "workflowTaskFailed"]
                    + (isExcluded ? [] : ["workflowExecutionSignaled"]) + ["workflowTaskScheduled"])
            XCTAssertEqual(bench.machine.run(1)?.state.status, .completed, "an ended run stays as it is")
        }
    }

    func test_anActivityThatWasOpenBeginsAnew() {
        bench.start()
        bench.complete(bench.take(), .activity("a"), force: true)
        bench.complete(bench.take())
        reset(to: 8)
        bench.pass(0)
        XCTAssertTrue(bench.run.wholeState.activities[0].isQueued)
        bench.end(bench.takeActivity())
        XCTAssertEqual(bench.events.suffix(2), ["activityTaskStarted", "activityTaskCompleted"])
    }

    func test_aChildReportsToTheRunThatGoesOn() {
        let child = Temporal.Command.Attributes.startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: "c", workflowType: .init(name: "t")))
        for endsBefore in [true, false] {
            let bench = Bench()
            bench.start()
            bench.complete(bench.take(), child)
            bench.complete(bench.take())
            if endsBefore { bench.complete(bench.take("c"), .done) }
            let request = Temporal.ResetWorkflowExecutionRequest(
                workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: 9)
            bench.apply(.reset(.init(runID: "reset", request: request)))
            if !endsBefore {
                XCTAssertTrue(bench.run("c").isRunning)
                bench.complete(bench.take("c"), .done)
            }
            XCTAssertTrue(bench.events.contains("childWorkflowExecutionCompleted"), "\(endsBefore)")
        }
    }

    func test_theStartOfAWorkflowTask() {
        bench.start()
        bench.complete(bench.take())
        reset(to: 3)
        XCTAssertEqual(
            bench.events,
            [
                "workflowExecutionStarted", "workflowTaskScheduled", "workflowTaskStarted", "workflowTaskFailed",
                "workflowTaskScheduled",
            ])
    }

    func test_eventsThatEndNoWorkflowTask() {
        bench.start()
        bench.complete(bench.take(), .timer("t", 1))
        for id: Int64 in [-1, 0, 1, 2, 5, 6, .max] {
            guard case .refused(.invalid) = reset(to: id) else { return XCTFail("\(id)") }
        }
        XCTAssertTrue(bench.run.isRunning)
    }

    func test_theFailedTaskNamesItsOwnEventsWhenASignalLiesBetweenThem() {
        for (point, started): (Int64, Int64) in [(5, 4), (3, 3)] {
            bench.start(requestID: "\(point)")
            bench.signal("between")
            bench.complete(bench.take())
            reset(to: point, requestID: "\(point)")
            guard case .workflowTaskFailedEventAttributes(let failed)? = bench.event(started + 1) else {
                return XCTFail("\(bench.events)")
            }
            XCTAssertEqual([failed.scheduledEventID, failed.startedEventID], [2, started])
            bench.terminate()
        }
    }

    func test_aBufferedSignalIsReappliedOnce() {
        bench.start()
        bench.complete(bench.take(), force: true)
        _ = bench.take()
        bench.signal("buffered", requestID: "s")
        reset(to: 4)
        XCTAssertEqual(bench.events.suffix(2), ["workflowExecutionSignaled", "workflowTaskScheduled"])
        bench.signal("buffered", requestID: "s")
        XCTAssertEqual(bench.events.last, "workflowTaskScheduled")
    }

    func test_theParentOfAResetChildGetsTheResultOfTheNewRun() {
        bench.start("parent")
        bench.complete(bench.take("parent"), .startChild("w"))
        bench.complete(bench.take())
        reset(to: 4)
        bench.complete(bench.take(), .done)
        XCTAssertEqual(
            bench.events("parent").filter { $0.hasPrefix("child") },
            ["childWorkflowExecutionStarted", "childWorkflowExecutionCompleted"])
    }

    func test_aSignalThatWasOnItsWayIsAnsweredAndNotSentAgain() {
        bench.start("other")
        bench.start()
        bench.complete(bench.take(), .signal(to: "other"), force: true)
        XCTAssertEqual(bench.events.suffix(2), ["workflowTaskScheduled", "externalWorkflowExecutionSignaled"])
        reset(to: 7)
        XCTAssertEqual(bench.events.suffix(2), ["externalWorkflowExecutionSignaled", "workflowTaskScheduled"])
        XCTAssertEqual(bench.events("other").count { $0 == "workflowExecutionSignaled" }, 1)
    }

    func test_theResultOfAChildSurvivesTheReuseOfItsID() {
        bench.start()
        bench.complete(bench.take(), .startChild("c"))
        bench.complete(bench.take())
        bench.now += 1_000
        bench.complete(bench.take("c"), .continued)
        bench.complete(bench.take("c"), .done)
        bench.start("c")
        reset(to: 9)
        XCTAssertEqual(bench.events.suffix(2), ["childWorkflowExecutionCompleted", "workflowTaskScheduled"])
    }

    func test_theExecutionTimeoutBeginsAgain() {
        bench.request.workflowExecutionTimeout = .init(milliseconds: 5_000)
        bench.start()
        bench.complete(bench.take())
        bench.pass(5_000)
        reset(to: 4)
        XCTAssertEqual(bench.machine.nextDeadlineMilliseconds, bench.now + 5_000)
    }

    func test_aChildFromAfterTheResetPointDoesNotAnswerForItsReplacement() {
        bench.start()
        bench.complete(bench.take(), force: true)
        bench.complete(bench.take(), .startChild("old"))
        let oldEventID = bench.run.state.children[0].initiatedEventID
        reset(to: 4)
        bench.complete(bench.take(), .startChild("new"))
        bench.complete(bench.take("old"), .done)
        XCTAssertEqual(bench.run.state.children.map(\.initiatedEventID), [oldEventID])
    }

    func test_aChildThatEndsAgainAfterItsResetIsReportedOnce() {
        bench.start("parent")
        bench.complete(bench.take("parent"), .startChild("w"))
        let task = bench.take("parent")
        bench.complete(bench.take(), .done)
        reset(to: 4)
        bench.complete(bench.take(), .done)
        bench.complete(task)
        XCTAssertEqual(bench.events("parent").count { $0 == "childWorkflowExecutionCompleted" }, 1)
    }

    func test_aSecondResetFindsTheResultOfAChildOrIsRefused() {
        bench.start()
        bench.complete(bench.take(), .startChild("c"))
        bench.complete(bench.take())
        let (first, child) = (bench.run, bench.run("c").execution)
        reset(to: 9)
        bench.now += 1_000
        bench.complete(bench.take("c"), .continued)
        bench.complete(bench.take("c"), .done)
        bench.start("c")
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: first.execution, workflowTaskFinishEventID: 9)
        bench.apply(.reset(.init(runID: "second", request: request)))
        XCTAssertEqual(bench.events.suffix(2), ["childWorkflowExecutionCompleted", "workflowTaskScheduled"])
        bench.apply(.delete(.init(execution: child)))
        let result = bench.apply(.reset(.init(runID: "third", request: request)))
        guard case .refused(.precondition) = result else { return XCTFail("\(result)") }
    }

    func test_aSecondResetDoesNotStartAChildThatTheFirstHasTakenOver() {
        bench.start()
        bench.complete(bench.take(), .startChild("a"), .startChild("b"))
        bench.complete(bench.take())
        XCTAssertNil(bench.machine.run(workflowID: "b"))
        var request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: bench.run.execution, workflowTaskFinishEventID: 10)
        reset(to: 10)
        bench.pass(0)
        let child = bench.run("b").execution
        bench.complete(bench.take("b"), .done)
        let result = bench.apply(.reset(.init(runID: "second", request: request)))
        guard case .refused(.precondition) = result else { return XCTFail("\(result)") }
        request.workflowExecution = bench.run.execution
        bench.apply(.reset(.init(runID: "third", request: request)))
        bench.pass(0)
        XCTAssertEqual(bench.run.state.runID, "third")
        XCTAssertEqual(bench.run("b").execution, child)
    }

    func test_aLaterRunThatAResetTerminatesClosesItsChildren() {
        bench.start()
        let first = bench.run.execution
        bench.now += 1_000
        bench.complete(bench.take(), .continued)
        bench.complete(bench.take(), .startChild("c"))
        bench.apply(
            .reset(.init(runID: "reset", request: .init(workflowExecution: first, workflowTaskFinishEventID: 4))))
        bench.pass(0)
        XCTAssertEqual(bench.run("c").state.status, .terminated)
    }

    func test_aResetWhoseSignalsFitIntoNoHistoryLeavesTheWorkflowRunning() {
        bench.start()
        var request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: bench.run.execution, workflowTaskFinishEventID: 4)
        let signal = Temporal.SignalWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), signalName: "s", input: [UInt8](repeating: 0, count: 2_000_000))
        for _ in 0..<2 {
            bench.now += 1_000
            bench.complete(bench.take(), .continued)
            for _ in 0..<14 { bench.apply(.signal(.init(request: signal))) }
        }
        let live = bench.run
        let result = bench.apply(.reset(.init(runID: "reset", request: request)))
        guard case .refused(.precondition) = result else { return XCTFail("\(result)") }
        XCTAssertTrue(live.isRunning)
        request.resetReapplyExcludeTypes = [.signal]
        bench.apply(.reset(.init(runID: "reset", request: request)))
        XCTAssertEqual(bench.run.state.runID, "reset")
        XCTAssertTrue(bench.run.isRunning)
    }
}
