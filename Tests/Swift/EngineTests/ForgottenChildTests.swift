import RaftoralBase
import RaftoralEngineMessages
import XCTest

@testable import RaftoralEngine

/// The parent's group has lost the entry that started `far`.
final class ForgottenChildTests: TwoShardsTestCase {
    override func setUp() {
        super.setUp()
        here.complete(here.take(), .startChild(far))
        settle()
        let survivor = there
        begin(atLevel: Version.protocolLevel)
        there = survivor
        here.machine.rewinds.record(at: LogIndex(1 << 36))
        here.machine.rewinds.didSkip(indexCount: (1 << 36) - here.run.id.index.rawValue - 1)
        here.pass(1)
    }

    private func startAgain() {
        here.signal("other events")
        here.complete(here.take(), .startChild(far))
        settle()
    }

    func test_itIsStuckUntilItsParentAdoptsIt() {
        there.apply(.settleWaits(run: there.run(far).id.index, parentRewind: here.machine.rewinds.last))
        XCTAssertEqual(there.run(far).wait(awaitedMessage: nil)?.kind, .lost)
        startAgain()
        XCTAssertEqual(there.run(far).wait(awaitedMessage: nil)?.kind, .queuedWorkflowTask)
        there.complete(there.take(far), .done)
        settle()
        XCTAssertEqual(events("child"), wholeChild)
    }

    func test_oneThatHasEndedDoesNotRunAgain() {
        there.complete(there.take(far), .done)
        settle()
        startAgain()
        XCTAssertEqual(events("child"), wholeChild)
        XCTAssertEqual(there.machine.runCount, 1)
    }

    func test_itIsAdoptedOnce() {
        startAgain()
        startAgain()
        XCTAssertEqual(events("child"), ["childWorkflowExecutionStarted", "startChildWorkflowExecutionFailed"])
    }

    func test_itsEndIsNotTakenForThatOfAnotherChild() {
        here.complete(here.take(), .startChild(ids(of: there)[1]))
        settle()
        there.complete(there.take(far), .done)
        settle()
        XCTAssertEqual(events("child"), ["childWorkflowExecutionStarted"])
    }
}
