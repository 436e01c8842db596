import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// When ended calls expire, and what that means for the resets of their callers.
final class CallRetentionTests: XCTestCase {
    private let bench = Bench.withObjects()
    private let retention = Bench.callRetention
    private let a = callID("a")

    /// Event 4 precedes the call.
    private func completeCall(of id: String = "w") {
        if !bench.has(id) { bench.start(id) }
        bench.decide(.call(a), in: id)
        bench.work(a)
    }

    private func needsConsent(_ run: Execution, at eventID: Int64 = 4) -> Bool {
        let result = bench.reset(run, to: eventID)
        XCTAssertNotEqual(result.beginsRun, result.refuses("--allow-repeats"), "\(result)")
        return !result.beginsRun
    }

    func test_anIDActsOnceForTheRetentionAndTheStateStays() {
        bench.limit(.callRetention, to: 0)
        bench.call(a)
        bench.work(a)
        XCTAssertNil(bench.machine.objects.nextAwaitedMilliseconds)
        bench.idle(86_400_000)
        XCTAssertFalse(bench.call(a).beginsRun)
        bench.idle(60_000)
        XCTAssertTrue(bench.call(a).beginsRun)
        XCTAssertEqual(bench.log(), ["a"])
    }

    func test_aJumpOfTheClockDoesNotCount() {
        bench.didApply = nil
        completeCall()
        bench.decide(.done)
        let jump = TimeJump(fromMilliseconds: bench.now + 1, toMilliseconds: bench.now + 9 * retention)
        bench.machine.namespaces.jumps.all = [jump]
        bench.pass(9 * retention)
        XCTAssertTrue(bench.has(a))
        XCTAssertFalse(needsConsent(bench.run))
    }

    func test_eachCallerKeepsACallButNoSuccessorDoes() {
        completeCall()
        bench.idle(5 * retention)
        bench.start("joiner")
        bench.decide(.call(a), in: "joiner")
        bench.decide(.continued)
        bench.idle(5 * retention)
        bench.decide(.continued, in: "joiner")
        bench.idle(retention - 1)
        XCTAssertEqual(bench.machine.run(workflowID: a)?.state.status, .completed)
        bench.idle(3 * retention)
        XCTAssertFalse(bench.has(a))
    }

    func test_theRunsOfResetsKeepACallUntilTheyJoinIt() {
        completeCall()
        let first = bench.run
        for isFirst in [true, true, false] {
            XCTAssertFalse(needsConsent(isFirst ? first : bench.run))
            bench.idle(5 * retention)
        }
        bench.decide(.call(a))
        XCTAssertTrue(bench.events.contains("childWorkflowExecutionCompleted"))
    }

    func test_onlyAResetToBeforeAnExpiredCallNeedsConsent() {
        completeCall()
        bench.decide(.failedCall)
        let first = bench.run
        bench.idle(2 * retention)
        bench.limit(.callRetention, to: 86_400)
        XCTAssertTrue(needsConsent(first))
        XCTAssertFalse(needsConsent(first, at: first.history.count - 1))
        XCTAssertTrue(needsConsent(bench.run))
        XCTAssertTrue(needsConsent(first))
        XCTAssertTrue(bench.reset(first, to: 4, consents: true).beginsRun)
        completeCall()
        XCTAssertEqual(bench.log(), ["a", "a"])
    }

    func test_aCallThatAResetHasRemovedFromTheHistoryStillCounts() {
        completeCall()
        XCTAssertFalse(needsConsent(bench.run))
        bench.decide(.failedCall)
        bench.idle(2 * retention)
        XCTAssertTrue(needsConsent(bench.run, at: bench.run.history.count - 1))
    }

    func test_aDeletedCallCountsAsExpired() {
        completeCall()
        bench.apply(.delete(.init(execution: .init(workflowID: a))))
        XCTAssertFalse(bench.has(a))
        XCTAssertTrue(needsConsent(bench.run))
    }

    func test_theCallsOfDescendantsAndSuccessorsCount() {
        bench.start()
        let first = bench.run
        bench.decide(.continued)
        bench.idle(1_000)
        bench.decide(.startChild("child"))
        bench.decide(.startChild("grandchild"), in: "child")
        completeCall(of: "grandchild")
        XCTAssertTrue(needsConsent(first))
        XCTAssertTrue(needsConsent(bench.run))
        bench.decide(.write(nil))
        XCTAssertFalse(needsConsent(bench.run, at: bench.run.history.count - 1))
        XCTAssertTrue(needsConsent(bench.run))
    }
}

final class RemoteCallRetentionTests: TwoShardsTestCase {
    private var id = ""

    override func setUp() {
        super.setUp()
        for bench in [here, there] { bench.enableObjects() }
        id = (0..<40).map { callID("a", key: "\($0)") }.filter { there.machine.namespaces.standard.owns(id: $0) }[0]
    }

    private func pass(retentions: Int64) {
        for bench in [here, there] { bench.idle(retentions * Bench.callRetention) }
        settle()
    }

    func test_aCallerInAnotherShardKeepsItsCall() {
        here.decide(.call(id))
        pass(retentions: 0)
        there.idle()
        there.work(id)
        pass(retentions: 3)
        XCTAssertTrue(here.reset(here.run, to: 4).beginsRun)
        pass(retentions: 3)
        XCTAssertTrue(there.has(id))
        here.terminate()
        pass(retentions: 3)
        XCTAssertFalse(there.has(id))
    }

    func test_aParentInAnotherShardHearsOfTheCallsOfItsChild() {
        here.decide(.startChild(far))
        settle()
        there.decide(.call(id), in: far)
        settle()
        XCTAssertTrue(here.reset(here.run, to: 4).refuses("--allow-repeats"))
    }

    func test_aParentInAnotherShardHearsOfTheCompensationOfItsChild() {
        here.decide(.startChild(far))
        settle()
        there.decide(.call(id), in: far)
        there.decide(.undo(id + "-back"), in: far)
        settle()
        XCTAssertTrue(here.reset(here.run, to: 4, consents: true).refuses("a saga has called"))
    }
}
