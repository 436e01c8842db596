import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Starts, timers, signals and the ends of runs.
final class RunTests: XCTestCase {
    private let bench = Bench()

    func test_aRepetitionOfOneOfTheLastSignalsSucceedsAfterTheEnd() {
        let bench = Bench()
        bench.start()
        for number in 0...SignalPart.endedSignalCountMin { bench.signal("s", requestID: "\(number)") }
        bench.now += 61_000
        bench.complete(bench.take(), .done)
        let events = bench.events
        XCTAssertEqual(bench.signal("s", requestID: "1"), .done)
        for requestID in ["0", "new", ""] {
            XCTAssertEqual(
                bench.signal("s", requestID: requestID), .refused(.notFound("workflow execution already completed")))
        }
        XCTAssertEqual(bench.events, events)
    }

    func test_theIDOfARunningWorkflow() {
        XCTAssertEqual(bench.start(), .started(1, runID: "run-1", isNew: true))
        XCTAssertEqual(bench.start(), .started(1, runID: "run-1", isNew: true), "the same request")
        XCTAssertEqual(
            bench.start(requestID: "other"),
            .refused(.alreadyStarted(workflowID: "w", runID: "run-1", startRequestID: "r", firstRunID: "run-1")))
        bench.request.workflowIDConflictPolicy = .useExisting
        XCTAssertEqual(bench.start(), .started(1, runID: "run-1", isNew: false))
        bench.request.workflowIDConflictPolicy = .terminateExisting
        XCTAssertEqual(bench.start(), .started(5, runID: "run-5", isNew: true))
        XCTAssertEqual(bench.machine.run(1)?.state.status, .terminated)
        XCTAssertEqual(bench.machine.runningCount, 1)
    }

    func test_theIDOfAnEndedWorkflow() {
        let cases: [(Temporal.WorkflowIdReusePolicy, failed: Bool, completed: Bool)] = [
            (.unspecified, true, true), (.allowDuplicate, true, true), (.allowDuplicateFailedOnly, true, false),
            (.rejectDuplicate, false, false),
        ]
        for (policy, afterFailure, afterCompletion) in cases {
            for hasCompleted in [true, false] {
                let bench = Bench()
                bench.start()
                if hasCompleted { bench.complete(bench.take(), .done) } else { bench.terminate() }
                bench.request.workflowIDReusePolicy = policy
                let result = bench.start(requestID: "other")
                let isStarted = if case .started = result { true } else { false }
                XCTAssertEqual(isStarted, hasCompleted ? afterCompletion : afterFailure, "\(policy) \(hasCompleted)")
            }
        }
    }

    func test_aSignalMayStartTheWorkflow() {
        let signal = Temporal.SignalWorkflowExecutionRequest(signalName: "s")
        bench.start(signal: signal)
        XCTAssertEqual(
            bench.events, ["workflowExecutionStarted", "workflowExecutionSignaled", "workflowTaskScheduled"])
        XCTAssertEqual(bench.start(signal: signal, requestID: "2"), .started(1, runID: "run-1", isNew: false))
        XCTAssertEqual(bench.events.last, "workflowExecutionSignaled")
    }

    func test_aRepeatedSignalCountsOnce() {
        bench.start()
        for _ in 0..<3 { XCTAssertEqual(bench.signal("s", requestID: "1"), .done) }
        XCTAssertEqual(bench.events.filter { $0 == "workflowExecutionSignaled" }.count, 1)
        bench.terminate()
        guard case .refused(.notFound) = bench.signal("s") else { return XCTFail("a closed run takes a signal") }
        XCTAssertEqual(bench.cancel(), .done, "to cancel what has ended is no mistake")
    }

    func test_timersFireInTheirOrder() {
        bench.start()
        bench.complete(bench.take(), .timer("late", 2_000), .timer("soon", 1_000), .timer("now", 0))
        XCTAssertEqual(bench.machine.nextDeadlineMilliseconds, bench.now)
        bench.pass(5_000)
        let fired = (1...bench.run.history.count).compactMap { bench.event($0)?.firedTimerID }
        XCTAssertEqual(fired, ["now", "soon", "late"])
        XCTAssertNil(bench.machine.nextDeadlineMilliseconds)
    }

    func test_aTimerThatIsCancelledWhileItFiresHasNotFired() {
        bench.start()
        bench.complete(bench.take(), .timer("t", 1_000), force: true)
        let token = bench.take()
        bench.pass(1_000)
        let cancel = Temporal.Command.Attributes.cancelTimerCommandAttributes(.init(timerID: "t"))
        XCTAssertEqual(bench.complete(token, cancel, .done), .completed(next: nil, activities: []))
        XCTAssertEqual(bench.events.suffix(2), ["timerCanceled", "workflowExecutionCompleted"])
        guard case .timerCanceledEventAttributes(let cancelled)? = bench.event(bench.run.history.count - 1) else {
            return XCTFail("not cancelled")
        }
        XCTAssertEqual(cancelled.startedEventID, 5)
    }

    func test_aRunHasItsTime() {
        bench.request.workflowRunTimeout = .init(milliseconds: 3_000)
        bench.start()
        _ = bench.take()
        bench.signal("unseen")
        bench.pass(2_999)
        XCTAssertTrue(bench.run.isRunning)
        bench.pass(1)
        XCTAssertEqual(
            bench.events.suffix(4),
            ["workflowTaskStarted", "workflowTaskFailed", "workflowExecutionSignaled", "workflowExecutionTimedOut"])
        XCTAssertEqual(bench.run.state.status, .timedOut)
    }

    func test_aDelayedStartWaits() {
        bench.request.workflowStartDelay = .init(milliseconds: 1_000)
        bench.start()
        bench.signal("early")
        XCTAssertNil(bench.run.state.workflowTask)
        bench.pass(1_000)
        XCTAssertEqual(bench.events.last, "workflowTaskScheduled")
    }

    func test_belowLevel7EndedRunsAreForgottenInTheOrderOfTheirEnds() {
        let bench = Bench(level: 6)
        bench.machine.limits.endedCountMax = 2
        for number in 0..<5 {
            bench.start("w\(number)", requestID: "\(number)")
            let execution = Temporal.WorkflowExecution(workflowID: "w\(number)")
            bench.apply(.terminate(.init(request: .init(workflowExecution: execution))))
        }
        XCTAssertEqual(bench.machine.rememberedRuns.count, 5, "their starts may be repeated yet")
        bench.pass(61_000)
        bench.start("other", requestID: "other")
        bench.apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: "other")))))
        XCTAssertEqual(bench.machine.rememberedRuns.map(\.request.workflowID), ["w4", "other"])
        XCTAssertNil(bench.machine.run(workflowID: "w0"))
    }

    /// A machine that is made of what a store has does what the original does.
    func test_aMachineFromAStoreGoesOn() throws {
        bench.start()
        bench.complete(bench.take(), .activity(), .timer("t", 60_000))
        let token = bench.takeActivity()
        var rows: [StoredExecution] = []
        func save() {
            rows += bench.machine.takeChangedRuns()
            bench.machine.didStore()
        }
        save()
        bench.end(token)
        bench.signal("more")
        save()
        XCTAssertEqual(rows.map(\.events.firstID), [1, rows[0].events.lastID + 1], "each event is stored once")
        let copy = ExecutionMachine(group: .firstWorkflows)
        copy.restore(bench.machine.storedState)
        let stored = try Execution(of: rows[1].state, id: bench.run.id, history: rows.flatMap(\.events.bytes))
        copy.take(fetched: [stored], answers: [])
        let run = try XCTUnwrap(copy.run(workflowID: "w"))
        XCTAssertEqual(run.state, bench.run.state)
        XCTAssertEqual(run.history, bench.run.history)
        XCTAssertEqual(copy.nextDeadlineMilliseconds, bench.machine.nextDeadlineMilliseconds)
        XCTAssertEqual(run.byteCount, bench.run.byteCount)
    }

    /// Whatever numbers a client sends, no node may trap: all would, again at each start.
    func test_absurdTimesAndPoliciesDoNoHarm() {
        let longest = Temporal.Duration(seconds: .max, nanos: .max)
        bench.request.workflowStartDelay = longest
        bench.request.workflowRunTimeout = longest
        bench.request.workflowExecutionTimeout = Temporal.Duration(seconds: .min, nanos: .min)
        bench.start("far", requestID: "far")
        bench.request = Bench().request
        for coefficient in [Double.nan, .infinity, 1e300] {
            let bench = Bench()
            bench.start()
            let policy = Temporal.RetryPolicy(
                initialInterval: longest, backoffCoefficient: coefficient, maximumInterval: longest)
            bench.complete(bench.take(), .activity(retry: policy), .timer("t", .max))
            for _ in 0..<3 where bench.run.wholeState.activities[0].isQueued {
                bench.end(bench.takeActivity(), .failed)
            }
            XCTAssertTrue(bench.run.isRunning)
        }
    }

    func test_aHistoryHasAnEnd() {
        bench.start()
        for number in 0..<60_000 where bench.run.isRunning { bench.signal("s\(number)") }
        XCTAssertEqual(bench.run.state.status, .terminated)
        XCTAssertEqual(bench.run.history.count, 51_201)
    }

    func test_aFloodOfSignalsTakesTheTaskBack() {
        bench.start()
        let token = bench.take()
        for number in 0...100 { bench.signal("s\(number)") }
        XCTAssertEqual(bench.events[3], "workflowTaskFailed")
        XCTAssertTrue(bench.run.state.bufferedEvents.isEmpty)
        guard case .refused(.notFound) = bench.complete(token, .done) else { return XCTFail("it was taken back") }
    }

    func test_aFailedWorkflowIsTriedAgainInTheSameStep() throws {
        bench.request.retryPolicy = Temporal.RetryPolicy(maximumAttempts: 2)
        bench.request.input = [1, 2, 3]
        bench.start()
        let failure = Temporal.Failure(message: "no", failureInfo: .applicationFailureInfo(.init(type: "Error")))
        let fail = Temporal.Command.Attributes.failWorkflowExecutionCommandAttributes(.init(failure: failure.encoded()))
        let first = bench.run
        bench.complete(bench.take(), fail)
        guard case .workflowExecutionFailedEventAttributes(let failed)? = first.history.event(5)?.attributes,
            case .workflowExecutionStartedEventAttributes(let started)? = bench.event(1)
        else { return XCTFail("\(bench.events)") }
        XCTAssertEqual(failed.retryState, .inProgress)
        XCTAssertEqual(failed.newExecutionRunID, bench.run.state.runID)
        XCTAssertEqual(started.continuedExecutionRunID, "run-1")
        XCTAssertEqual(started.firstExecutionRunID, "run-1")
        XCTAssertEqual(started.attempt, 2)
        XCTAssertEqual(started.input, [1, 2, 3])
        XCTAssertEqual(bench.events, ["workflowExecutionStarted"], "it waits for its time")
        bench.pass(1_000)
        let second = bench.run
        bench.complete(bench.take(), fail)
        XCTAssertTrue(bench.run === second)
        guard case .workflowExecutionFailedEventAttributes(let last)? = bench.event(5) else { return XCTFail("no end") }
        XCTAssertEqual(last.retryState, .maximumAttemptsReached)
        XCTAssertEqual(bench.machine.runningCount, 0)
    }

    func test_aWorkflowContinuesAsNew() {
        bench.start()
        bench.now += 5_000
        bench.complete(
            bench.take(), .continueAsNewWorkflowExecutionCommandAttributes(.init(input: [7], backoffStartInterval: nil))
        )
        XCTAssertEqual(bench.machine.run(1)?.state.status, .continuedAsNew)
        guard case .workflowExecutionStartedEventAttributes(let started)? = bench.event(1) else {
            return XCTFail("no run")
        }
        XCTAssertEqual(started.input, [7])
        XCTAssertEqual(started.initiator, .workflow)
        XCTAssertEqual(bench.events, ["workflowExecutionStarted", "workflowTaskScheduled"])
        XCTAssertEqual(bench.machine.runningCount, 1)
    }
}
