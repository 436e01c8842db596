import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// The life of a workflow task: attempts, what comes while one is out, and the end of a run over unseen events.
final class WorkflowTaskTests: XCTestCase {
    private let bench = Bench()

    func test_aWorkflowRunsToItsEnd() {
        bench.start()
        XCTAssertEqual(bench.effects, [.workflowTaskQueued(1), .changed(1)])
        XCTAssertEqual(bench.complete(bench.take(), .done), .completed(next: nil, activities: []))
        XCTAssertEqual(bench.run.state.status, .completed)
        XCTAssertEqual(
            bench.events,
            [
                "workflowExecutionStarted", "workflowTaskScheduled", "workflowTaskStarted", "workflowTaskCompleted",
                "workflowExecutionCompleted",
            ])
    }

    func test_eventsBeforeTheTaskIsTakenShareIt() {
        bench.start()
        bench.cancel()
        let token = bench.take()
        XCTAssertEqual(
            bench.events.suffix(3),
            ["workflowTaskScheduled", "workflowExecutionCancelRequested", "workflowTaskStarted"])
        XCTAssertEqual(token.scheduledEventID, 2)
    }

    /// Activity a done, a signal, activity b done: the starts and the signal come first, then both ends.
    func test_whatComesWhileATaskIsOutIsPutInOrderBehindIt() throws {
        bench.start()
        bench.complete(bench.take(), .activity("a"), .activity("b"))
        let one = bench.takeActivity(0)
        let other = bench.takeActivity(1)
        bench.signal("wake")
        let token = bench.take()
        bench.end(one)
        bench.signal("again")
        bench.end(other)
        XCTAssertEqual(bench.events.last, "workflowTaskStarted", "nothing of it is in the history yet")
        bench.complete(token)
        XCTAssertEqual(
            bench.events.suffix(7),
            [
                "workflowTaskCompleted", "activityTaskStarted", "workflowExecutionSignaled", "activityTaskStarted",
                "activityTaskCompleted", "activityTaskCompleted", "workflowTaskScheduled",
            ])
        let count = bench.run.history.count
        guard case .activityTaskCompletedEventAttributes(let first)? = bench.event(count - 2),
            case .activityTaskCompletedEventAttributes(let second)? = bench.event(count - 1)
        else { return XCTFail("not the ends of the activities") }
        XCTAssertEqual([first.startedEventID, second.startedEventID], [count - 5, count - 3])
    }

    func test_aWorkflowDoesNotEndOverEventsThatItHasNotSeen() {
        bench.start()
        let token = bench.take()
        bench.signal("wait")
        XCTAssertEqual(bench.complete(token, .done), .refused(.invalid("UnhandledCommand")))
        XCTAssertTrue(bench.run.isRunning)
        XCTAssertEqual(
            bench.events.suffix(4),
            ["workflowTaskStarted", "workflowTaskFailed", "workflowExecutionSignaled", "workflowTaskScheduled"])
        XCTAssertEqual(bench.complete(bench.take(), .done), .completed(next: nil, activities: []))
    }

    /// Further attempts leave nothing: they have the ids that would be next.
    func test_furtherAttemptsLeaveNothingUntilOneIsCompleted() {
        bench.start()
        bench.fail(bench.take())
        let stored = bench.run.history.count
        for attempt in 2...5 {
            XCTAssertEqual(bench.run.state.workflowTask?.attempt, Int32(attempt))
            let token = bench.take()
            XCTAssertEqual(token.scheduledEventID, stored + 1)
            XCTAssertEqual(bench.events.suffix(2), ["workflowTaskScheduled", "workflowTaskStarted"])
            bench.fail(token)
            XCTAssertEqual(bench.run.history.count, stored)
        }
        bench.complete(bench.take(), .done)
        XCTAssertEqual(
            bench.events.suffix(4),
            ["workflowTaskScheduled", "workflowTaskStarted", "workflowTaskCompleted", "workflowExecutionCompleted"])
        guard case .workflowTaskScheduledEventAttributes(let scheduled)? = bench.event(stored + 1) else {
            return XCTFail("not the attempt")
        }
        XCTAssertEqual(scheduled.attempt, 6)
    }

    func test_anEventTakesThePlaceOfAFurtherAttempt() {
        bench.start()
        bench.fail(bench.take())
        bench.signal("wake")
        XCTAssertEqual(bench.run.state.workflowTask?.attempt, 1)
        XCTAssertEqual(bench.events.suffix(2), ["workflowExecutionSignaled", "workflowTaskScheduled"])
    }

    func test_aTaskThatTimesOutIsGivenToAnother() {
        bench.start()
        let token = bench.take()
        bench.pass(9_999)
        XCTAssertEqual(bench.run.state.workflowTask?.startedIndex, token.startedIndex)
        bench.pass(1)
        XCTAssertEqual(
            bench.events.suffix(3), ["workflowTaskStarted", "workflowTaskTimedOut", "workflowTaskScheduled"])
        guard case .refused(.notFound) = bench.complete(token, .done) else {
            return XCTFail("a late completion counts")
        }
    }

    /// The next task comes with the answer, to the worker that has the run in its cache, with the new events only.
    func test_aWorkerWithACacheGetsTheNextTaskAtOnce() throws {
        bench.start()
        let token = bench.take()
        bench.signal("wake")
        guard case .completed(let next?, _, _) = bench.complete(token, cached: true) else {
            return XCTFail("no next task")
        }
        let answer = try XCTUnwrap(bench.run.workflowTask.answer(next, hasCache: true))
        XCTAssertEqual(answer.previousStartedEventID, 3)
        XCTAssertEqual(answer.startedEventID, bench.run.visibleEventCount)
        let log = try XCTUnwrap(EventLog(answer.history))
        XCTAssertEqual(log.event(1)?.eventID, 4)
        XCTAssertEqual(log.event(log.count)?.eventType, .workflowTaskStarted)
        XCTAssertFalse(bench.effects.contains(.workflowTaskQueued(1)))
        bench.fail(next)
        XCTAssertNil(bench.run.state.sticky, "the cache may be what is wrong")
        XCTAssertEqual(bench.run.state.workflowTask?.attempt, 1)
    }

    func test_aTaskThatReachedNobodyIsHandedOutAgain() {
        bench.start()
        let lost = bench.take()
        bench.signal("meanwhile")
        XCTAssertEqual(bench.apply(.returnWorkflowTask(.init(token: lost))), .done)
        XCTAssertTrue(bench.effects.contains(.workflowTaskQueued(1)))
        bench.complete(bench.take(), .done)
        XCTAssertEqual(bench.events[2], "workflowExecutionSignaled")
        guard case .refused(.notFound) = bench.complete(lost, .done) else { return XCTFail("the lost task counts") }
    }

    func test_aWorkerCanAskForAnotherTask() {
        bench.start()
        bench.complete(bench.take(), force: true)
        XCTAssertEqual(bench.events.last, "workflowTaskScheduled")
        bench.complete(bench.take())
        XCTAssertEqual(bench.events.last, "workflowTaskCompleted")
    }

    func test_commandsThatCannotBeCarriedOutFailTheTaskAsAWhole() {
        let retry = Temporal.Command.Attributes.timer("t", 5)
        for commands in [[retry, retry], [.done, retry], [.activity(start: 0)], [.activity(), .activity()]] {
            let bench = Bench()
            bench.start()
            let token = bench.take()
            let request = Temporal.RespondWorkflowTaskCompletedRequest(
                commands: commands.map { Temporal.Command(attributes: $0) })
            guard case .refused(.invalid) = bench.apply(.completeWorkflowTask(.init(token: token, request: request)))
            else { return XCTFail("\(commands)") }
            XCTAssertEqual(bench.run.history.count, 4, "a further attempt, which is not stored")
            XCTAssertEqual(bench.events[3], "workflowTaskFailed")
            XCTAssertTrue(bench.run.wholeState.timers.isEmpty && bench.run.wholeState.activities.isEmpty)
        }
    }

    func test_aWaitingTaskLeavesAStickyQueueThatIsResetOnce() {
        let bench = Bench()
        bench.start()
        bench.complete(bench.take(), cached: true)
        bench.signal("s")
        for isQueuedAgain in [true, false] {
            bench.apply(.resetStickyQueue(.init(execution: bench.run.execution)))
            XCTAssertNil(bench.run.state.sticky)
            XCTAssertEqual(bench.effects.contains(.workflowTaskQueued(bench.run.id.index)), isQueuedAgain)
        }
    }
}
