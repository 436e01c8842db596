import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Children that join a run in another shard.
final class RemoteJoinTests: TwoShardsTestCase {
    private var joining: Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: far, workflowType: .init(name: "t"), header: JoinHeader.allowed.added(to: [])))
    }

    private func assertEndArrives(line: UInt = #line) {
        there.complete(there.take(far), .done)
        settle()
        XCTAssertEqual(events("child"), wholeChild, line: line)
        XCTAssertEqual(there.machine.runCount, 1, line: line)
    }

    func test_aJoinerGetsTheEndOfARunningRun() {
        there.start(far)
        here.complete(here.take(), joining)
        settle()
        assertEndArrives()
    }

    func test_aJoinerGetsAnEarlierEndAfterTheStart() {
        there.start(far)
        there.complete(there.take(far), .done)
        here.complete(here.take(), joining)
        settle()
        XCTAssertEqual(events("child"), wholeChild)
        XCTAssertEqual(there.machine.runCount, 1)
    }

    func test_aJoinOutlastsAResetWhileItIsInFlight() {
        there.start(far)
        here.complete(here.take(), joining)
        reset(to: addResetPoint())
        settle()
        assertEndArrives()
    }

    func test_aRecordedJoinOutlastsAReset() {
        there.start(far)
        here.complete(here.take(), joining)
        settle()
        reset(to: addResetPoint())
        settle()
        assertEndArrives()
    }

    func test_aJoinerThatEndsBeforeTheAnswerLeavesTheRunAlone() {
        there.start(far)
        here.complete(here.take(), joining)
        here.terminate()
        settle()
        XCTAssertTrue(there.run(far).isRunning)
        XCTAssertEqual(there.run(far).joins.all, [])
    }

    // MARK: - A Swift parent that acts while its start is in flight

    private var parent: Execution { here.run(ids(of: here)[0]) }

    private func askForChild(type: String = "t") {
        here.apply(swift: .start(.init(workflowID: ids(of: here)[0], type: "F", version: 1, input: .null, owner: 1)))
        here.apply(
            swift: .delegation(.init(run: parent.id, epoch: 1, key: far, workflowID: far, type: type, taskQueue: "q")))
    }

    private func withdraw() {
        here.apply(swift: .delegation(.init(run: parent.id, epoch: 1, key: far, workflowID: far, withdraws: true)))
        settle()
    }

    func test_anEarlyWithdrawalEndsOnlyTheWaitForAJoinedChild() {
        there.start(far)
        askForChild()
        withdraw()
        XCTAssertEqual(parent.function?.record(at: 0)?.failure, "it was cancelled")
        XCTAssertFalse(there.run(far).state.isCancelRequested)
        XCTAssertEqual(there.run(far).joins.all, [])
    }

    func test_anEarlyWithdrawalCancelsAnOwnChild() {
        askForChild()
        withdraw()
        XCTAssertEqual(parent.function?.record(at: 0)?.isPending, true)
        XCTAssertTrue(there.run(far).state.isCancelRequested)
    }

    func test_aRefusalStallsTheParentAndFreesThePosition() {
        there.start(far)
        askForChild(type: "other")
        settle()
        XCTAssertEqual(StallCause(reason: parent.swift.stallReason), .refusedCall)
        XCTAssertNil(parent.function?.record(at: 0))
    }

    func test_aRefusalAfterACancellationBeginsAnotherEpoch() {
        there.start(far)
        askForChild(type: "other")
        here.apply(.cancel(.init(request: .init(workflowExecution: parent.execution))))
        settle()
        XCTAssertEqual(parent.swift.stallReason, "")
        XCTAssertEqual(parent.function?.epoch, 2)
        XCTAssertNil(parent.function?.record(at: 0))
    }
}
