import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Resets of a run whose messages and children are in another shard.
final class RemoteResetTests: TwoShardsTestCase {
    func test_twoResetsWhileAStartIsInFlightKeepOneChild() throws {
        here.complete(here.take(), .startChild(far), .signal(to: far))
        receive(try first(in: here), in: there)
        reset(to: addResetPoint())
        here.complete(here.take(), cancelChild(far))
        reset(to: addResetPoint(), as: "again")
        settle()
        XCTAssertTrue(there.run(far).state.isCancelRequested)
        XCTAssertEqual(events("signal", of: far).count, 1)
        there.complete(there.take(far), .done)
        settle()
        XCTAssertEqual(events("child"), wholeChild)
        XCTAssertEqual(there.machine.runCount, 1)
    }

    func test_furtherResetsOfTheSameRunRepeatNoMessageThatWasInFlight() {
        there.start(far)
        here.complete(here.take(), .signal(to: far))
        let (point, base) = (addResetPoint(), here.run.state.runID)
        reset(to: point)
        reset(to: point, of: base, as: "before the answer")
        settle()
        reset(to: point, of: base, as: "after the answer")
        settle()
        XCTAssertEqual(events("signal", of: far).count, 1)
        XCTAssertEqual(events("external"), ["externalWorkflowExecutionSignaled"])
    }

    /// Before the second reset, the answer to the child's start has reached the runs with these numbers.
    private func assertChildSurvivesTwoResets(answered: [Int], isStartRecorded: Bool = false) throws {
        here.complete(here.take(), .startChild(far))
        if isStartRecorded { settle() }
        let (point, base) = (addResetPoint(), here.run)
        reset(to: point)
        let runs = [base, here.run]
        for number in answered { try settleNewest(or: runs[number]) }
        reset(to: point, of: base.state.runID, as: "second")
        try settleNewest(or: runs[1])
        settle()
        XCTAssertTrue(there.run(far).isRunning)
        there.complete(there.take(far), .done)
        settle()
        XCTAssertEqual(events("child"), wholeChild)
    }

    func test_aSecondResetSparesARecordedChild() throws {
        try assertChildSurvivesTwoResets(answered: [1], isStartRecorded: true)
    }
    func test_aSecondResetSparesAChildThatNoRunKnows() throws { try assertChildSurvivesTwoResets(answered: []) }
    func test_aSecondResetSparesAChildThatTheBaseKnows() throws { try assertChildSurvivesTwoResets(answered: [0]) }
    func test_aSecondResetSparesAChildThatTheFirstKnows() throws { try assertChildSurvivesTwoResets(answered: [1]) }
    func test_aSecondResetSparesAChildThatBothKnow() throws { try assertChildSurvivesTwoResets(answered: [0, 1]) }

    func test_aResetEndsTheChildOfASuccessorThatHasTheSameID() {
        here.complete(here.take(), .startChild(far))
        let (point, base) = (addResetPoint(), here.run.state.runID)
        here.signal("go")
        here.complete(here.take(), .continued)
        here.pass(1_000)
        here.complete(here.take(), .startChild(far))
        settle()
        XCTAssertTrue(there.run(far).isRunning)
        reset(to: point, of: base)
        settle()
        XCTAssertFalse(there.run(far).isRunning)
    }

    func test_aChildInFlightFromAfterTheResetPointKeepsRunning() {
        here.complete(here.take(), .startChild(far))
        reset(to: 4)
        settle()
        XCTAssertTrue(there.run(far).isRunning)
    }

    func test_theResetOfASuccessorDoesNotOvertakeItsPredecessor() throws {
        here.complete(here.take(), .startChild(far))
        settle()
        here.complete(here.take(), .continued)
        here.pass(1_000)
        here.complete(here.take(), .startChild(far))
        reset(to: addResetPoint())
        try settleNewest()
        settle()
        XCTAssertEqual(events("child"), ["childWorkflowExecutionStarted"])
        XCTAssertTrue(there.run(far).isRunning)
    }

    func test_aResetGetsTheFailureOfAStartInFlight() {
        there.start(far)
        here.complete(here.take(), .startChild(far))
        reset(to: addResetPoint())
        settle()
        XCTAssertEqual(events("child"), ["startChildWorkflowExecutionFailed"])
    }

    func test_aResetFindsTheEndOfAChainWhoseIDWasUsedAgain() {
        here.complete(here.take(), .startChild(far))
        settle()
        let point = addResetPoint()
        there.complete(there.take(far), .continued)
        there.pass(1_000)
        there.complete(there.take(far), .done)
        there.start(far)
        reset(to: point)
        settle()
        XCTAssertEqual(events("child"), wholeChild)
    }

    func test_anAdoptionFollowsABoundedNumberOfImportedRuns() throws {
        here.complete(here.take(), .startChild(far))
        settle()
        reset(to: addResetPoint())
        there.complete(there.take(far), .continued)
        there.pass(1_000)
        there.complete(there.take(far), .done)
        there.start(far)
        var remote = try first(in: here)
        guard case .adoption(var adoption)? = remote.message.content else { return XCTFail("no adoption is sent") }
        for (left, outcome) in [(Int32(1), MessageOutcome.continued), (0, .notFound)] {
            adoption.importedCount = Resets.importedRunCountMax - left
            (remote.key.id, remote.message.content) = (Int64(left), .adoption(adoption))
            XCTAssertEqual(receive(remote, in: there)?.outcome, outcome)
        }
    }

    func test_aResetHearsHowChildrenHaveEndedThatAreDeletedBeforeTheirAdoption() {
        let finished = ids(of: there)[1]
        here.complete(here.take(), .startChild(far), .startChild(finished))
        settle()
        reset(to: addResetPoint())
        there.complete(there.take(finished), .done)
        for id in [far, finished] { there.apply(.delete(execution: .init(workflowID: id))) }
        settle()
        XCTAssertEqual(
            events("child").dropFirst(2).sorted(),
            ["childWorkflowExecutionCompleted", "childWorkflowExecutionTerminated"])
        for id in [far, finished] { XCTAssertNil(there.machine.run(workflowID: id)) }
    }

    func test_aResetRepeatsNoSignalThatHasWaitedWithinItsGroup() {
        for (level, count): (UInt32, Int) in [(8, 2), (9, 1)] {
            begin(atLevel: level)
            let near = ids(of: here)[0]
            here.start(near)
            let protected = here.take(near)
            here.run(near).state.spoiltTaskCount = 100
            here.complete(here.take(), .signal(to: near))
            let point = addResetPoint()
            here.terminate()
            here.complete(protected)
            here.pass(1_000)
            reset(to: point)
            here.pass(1_000)
            XCTAssertEqual(here.events(near).count { $0 == "workflowExecutionSignaled" }, count)
        }
    }

    func test_aResetRepeatsNothingThatWasAnsweredAfterTheEnd() {
        let other = ids(of: there)[1]
        there.start(other)
        here.complete(here.take(), .startChild(far), .signal(to: other))
        let point = addResetPoint()
        here.terminate()
        settle()
        reset(to: point)
        settle()
        XCTAssertEqual(events("signal", of: other).count, 1)
        XCTAssertEqual(events("external"), ["externalWorkflowExecutionSignaled"])
        XCTAssertEqual(events("child"), ["childWorkflowExecutionStarted", "childWorkflowExecutionTerminated"])
        XCTAssertEqual(there.machine.runCount, 2)
    }
}
