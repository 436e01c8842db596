import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// No reset goes back to before a call of a saga, or one that compensates.
final class SagaCallTests: XCTestCase {
    private let bench = Bench.withObjects()
    private let debit = callID("debit")
    private let refund = callID("refund")

    /// Event 4 precedes the debit. Returns the event of the task that has begun the refund.
    @discardableResult
    private func compensate(in id: String = "w") -> Int64 {
        if !bench.has(id) { bench.start(id) }
        bench.decide(.call(debit), in: id)
        bench.work(debit)
        bench.decide(.undo(refund), in: id)
        return lastTask(of: id)
    }

    private func lastTask(of id: String = "w") -> Int64 {
        let history = bench.run(id).history
        return (1...history.count).last { history[$0]?.eventType == .workflowTaskCompleted } ?? 0
    }

    private func isRefused(_ run: Execution, at eventID: Int64 = 4) -> Bool {
        let result = bench.reset(run, to: eventID, consents: true)
        XCTAssertNotEqual(result.beginsRun, result.refuses("a saga has called"), "\(result)")
        return !result.beginsRun
    }

    /// Returns whether the workflow has got the debit as its child.
    @discardableResult
    private func debitInSaga(of id: String, keys: String = "k", origin: String) -> Bool {
        var child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: debit, workflowType: .init(name: "Log"))
        let texts = ["raftoral-keys": keys, "raftoral-saga": origin]
        child.header = Temporal.Memo(fields: texts.mapValues { Temporal.Payload(data: Array($0.utf8)).encoded() })
            .encoded()
        if !bench.has(id) { bench.start(id) }
        bench.decide(.startChildWorkflowExecutionCommandAttributes(child), in: id)
        let history = bench.run(id).history
        return (1...history.count).contains { history[$0]?.eventType == .childWorkflowExecutionStarted }
    }

    func test_aCallWithinASagaForbidsEarlierPointsOfItsCallerAndTheParent() {
        bench.start()
        bench.decide(.startChild("child"))
        debitInSaga(of: "child", origin: "a")
        XCTAssertTrue(isRefused(bench.run("child")))
        XCTAssertTrue(isRefused(bench.run))
    }

    func test_noOtherRunWithTheSameKeysJoinsTheCallOfASaga() {
        XCTAssertTrue(debitInSaga(of: "first", origin: "a"))
        XCTAssertFalse(debitInSaga(of: "restarted", origin: "b"))
        bench.work(debit)
        XCTAssertFalse(debitInSaga(of: "restarted later", origin: "c"))
        XCTAssertTrue(debitInSaga(of: "repaired", origin: "a"))
        XCTAssertTrue(debitInSaga(of: "stranger", keys: "other", origin: "d"))
    }

    func test_anUnfinishedCompensationForbidsEachEarlierPoint() {
        let task = compensate()
        XCTAssertTrue(isRefused(bench.run))
        XCTAssertTrue(isRefused(bench.run, at: task))
    }

    func test_theRunOfALaterPointStillKnowsTheCompensation() {
        compensate()
        bench.work(refund)
        bench.decide(.write(nil))
        let base = bench.run
        let point = lastTask()
        XCTAssertFalse(isRefused(base, at: point))
        XCTAssertFalse(isRefused(base, at: point))
        XCTAssertTrue(isRefused(bench.run))
    }

    func test_theCompensationOfALaterRunCounts() {
        bench.start()
        let first = bench.run
        bench.decide(.call(debit))
        XCTAssertFalse(isRefused(first))
        compensate()
        XCTAssertTrue(isRefused(first))
        bench.work(refund)
        bench.decide(.continued)
        bench.idle(1_000)
        bench.decide(.write(nil))
        XCTAssertTrue(isRefused(first))
        XCTAssertFalse(isRefused(bench.run))
        XCTAssertTrue(isRefused(first))
    }

    func test_theCompensationOfADescendantCounts() {
        bench.start()
        bench.decide(.startChild("child"))
        bench.decide(.startChild("grandchild"), in: "child")
        compensate(in: "grandchild")
        XCTAssertTrue(isRefused(bench.run("child")))
        XCTAssertTrue(isRefused(bench.run))
        bench.decide(.write(nil))
        XCTAssertFalse(isRefused(bench.run, at: lastTask()))
        XCTAssertTrue(isRefused(bench.run))
    }

    func test_theCompensationWithinAJoinedCallDoesNotCount() {
        let outer = callID("outer", key: "other")
        bench.start()
        bench.decide(.call(outer))
        compensate(in: outer)
        XCTAssertTrue(isRefused(bench.run(outer), at: 5))
        XCTAssertFalse(isRefused(bench.run))
    }
}
