import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

extension Bench {
    fileprivate var wait: Wait? { run.wait(awaitedMessage: nil) }

    fileprivate func failTask(_ cause: Temporal.WorkflowTaskFailedCause, _ message: String) {
        let request = Temporal.RespondWorkflowTaskFailedRequest(
            cause: cause, failure: Temporal.Failure(message: message).encoded())
        apply(.failWorkflowTask(.init(token: take(), request: request)))
    }

    fileprivate func timeOutTask() {
        _ = take()
        pass(700_000)
    }
}

extension Bench {
    fileprivate func beat(_ token: TaskToken, waitingFor subject: String? = nil, isStuck: Bool = false) {
        var metadata = ["encoding": Array(SDKName.workerWaitEncoding.utf8), "subject": Array((subject ?? "").utf8)]
        if isStuck { metadata["stuck"] = [1] }
        let details = Temporal.Payloads(payloads: [.init(metadata: metadata, data: Array("advice".utf8))]).encoded()
        apply(.heartbeat(target: .init(token: token), details: subject == nil ? [] : details))
    }
}

final class WaitTests: XCTestCase {
    func testTheWaitOfAWorkerShowsInsteadOfAnOverdueBodyAndEndsWithItsAttempt() {
        let bench = Bench()
        bench.start()
        let policy = Temporal.RetryPolicy(nonRetryableErrorTypes: [SDKName.ownTimeoutEntry])
        bench.complete(bench.take(), .activity(beat: 600_000, retry: policy))
        let token = bench.takeActivity()
        bench.pass(13_000)
        XCTAssertEqual(bench.wait?.kind, .stepOverdue)
        bench.beat(token, waitingFor: "the store")
        XCTAssertEqual(bench.wait?.kind, .activity)
        XCTAssertEqual(bench.wait?.awaitedByWorker, "the store")
        bench.pass(5_000)
        bench.beat(token, waitingFor: "the store", isStuck: true)
        XCTAssertEqual(bench.wait?.kind, .stepBlocked)
        XCTAssertEqual([bench.wait?.cause, bench.wait?.message], ["the store", "advice"])
        XCTAssertEqual(bench.wait?.sinceMilliseconds, 1_013_000)
        XCTAssertEqual(bench.run.wholeState.activities[0].heartbeatDetails, [], "no codec must meet it")
        bench.beat(token)
        bench.pass(11_000)
        XCTAssertEqual(bench.wait?.kind, .activity, "the body gets its whole timeout after the wait")
        bench.pass(2_000)
        XCTAssertEqual(bench.wait?.kind, .stepOverdue)
        bench.beat(token, waitingFor: "the store", isStuck: true)
        bench.end(token, .failed, failure: Temporal.Failure(message: "no"))
        bench.pass(2_000)
        _ = bench.takeActivity()
        XCTAssertEqual(bench.wait?.kind, .activity)
        XCTAssertEqual(bench.wait?.awaitedByWorker, "")
    }

    func testTheReportedCauseOutlastsTheTimeoutsOfFurtherAttempts() {
        let bench = Bench()
        bench.start()
        bench.failTask(.nonDeterministicError, String(repeating: "é", count: 10_000))
        XCTAssertEqual(bench.wait?.kind, .queuedWorkflowTask, "one failure may pass")
        for _ in 0..<3 { bench.timeOutTask() }
        bench.signal("more")
        XCTAssertEqual(bench.wait?.kind, .workflowTaskFails)
        XCTAssertEqual(bench.wait?.cause, Wait.nonDeterminism)
        XCTAssertEqual(bench.wait?.sinceMilliseconds, 1_000_000)
        XCTAssertEqual(bench.wait?.message.utf8.count, Trouble.messageByteCountMax + "…".utf8.count)
        bench.complete(bench.take())
        XCTAssertEqual(bench.wait?.kind, .signal)
        XCTAssertNil(bench.run.state.listedAttributes)
    }

    func testTasksThatOnlyTimeOutHaveThatCause() {
        let bench = Bench()
        bench.start()
        for _ in 0..<2 { bench.timeOutTask() }
        XCTAssertEqual(bench.wait?.cause, Wait.timeout)
        XCTAssertNotNil(bench.run.state.listedAttributes)
        bench.terminate()
        XCTAssertNil(bench.wait)
        XCTAssertNil(bench.run.state.listedAttributes)
    }

    func testEntriesOfLevel6RecordNothingAndTheAttemptStillTells() {
        let bench = Bench(level: 6)
        bench.start()
        for _ in 0..<2 { bench.failTask(.nonDeterministicError, "no") }
        XCTAssertNil(bench.run.state.trouble)
        XCTAssertEqual(bench.wait?.kind, .workflowTaskFails)
    }

    func testAFailingActivityComesBeforeAQueuedOneAndThatBeforeATimer() {
        let bench = Bench()
        bench.start()
        bench.complete(bench.take(), .timer("t", 9_000_000), .activity("a"), .activity("b"))
        let failure = Temporal.Failure(message: "no", failureInfo: .applicationFailureInfo(.init(type: "BankDown")))
        bench.end(bench.takeActivity(1), .failed, failure: failure)
        bench.pass(5_000)
        XCTAssertEqual(bench.wait.map { "\($0.kind) \($0.activityID)" }, "queuedActivity a")
        bench.end(bench.takeActivity(1), .failed, failure: failure)
        XCTAssertEqual(
            bench.wait.map { "\($0.kind) \($0.activityID) \($0.cause) \($0.attempt)" }, "activityFails b BankDown 3")
        bench.apply(.pauseActivity(.init(request: .init(workflowID: "w", activityID: "b"))))
        bench.end(bench.takeActivity(0))
        bench.complete(bench.take())
        XCTAssertEqual(bench.wait?.kind, .paused)
    }

    func testALargeFailureOfARetriedActivityKeepsItsName() {
        let bench = Bench()
        bench.start()
        bench.complete(bench.take(), .activity("a"))
        let failure = Temporal.Failure(
            message: "no", stackTrace: String(repeating: "x", count: Temporal.Failure.keptByteCountMax),
            failureInfo: .applicationFailureInfo(.init(type: "BankDown")))
        for _ in 0..<2 {
            bench.end(bench.takeActivity(0), .failed, failure: failure)
            bench.pass(5_000)
        }
        XCTAssertEqual(bench.wait.map { "\($0.kind) \($0.cause) \($0.message)" }, "activityFails BankDown no")
    }
}
