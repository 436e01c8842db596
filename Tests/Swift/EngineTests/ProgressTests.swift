import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Nothing that callers send keeps a run from advancing.
final class ProgressTests: XCTestCase {
    private let bench = Bench()

    override func setUp() { bench.start() }

    // MARK: - Signals

    func test_aRunEndsAtItsSecondAttemptWhateverIsSignalled() {
        let first = bench.take()
        bench.signal("s", requestID: "1")
        XCTAssertEqual(bench.complete(first, .done), .refused(.invalid("UnhandledCommand")))
        XCTAssertEqual(bench.signal("s", requestID: "2"), .done, "no task is out")
        let second = bench.take()
        XCTAssertEqual(bench.signal("s", requestID: "3"), .refused(.closing))
        XCTAssertEqual(bench.signal("s", requestID: "1"), .done, "a repetition")
        bench.complete(second, .continued)
        XCTAssertEqual(bench.signal("s", requestID: "3"), .done)
        XCTAssertEqual(bench.events.count(where: { $0 == "workflowExecutionSignaled" }), 1)
    }

    func test_aRunThatChangesItsMindTakesSignalsAgain() {
        let first = bench.take()
        bench.signal("s")
        bench.complete(first, .done)
        bench.complete(bench.take(), force: true)
        _ = bench.take()
        XCTAssertEqual(bench.signal("s"), .done)
    }

    func test_aFloodOfSignalsSpoilsOnlyThreeTasksInARow() {
        for _ in 0..<WorkflowTaskPart.spoiltTaskCountMax {
            let task = bench.take()
            for _ in 0...Execution.bufferedEventCountMax { XCTAssertEqual(bench.signal("s"), .done) }
            XCTAssertEqual(bench.complete(task), .refused(.notFound("Workflow task not found.")))
        }
        let task = bench.take()
        XCTAssertEqual(bench.signal("s"), .refused(.closing))
        XCTAssertEqual(bench.complete(task), .completed(next: nil, activities: []))
    }

    func test_theSignalOfAnotherWorkflowWaitsForTheNextRun() {
        let first = bench.take()
        bench.signal("s")
        bench.complete(first, .continued)
        let second = bench.take()
        bench.start("sender", requestID: "other")
        bench.complete(bench.take("sender"), .signal(to: "w"))
        XCTAssertEqual(bench.run("sender").state.outbox.count, 1)
        XCTAssertEqual(bench.machine.dueRuns(at: bench.now, limit: 10), [], "the leader does not spin")
        bench.complete(second, .continued)
        bench.pass(50)
        XCTAssertEqual(bench.events, ["workflowExecutionStarted", "workflowExecutionSignaled"])
        XCTAssertTrue(bench.events("sender").contains("externalWorkflowExecutionSignaled"))
    }

    func test_signalIDsOutliveAChainOfRunsForAMinute() {
        for number in 0..<100 { bench.signal("s", requestID: "\(number)") }
        for _ in 0..<3 {
            bench.complete(bench.take(), .continued)
            bench.pass(19_000)
        }
        for number in 0..<100 { bench.signal("s", requestID: "\(number)") }
        XCTAssertFalse(bench.events.contains("workflowExecutionSignaled"))
        bench.pass(4_000)
        bench.complete(bench.take(), .continued)
        XCTAssertEqual(bench.run.state.signalRequestIDs.count, SignalPart.endedSignalCountMin)
    }

    func test_inheritedSignalIDsDoNotCountAgainstTheNextRun() {
        for number in 0..<SignalPart.signalCountMax { bench.signal("s", requestID: "\(number)") }
        guard case .refused(.invalid) = bench.signal("s", requestID: "next") else { return XCTFail("no limit") }
        bench.complete(bench.take(), .continued)
        XCTAssertEqual(bench.signal("s", requestID: "next"), .done)
        bench.signal("s", requestID: "0")
        XCTAssertEqual(bench.events.count(where: { $0 == "workflowExecutionSignaled" }), 1)
    }

    func test_signalsAreRefusedWhileTheirIDsFillTheRun() {
        let long = String(repeating: "x", count: 990)
        func fill(_ name: String) -> ExecutionResult? {
            (0..<9_000).lazy.map { self.bench.signal("s", requestID: "\(name)\($0)" + long) }.first { $0 != .done }
        }
        XCTAssertNil(fill("a"))
        bench.complete(bench.take(), .continued)
        guard case .refused(.exhausted)? = fill("b") else { return XCTFail("the ids have no bound") }
        bench.pass(61_000)
        XCTAssertEqual(bench.signal("s", requestID: "later"), .done)
    }

    // MARK: - Updates

    private let refused = Temporal.Command.Attributes.activity(start: 0)

    func test_anUpdateThatBreaksItsTaskFails() {
        bench.complete(bench.take())
        bench.update("u")
        guard case .refused(.invalid) = bench.complete(bench.take(), refused) else { return XCTFail("accepted") }
        XCTAssertTrue(bench.effects.contains(.updateAborted(1, updateID: "u")))
        XCTAssertEqual(bench.updateIDs(with: bench.take()), [])
    }

    func test_updatesThatBreakATaskTogetherAreTriedOneByOne() {
        bench.complete(bench.take())
        for id in ["a", "bad", "c"] { bench.update(id) }
        var (tasks, aborted): ([[String]], [String]) = ([], [])
        while bench.run.state.workflowTask != nil, tasks.count < 10 {
            let task = bench.take()
            let ids = bench.updateIDs(with: task)
            tasks.append(ids)
            if ids.contains("bad") {
                bench.complete(task, refused)
            } else {
                bench.complete(task, messages: ids.map { .acceptance($0) })
            }
            for case .updateAborted(_, let id) in bench.effects { aborted.append(id) }
        }
        XCTAssertEqual(tasks, [["a", "bad", "c"], ["a"], ["bad"], ["c"]])
        XCTAssertEqual(aborted, ["bad"])
    }

    func test_anUpdateWhoseCodeKeepsFailingFailsAtTheThirdAttempt() {
        bench.complete(bench.take())
        bench.update("u")
        for _ in 0..<3 {
            let task = bench.take()
            XCTAssertEqual(bench.updateIDs(with: task), ["u"])
            bench.fail(task)
        }
        XCTAssertEqual(bench.updateIDs(with: bench.take()), [])
    }

    func test_anUpdateWhoseCodeKeepsFailingFailsUnderSteadySignalsToo() {
        bench.complete(bench.take())
        bench.update("u")
        for number in 0..<4 {
            let task = bench.take()
            XCTAssertEqual(bench.updateIDs(with: task), ["u"])
            bench.signal("s\(number)")
            bench.fail(task)
        }
        XCTAssertTrue(bench.effects.contains(.updateAborted(1, updateID: "u")))
        XCTAssertEqual(bench.updateIDs(with: bench.take()), [])
    }

    func test_aRejectedUpdateLeavesAStartDelayAsItWas() {
        bench.request.workflowStartDelay = .init(seconds: 60)
        bench.start("late", requestID: "late")
        bench.update("u", of: "late")
        bench.complete(bench.take("late"), messages: [.rejection("u")], cached: true)
        XCTAssertEqual(bench.events("late"), ["workflowExecutionStarted"])
        bench.pass(60_000)
        XCTAssertEqual(bench.events("late"), ["workflowExecutionStarted", "workflowTaskScheduled"])
    }

    func test_aTaskThatBroughtEventsIsDiscardedOnlyIfTheWorkerCanTakeThemAgain() {
        bench.complete(bench.take(), .timer("t", 1_000))
        for canDiscard in [true, false] {
            let before = bench.events
            bench.update("u")
            let request = Temporal.RespondWorkflowTaskCompletedRequest(
                messages: [.rejection("u")], capabilities: .init(discardSpeculativeWorkflowTaskWithEvents: canDiscard))
            bench.apply(.completeWorkflowTask(.init(token: bench.take(), request: request)))
            XCTAssertEqual(bench.events == before, canDiscard)
        }
    }

    // MARK: - Answers that are too large

    private func failAsTooLarge() {
        bench.apply(.failWorkflowTask(.init(token: bench.take(), request: .init(cause: .grpcMessageTooLarge))))
    }

    func test_commandsThatFitNoRequestEndTheRunUnlessACallerMayBeTheCause() {
        bench.apply(.announceQuery(.init(run: 1, queryID: "q")))
        failAsTooLarge()
        XCTAssertTrue(bench.effects.contains(.queriesTooLarge(1)))
        bench.update("u")
        failAsTooLarge()
        XCTAssertTrue(bench.effects.contains(.updateAborted(1, updateID: "u")))
        XCTAssertTrue(bench.run.isRunning)
        failAsTooLarge()
        XCTAssertEqual(bench.run.state.status, .terminated)
    }

    func test_aQueryThatDoesNotFitIntoATaskIsLeftForTheNext() {
        let large = [UInt8](repeating: 1, count: 2 << 20)
        let answer = bench.run.workflowTask.answer(
            bench.take(), hasCache: false, queries: [("a", large), ("b", large), ("c", [1])])
        XCTAssertEqual(answer?.queries.keys.sorted(), ["a", "c"])
    }

    func test_eagerActivitiesThatDoNotFitBesideTheUpdatesAreQueued() {
        let task = bench.take()
        bench.update("u", input: [UInt8](repeating: 1, count: 2_000_000))
        let commands = ["a", "b", "c"].map { id in
            Temporal.Command(
                attributes: .scheduleActivityTaskCommandAttributes(
                    .init(
                        activityID: id, activityType: .init(name: "t"), input: [UInt8](repeating: 1, count: 950_000),
                        startToCloseTimeout: .init(seconds: 1), requestEagerExecution: true)))
        }
        let request = Temporal.RespondWorkflowTaskCompletedRequest(commands: commands, returnNewWorkflowTask: true)
        guard
            case .completed(.some, let eager, _) = bench.apply(
                .completeWorkflowTask(.init(token: task, request: request)))
        else { return XCTFail("no next task without a sticky queue") }
        XCTAssertEqual(eager.count, 2)
        XCTAssertTrue(bench.effects.contains(.activityQueued(1, scheduledEventID: 7)))
    }
}
