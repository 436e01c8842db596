import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// What operators do to activities.
final class ActivityControlTests: XCTestCase {
    private let bench = Bench()

    private func pause() { bench.apply(.pauseActivity(.init(request: .init(workflowID: "w", activityID: "a")))) }

    func test_aPausedActivityWaits() {
        bench.start()
        bench.complete(bench.take(), .activity("a"))
        let token = bench.takeActivity()
        pause()
        let heartbeat = ExecutionCommand.Heartbeat(target: ActivityTarget(token: token))
        XCTAssertEqual(bench.apply(.heartbeat(heartbeat)), .heartbeat(isCancelRequested: false, isPaused: true))
        bench.end(token, .failed, failure: .init(message: "no"))
        bench.pass(100_000)
        XCTAssertFalse(bench.run.wholeState.activities[0].isQueued)
        XCTAssertNil(bench.machine.nextDeadlineMilliseconds)
        bench.apply(.unpauseActivity(.init(request: .init(workflowID: "w", activityID: "a"))))
        XCTAssertEqual(bench.run.wholeState.activities[0].attempt, 2)
        bench.end(bench.takeActivity())
        XCTAssertEqual(bench.run.wholeState.activities, [])
    }

    func test_anActivityThatBeginsAnew() {
        bench.start()
        bench.complete(bench.take(), .activity("a"))
        bench.end(bench.takeActivity(), .failed, failure: .init(message: "no"))
        bench.pass(1_000)
        let token = bench.takeActivity()
        bench.apply(.resetActivity(.init(request: .init(workflowID: "w", activityID: "a", resetHeartbeat: true))))
        bench.apply(.heartbeat(.init(target: ActivityTarget(token: token), details: [1])))
        bench.end(token, .failed, failure: .init(message: "no"))
        bench.pass(1_000)
        XCTAssertEqual(bench.run.wholeState.activities[0].attempt, 2, "the second attempt has counted as the first")
        XCTAssertEqual(bench.run.wholeState.activities[0].heartbeatDetails, [])
        XCTAssertTrue(bench.run.wholeState.activities[0].isQueued)
    }

    func test_severalActivitiesChangeTogetherOrNotAtAll() {
        bench.start()
        bench.complete(bench.take(), .activity("a", close: 60_000), .activity("b"), .activity("c"))
        let before = bench.run.wholeState.activities
        var options = Temporal.UpdateActivityExecutionOptionsRequest(
            workflowID: "w", activityID: "a", updateMask: .init(paths: ["start_to_close_timeout"]))
        guard case .refused(.invalid) = bench.apply(.activityOptions(request: options, scheduledEventIDs: [5, 6]))
        else {
            return XCTFail("b is left without a timeout")
        }
        XCTAssertEqual(bench.run.wholeState.activities, before)

        // The step of a batch job has a command for each.
        let commands = ["a", "b"].map { id -> ExecutionCommand in
            options.activityID = id
            return .activityOptions(request: options)
        }
        let change = bench.machine.makeChange(.init(group: .firstWorkflows, index: 9, timeMilliseconds: bench.now))
        XCTAssertThrowsError(try commands.rehearseControls(in: bench.machine, change))
        XCTAssertEqual(bench.run.wholeState.activities, before)

        bench.end(bench.takeActivity())
        let reset = Temporal.ResetActivityExecutionRequest(workflowID: "w", activityID: "a", jitter: .init(seconds: 99))
        XCTAssertEqual(bench.apply(.resetActivity(request: reset, scheduledEventIDs: [5, 6, 7])), .done)
        XCTAssertEqual(Set(bench.run.activities.open.map(\.attemptMilliseconds) + [bench.now]).count, 3)
    }

    func test_optionsOfAnActivity() {
        bench.start()
        bench.complete(bench.take(), .activity("a"))
        func change(_ paths: [String], restore: Bool = false) -> ExecutionResult {
            let options = Temporal.ActivityOptions(
                taskQueue: .init(name: "other"), startToCloseTimeout: .init(milliseconds: 5_000),
                retryPolicy: .init(maximumAttempts: 3))
            return bench.apply(
                .activityOptions(
                    .init(
                        request: .init(
                            workflowID: "w", activityID: "a", activityOptions: options,
                            updateMask: .init(paths: paths), restoreOriginal: restore))))
        }
        guard case .options(let changed) = change(["start_to_close_timeout", "retry_policy.maximum_attempts"]) else {
            return XCTFail("not changed")
        }
        XCTAssertEqual(changed.startToCloseTimeout.milliseconds, 5_000)
        XCTAssertEqual(changed.retryPolicy?.maximumAttempts, 3)
        XCTAssertEqual(changed.taskQueue?.name, "q")
        guard case .options(let original) = change([], restore: true) else { return XCTFail("not restored") }
        XCTAssertEqual(original.startToCloseTimeout.milliseconds, 10_000)
        guard case .refused(.invalid) = change(["colour"]) else { return XCTFail("what is a colour?") }
    }

    func test_aPauseDoesNotFailTheActivity() {
        bench.start()
        bench.complete(bench.take(), .activity("a", close: 20_000, retry: .init(maximumAttempts: 2)))
        bench.end(bench.takeActivity(), .failed)
        bench.pass(1_000)
        let token = bench.takeActivity()
        pause()
        bench.end(token, .failed, failure: .init(message: "paused"))
        bench.pass(100_000)
        XCTAssertEqual(bench.events.last, "activityTaskScheduled")
        bench.apply(.unpauseActivity(.init(request: .init(workflowID: "w", activityID: "a"))))
        XCTAssertEqual(
            bench.events.suffix(2), ["activityTaskTimedOut", "workflowTaskScheduled"], "no attempt begins too late")
    }

    func test_changedOptionsReachTheAttemptThatWaits() {
        bench.start()
        bench.complete(bench.take(), .activity("a", retry: .init(initialInterval: .init(seconds: 30))))
        bench.end(bench.takeActivity(), .failed, failure: .init(message: "no"))
        let options = Temporal.ActivityOptions(
            startToCloseTimeout: .init(seconds: 99), retryPolicy: .init(initialInterval: .init(seconds: 1)))
        bench.apply(
            .activityOptions(
                .init(
                    request: .init(
                        workflowID: "w", activityID: "a", activityOptions: options,
                        updateMask: .init(paths: ["start_to_close_timeout", "retry_policy.initial_interval"])))))
        bench.pass(1_000)
        XCTAssertEqual(bench.run.activities.taskAnswer(bench.takeActivity())?.startToCloseTimeout?.seconds, 99)
    }

    func test_aPauseDoesNotRepeatAnActivityThatMayRunOnlyOnce() {
        bench.start()
        bench.complete(bench.take(), .activity("a", retry: .init(maximumAttempts: 1)))
        let token = bench.takeActivity()
        pause()
        bench.end(token, .failed)
        XCTAssertEqual(bench.events.suffix(2), ["activityTaskFailed", "workflowTaskScheduled"])
    }

    func test_otherOptionsKeepTheWaitThatAFailureHasAskedFor() {
        bench.start()
        bench.complete(bench.take(), .activity("a"))
        bench.end(
            bench.takeActivity(), .failed,
            failure: .init(failureInfo: .applicationFailureInfo(.init(nextRetryDelay: .init(seconds: 60)))))
        bench.apply(
            .activityOptions(
                .init(request: .init(workflowID: "w", activityID: "a", updateMask: .init(paths: ["heartbeat_timeout"])))
            ))
        XCTAssertEqual(bench.machine.nextDeadlineMilliseconds, bench.now + 60_000)
    }
}
