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
        XCTAssertFalse(bench.run.state.activities[0].isQueued)
        XCTAssertNil(bench.machine.nextDeadlineMilliseconds)
        bench.apply(.unpauseActivity(.init(request: .init(workflowID: "w", activityID: "a"))))
        XCTAssertEqual(bench.run.state.activities[0].attempt, 2)
        bench.end(bench.takeActivity())
        XCTAssertEqual(bench.run.state.activities, [])
    }

    func test_anActivityThatBeginsAnew() {
        bench.start()
        bench.complete(bench.take(), .activity("a"))
        bench.end(bench.takeActivity(), .failed, failure: .init(message: "no"))
        bench.pass(1_000)
        let token = bench.takeActivity()
        bench.apply(.resetActivity(.init(request: .init(workflowID: "w", activityID: "a"))))
        bench.end(token, .failed, failure: .init(message: "no"))
        bench.pass(0)
        XCTAssertEqual(bench.run.state.activities[0].attempt, 1)
        XCTAssertTrue(bench.run.state.activities[0].isQueued)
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
}
