import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Attempts, four timeouts, retries, heartbeats and cancellation of activities.
final class ActivityTests: XCTestCase {
    private let bench = Bench()

    private func begin(_ commands: Temporal.Command.Attributes...) {
        bench.start()
        let request = Temporal.RespondWorkflowTaskCompletedRequest(
            commands: commands.map { Temporal.Command(attributes: $0) })
        bench.apply(.completeWorkflowTask(.init(token: bench.take(), request: request)))
    }

    private func application(_ type: String = "Error", final: Bool = false, delay: Int64 = 0) -> Temporal.Failure {
        Temporal.Failure(
            message: "no",
            failureInfo: .applicationFailureInfo(
                .init(
                    type: type, nonRetryable: final, nextRetryDelay: delay == 0 ? nil : .init(milliseconds: delay))))
    }

    func test_theStartIsInTheHistoryOnlyWithTheEnd() {
        begin(.activity())
        XCTAssertTrue(bench.effects.contains(.activityQueued(1, scheduledEventID: 5)))
        let token = bench.takeActivity()
        XCTAssertEqual(bench.events.last, "activityTaskScheduled")
        bench.end(token)
        XCTAssertEqual(
            bench.events.suffix(3), ["activityTaskStarted", "activityTaskCompleted", "workflowTaskScheduled"])
        guard case .refused(.notFound) = bench.end(token) else { return XCTFail("a second report counts") }
    }

    func test_attemptsWaitLongerAndLongerAndLeaveNothing() {
        begin(.activity(retry: .init(maximumAttempts: 4)))
        let stored = bench.run.history.count
        for wait in [1_000, 2_000, 4_000] as [Int64] {
            bench.end(bench.takeActivity(), .failed, failure: application())
            XCTAssertEqual(bench.run.history.count, stored)
            bench.pass(wait - 1)
            XCTAssertFalse(bench.run.wholeState.activities[0].isQueued)
            bench.pass(1)
            XCTAssertTrue(bench.run.wholeState.activities[0].isQueued)
            XCTAssertTrue(bench.effects.contains(.activityQueued(1, scheduledEventID: 5)))
        }
        bench.end(bench.takeActivity(), .failed, failure: application())
        guard case .activityTaskFailedEventAttributes(let failed)? = bench.event(stored + 2),
            case .activityTaskStartedEventAttributes(let started)? = bench.event(stored + 1)
        else { return XCTFail("\(bench.events)") }
        XCTAssertEqual(failed.retryState, .maximumAttemptsReached)
        XCTAssertEqual(failed.startedEventID, stored + 1)
        XCTAssertEqual(started.attempt, 4)
        XCTAssertFalse(started.lastFailure.isEmpty)
    }

    func test_aResetBeginsTheAttemptsAgainOnlyIfThePolicyAllowsARetry() {
        for (attemptCountMax, open) in [(1, []), (2, [2])] as [(Int32, [Int32])] {
            let bench = Bench()
            bench.start()
            bench.complete(bench.take(), .activity(retry: .init(maximumAttempts: attemptCountMax)))
            let token = bench.takeActivity()
            bench.apply(.resetActivity(.init(request: .init(workflowID: "w", activityID: "a"))))
            bench.end(token, .failed, failure: application())
            XCTAssertEqual(bench.run.wholeState.activities.map(\.attempt), open)
        }
    }

    func test_whatIsNotRetried() {
        let policy = Temporal.RetryPolicy(nonRetryableErrorTypes: ["Broke"])
        for failure in [application(final: true), application("Broke"), .init(failureInfo: .canceledFailureInfo([]))] {
            let bench = Bench()
            bench.start()
            bench.complete(bench.take(), .activity(retry: policy))
            bench.end(bench.takeActivity(), .failed, failure: failure)
            guard case .activityTaskFailedEventAttributes(let failed)? = bench.event(7) else {
                return XCTFail("retried")
            }
            XCTAssertEqual(failed.retryState, .nonRetryableFailure)
        }
    }

    func test_theFailureMaySayWhenToTryAgain() {
        begin(.activity())
        bench.end(bench.takeActivity(), .failed, failure: application(delay: 60_000))
        bench.pass(59_999)
        XCTAssertFalse(bench.run.wholeState.activities[0].isQueued)
        bench.pass(1)
        XCTAssertTrue(bench.run.wholeState.activities[0].isQueued)
    }

    /// Each timeout, with what the activity has, when it strikes, and whether it is retried.
    func test_timeouts() {
        let once = Temporal.RetryPolicy(maximumAttempts: 1)
        let cases: [(Temporal.Command.Attributes, Bool, Int64, Temporal.TimeoutType, Temporal.RetryState)] = [
            (.activity(wait: 500), false, 500, .scheduleToStart, .timeout),
            (.activity(start: 700, retry: once), true, 700, .startToClose, .maximumAttemptsReached),
            (.activity(beat: 300, retry: once), true, 300, .heartbeat, .maximumAttemptsReached),
            (.activity(close: 900, start: 0), false, 900, .scheduleToStart, .timeout),
            (.activity(close: 900, start: 0), true, 900, .scheduleToClose, .timeout),
            // No time for another attempt.
            (.activity(close: 900, start: 800), true, 800, .scheduleToClose, .timeout),
        ]
        for (activity, isTaken, time, type, retryState) in cases {
            let bench = Bench()
            bench.start()
            bench.complete(bench.take(), activity)
            if isTaken { _ = bench.takeActivity() }
            bench.pass(time - 1)
            XCTAssertEqual(bench.run.wholeState.activities.count, 1, "\(type)")
            bench.pass(1)
            guard case .activityTaskTimedOutEventAttributes(let timedOut)? = bench.event(isTaken ? 7 : 6),
                let failure = try? Temporal.Failure(decoding: timedOut.failure),
                case .timeoutFailureInfo(let info) = failure.failureInfo
            else { return XCTFail("\(type): \(bench.events)") }
            XCTAssertEqual(info.timeoutType, type)
            XCTAssertEqual(timedOut.retryState, retryState, "\(type)")
        }
    }

    func test_heartbeatsKeepAnActivityAliveAndReachTheNextAttempt() throws {
        begin(.activity(start: 60_000, beat: 1_000))
        var token = bench.takeActivity()
        for beat in 1...5 {
            bench.pass(900)
            let heartbeat = ExecutionCommand.Heartbeat(target: .init(token: token), details: [UInt8(beat)])
            XCTAssertEqual(bench.apply(.heartbeat(heartbeat)), .heartbeat(isCancelRequested: false))
        }
        bench.pass(1_000)
        XCTAssertEqual(bench.run.wholeState.activities[0].attempt, 2)
        bench.pass(1_000)
        token = bench.takeActivity()
        XCTAssertEqual(try XCTUnwrap(bench.run.activities.taskAnswer(token)).heartbeatDetails, [5])
    }

    func test_cancellation() {
        begin(.activity("a"), .activity("b"))
        let token = bench.takeActivity(0)
        guard case .refused(.invalid) = bench.end(token, .canceled) else { return XCTFail("nobody asked for it") }
        bench.signal("stop")
        bench.complete(
            bench.take(), .requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: 5)),
            .requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: 6)))
        XCTAssertEqual(
            bench.events.suffix(4),
            [
                "activityTaskCancelRequested", "activityTaskCancelRequested", "activityTaskCanceled",
                "workflowTaskScheduled",
            ], "nobody had the second one")
        let heartbeat = ExecutionCommand.Heartbeat(target: .init(token: token))
        XCTAssertEqual(bench.apply(.heartbeat(heartbeat)), .heartbeat(isCancelRequested: true))
        XCTAssertEqual(bench.end(token, .canceled), .done)
        XCTAssertEqual(bench.events.suffix(2), ["activityTaskStarted", "activityTaskCanceled"])
    }

    func test_theWorkerThatSchedulesAnActivityMayBeginWithIt() {
        bench.start()
        guard
            case .completed(_, let tokens, _) = bench.complete(
                bench.take(), .activity("a", eager: true), .activity("b"))
        else { return XCTFail("not completed") }
        XCTAssertEqual(tokens.map(\.scheduledEventID), [5])
        XCTAssertEqual(
            bench.effects.filter { if case .activityQueued = $0 { true } else { false } },
            [.activityQueued(1, scheduledEventID: 6)])
        XCTAssertEqual(bench.end(tokens[0]), .done)
    }

    private func scheduleEagerly(_ task: TaskToken) -> [TaskToken] {
        let result = bench.complete(task, .activity("a", eager: true), .activity("b", eager: true))
        return if case .completed(_, let tokens, _) = result { tokens } else { [] }
    }

    func test_aRepeatedCompletionGetsTheSameAttemptsUntilTheirWorkerHasReported() {
        bench.start()
        var task = bench.take()
        let (tokens, events) = (scheduleEagerly(task), bench.events)
        XCTAssertEqual(tokens.count, 2)
        for _ in 0..<2 { XCTAssertEqual(scheduleEagerly(task), tokens) }
        XCTAssertEqual(bench.events, events)
        bench.pass(100)
        _ = bench.apply(.heartbeat(.init(target: .init(token: tokens[0]))))
        XCTAssertEqual(scheduleEagerly(task), [tokens[1]])
        task.check ^= 2
        XCTAssertEqual(scheduleEagerly(task), [])
    }

    func test_anEagerAttemptIsEitherReturnedOrDeliveredAgain() {
        bench.start()
        let task = bench.take()
        let tokens = scheduleEagerly(task)
        _ = bench.apply(.returnActivity(token: tokens[0]))
        XCTAssertEqual(scheduleEagerly(task), [tokens[1]])
        _ = bench.apply(.returnActivity(token: tokens[1]))
        XCTAssertNotEqual(bench.end(tokens[0]), .done)
        XCTAssertEqual(bench.end(tokens[1]), .done)
    }

    func test_anActivityCanBeEndedByItsID() {
        begin(.activity("a"))
        _ = bench.takeActivity()
        let target = ActivityTarget(workflowID: "w", activityID: "a")
        XCTAssertEqual(bench.apply(.endActivity(.init(target: target, content: [1]))), .done)
        XCTAssertTrue(bench.run.wholeState.activities.isEmpty)
    }

    func test_aTimeoutThatThePolicyExcludesIsNotRetried() {
        let bench = Bench()
        bench.start()
        bench.complete(bench.take(), .activity(retry: .init(nonRetryableErrorTypes: ["TemporalTimeout:StartToClose"])))
        _ = bench.takeActivity()
        bench.pass(10_000)
        XCTAssertEqual(bench.events.suffix(2), ["activityTaskTimedOut", "workflowTaskScheduled"])
    }

    func test_aFailureThatIsRepeatedByIDUsesUpOneAttempt() {
        let bench = Bench()
        bench.start()
        bench.complete(bench.take(), .activity("a"))
        _ = bench.takeActivity()
        for _ in 1...2 {
            bench.apply(.endActivity(.init(target: .init(workflowID: "w", activityID: "a"), outcome: .failed)))
        }
        XCTAssertEqual(bench.run.wholeState.activities.map(\.attempt), [2])
    }
}
