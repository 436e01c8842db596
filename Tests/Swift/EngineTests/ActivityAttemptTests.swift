import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Which attempts an activity gets when operators or the timeouts of its workflow step in.
final class ActivityAttemptTests: XCTestCase {
    private func pause(_ requestID: String = "", in workflowID: String = "") -> ExecutionCommand {
        .pauseActivity(.init(request: .init(workflowID: workflowID, activityID: "a", requestID: requestID)))
    }

    private func unpause(_ requestID: String, in workflowID: String = "") -> ExecutionCommand {
        .unpauseActivity(.init(request: .init(workflowID: workflowID, activityID: "a", requestID: requestID)))
    }

    private func change(_ path: String, to priority: Temporal.Priority, _ requestID: String = "") -> ExecutionCommand {
        .activityOptions(
            .init(
                request: .init(
                    activityID: "a", activityOptions: .init(priority: priority.encoded()),
                    updateMask: .init(paths: [path]), requestID: requestID)))
    }

    func test_aPauseGivesAStandaloneActivityNoFurtherAttempt() throws {
        for (bench, attempts, isRunning) in [(Bench(), 2, false), (Bench(), 3, true), (Bench(level: 7), 2, true)] {
            let run = try bench.startStandalone(attempts: Int32(attempts))
            bench.end(try bench.takeActivity(of: run), .failed)
            bench.pass(1_000)
            let second = try bench.takeActivity(of: run)
            bench.apply(pause())
            bench.end(second, .failed)
            XCTAssertEqual(run.state.status, isRunning ? .running : .failed)
        }
    }

    func test_aResetOfAStandaloneActivityOverrulesAnyFailureUnlessItHasOneAttempt() throws {
        for (bench, attempts, isRunning) in [(Bench(), 2, true), (Bench(), 1, false), (Bench(level: 7), 2, false)] {
            let run = try bench.startStandalone(attempts: Int32(attempts))
            let token = try bench.takeActivity(of: run)
            bench.apply(.resetActivity(.init(request: .init(activityID: "a"))))
            bench.end(token, .failed, failure: .init(failureInfo: .applicationFailureInfo(.init(nonRetryable: true))))
            XCTAssertEqual(run.activities.open.map(\.attempt), isRunning ? [1] : [])
        }
    }

    func test_aRepeatedCommandDoesNotUndoALaterOne() throws {
        for workflowID in ["", "w"] {
            let bench = Bench()
            bench.start()
            bench.complete(bench.take(), .activity("a"))
            let run = workflowID.isEmpty ? try bench.startStandalone() : bench.run
            func isPaused(after command: ExecutionCommand) -> Bool {
                XCTAssertEqual(bench.apply(command), .done)
                return run.activities.open.contains { $0.pause != nil }
            }
            for number in 0...8 {
                XCTAssertTrue(isPaused(after: pause("\(number)", in: workflowID)))
                XCTAssertFalse(isPaused(after: unpause("\(number)", in: workflowID)))
            }
            XCTAssertFalse(isPaused(after: pause("1", in: workflowID)))
            XCTAssertTrue(isPaused(after: pause("0", in: workflowID)), "it remembers 8 of each kind")
            XCTAssertTrue(isPaused(after: unpause("8", in: workflowID)))
        }
    }

    func test_thePartsOfAPriorityChangeOneByOneAndOnce() throws {
        let bench = Bench()
        _ = try bench.startStandalone()
        let first = change("priority.priority_key", to: .init(priorityKey: 1), "first")
        bench.apply(first)
        bench.apply(change("priority.fairnessKey", to: .init(priorityKey: 5, fairnessKey: "k")))
        bench.apply(change("priority.priority_key", to: .init(priorityKey: 2), "second"))
        XCTAssertTrue(bench.apply(change("priority.priority_key", to: .init(priorityKey: -1))).isInvalidRequest)
        guard case .options(let options) = bench.apply(first) else { return XCTFail("it has no options") }
        XCTAssertEqual(options.priority, Temporal.Priority(priorityKey: 2, fairnessKey: "k").encoded())
        let old = Bench(level: 7)
        _ = try old.startStandalone()
        XCTAssertTrue(old.apply(first).isInvalidRequest)
    }

    func test_anExecutionTimeoutEndsRetriesThatWouldComeTooLate() {
        for (bench, fails) in [(Bench(), true), (Bench(level: 7), false)] {
            bench.request.workflowExecutionTimeout = .init(seconds: 12)
            bench.start()
            bench.complete(bench.take(), .activity(retry: .init(initialInterval: .init(seconds: 30))))
            bench.end(bench.takeActivity(), .failed)
            XCTAssertEqual(bench.events.contains("activityTaskFailed"), fails)
        }
    }

    func test_aHeartbeatNamesTheWorkerIfThePollDidNot() throws {
        for (bench, identity) in [(Bench(), "first"), (Bench(level: 7), "")] {
            let run = try bench.startStandalone()
            let target = ActivityTarget(token: try bench.takeActivity(of: run))
            for name in ["first", "second"] { bench.apply(.heartbeat(.init(target: target, identity: name))) }
            XCTAssertEqual(run.activities.open.map(\.identity), [identity])
        }
    }

    func test_anActivityHasAPriorityIfItsCommandHadOne() {
        let empty = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "b", activityType: .init(name: "t"), startToCloseTimeout: .init(seconds: 1), priority: [])
        for (bench, isKept) in [(Bench(), true), (Bench(level: 7), false)] {
            bench.start()
            bench.complete(bench.take(), .activity(), .scheduleActivityTaskCommandAttributes(empty))
            XCTAssertEqual(bench.run.activities.open.map { $0.options.priority != nil }, [false, isKept])
        }
    }
}

extension Bench {
    func startStandalone(attempts: Int32 = 0) throws -> Execution {
        let request = Temporal.StartActivityExecutionRequest(
            activityID: "a", activityType: .init(name: "t"), taskQueue: .init(name: "q"),
            startToCloseTimeout: .init(seconds: 10), retryPolicy: .init(maximumAttempts: attempts))
        let result = apply(.startStandaloneActivity(.init(runID: "standalone", request: request)))
        guard case .started(let index, _, _, _) = result else { throw ExecutionRejection.invalid("\(result)") }
        return try XCTUnwrap(machine.run(index))
    }

    func takeActivity(of run: Execution, version: String = "") throws -> TaskToken {
        let activity = try XCTUnwrap(run.activities.open.first(where: \.isWaiting))
        let start = ExecutionCommand.StartActivity(
            run: run.id.index, scheduledEventID: activity.scheduledEventID, attempt: activity.attempt, version: version)
        let result = apply(.startActivity(start))
        guard case .task(let token) = result else { throw ExecutionRejection.invalid("\(result)") }
        return token
    }
}

extension ExecutionResult {
    var isInvalidRequest: Bool { if case .refused(.invalid) = self { true } else { false } }
}
