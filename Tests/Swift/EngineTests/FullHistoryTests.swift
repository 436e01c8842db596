import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// The run `w` is that of a function, and its history may have 100 events and 64 KiB.
final class FullHistoryTests: TwoShardsTestCase {
    private let large = [UInt8](repeating: 1, count: 2_000)

    override func begin(atLevel level: UInt32) {
        super.begin(atLevel: level)
        here.run.state.sdkFormat = 3
        setLimits(eventCount: 100, byteCount: 64 << 10)
        here.run.state.limitsBox = here.machine.namespaces.standard.runLimits.map { .limits($0) }
    }

    private func setLimits(eventCount: Int64, byteCount: Int64) {
        here.apply(.limitNamespace(.init(limits: ["history_events": eventCount, "history_bytes": byteCount])))
    }

    private func raiseLimits() { setLimits(eventCount: 1_000, byteCount: 1 << 20) }

    /// Completes the next task with so many markers that the history has at least `count` events.
    private func fill(to count: Int64, byteCount: Int = 0) {
        let markers = (here.run.history.count + 2..<count).map { _ in
            Temporal.Command(attributes: .recordMarkerCommandAttributes(.init(markerName: "m")))
        }
        let bulk = Temporal.Command(
            attributes: .recordMarkerCommandAttributes(
                .init(markerName: "m", details: ["d": [UInt8](repeating: 1, count: byteCount)])))
        here.apply(.completeWorkflowTask(.init(token: here.take(), request: .init(commands: markers + [bulk]))))
    }

    private var waitKind: Wait.Kind? { here.run.wait(awaitedMessage: nil)?.kind }

    private func isRefused(_ result: ExecutionResult, naming flag: String) -> Bool {
        if case .refused(.precondition(let reason)) = result { reason.contains(flag) } else { false }
    }

    func test_signalsAndUpdatesAreRefusedNearTheLimitUntilItIsRaised() {
        XCTAssertEqual(here.signal("s", requestID: "first"), .done)
        fill(to: 90)
        XCTAssertTrue(isRefused(here.signal("s", requestID: "second"), naming: "--max-history-events"))
        XCTAssertTrue(isRefused(here.update("u"), naming: "--max-history-events"))
        XCTAssertEqual(here.signal("s", requestID: "first"), .done)
        XCTAssertEqual(waitKind, .historyFull)
        raiseLimits()
        XCTAssertEqual(here.signal("s", requestID: "second"), .done)
        XCTAssertEqual(events("signaled").count, 2)
    }

    func test_theLimitsOfSignalsAndUpdatesNameTheirRemedies() {
        here.apply(.limitNamespace(.init(limits: ["signals": 1, "updates": 1])))
        here.run.state.limitsBox = here.machine.namespaces.standard.runLimits.map { .limits($0) }
        here.signal("s", requestID: "first")
        XCTAssertTrue("\(here.signal("s", requestID: "second"))".contains("--max-signals"))
        here.update("first")
        XCTAssertTrue(isRefused(here.update("second"), naming: "--max-updates"))
    }

    func test_theSizeCountsAsTheEventsDo() {
        fill(to: 5, byteCount: 60 << 10)
        XCTAssertTrue(isRefused(here.signal("s"), naming: "--max-history-bytes"))
    }

    func test_aFullRunRecordsItsCancellationAndCompensatesAfterARaise() {
        here.complete(here.take(), .activity("book"))
        here.end(here.takeActivity())
        fill(to: 120)
        here.cancel()
        XCTAssertEqual(events("cancel"), ["workflowExecutionCancelRequested"])
        guard case .refused(.invalid(let reason)) = here.complete(here.take(), .activity("undo")) else {
            return XCTFail("a full history takes a step")
        }
        XCTAssertTrue(reason.contains("--max-history-events"), reason)
        XCTAssertEqual(waitKind, .historyFull)
        raiseLimits()
        here.complete(here.take(), .activity("undo"))
        XCTAssertEqual(here.run.activities.open.map(\.id), ["undo"])
    }

    func test_aFullRunMayEnd() {
        fill(to: 120)
        here.cancel()
        here.complete(here.take(), .done)
        XCTAssertEqual(here.run.state.status, .completed)
    }

    func test_largeResultsOfChildrenAndSignalsOfOtherRunsWaitForRoom() throws {
        let (near, small) = (ids(of: here)[0], ids(of: here)[1])
        here.complete(here.take(), .startChild(near), .startChild(small), .startChild(far))
        settle()
        fill(to: 120)
        let result = Temporal.Command.Attributes.completeWorkflowExecutionCommandAttributes(.init(result: large))
        here.complete(here.take(near), result)
        here.complete(here.take(small), .done)
        there.complete(there.take(far), result)
        XCTAssertNil(receive(try first(in: there), in: here))
        let sender = ids(of: here)[2]
        here.start(sender)
        here.complete(here.take(sender), .signal(to: "w"))
        XCTAssertEqual(events("childworkflowexecutioncompleted").count, 1)
        XCTAssertEqual(events("signaled"), [])
        raiseLimits()
        here.pass(1_000)
        settle()
        XCTAssertEqual(events("childworkflowexecutioncompleted").count, 3)
        XCTAssertEqual(events("signaled").count, 1)
    }

    func test_aFullHistoryRecordsASmallResultAndPausesTheStepOfALargeOne() {
        here.complete(here.take(), .activity("small"), .activity("large"))
        let (first, second) = (here.takeActivity(0), here.takeActivity(1))
        here.signal("s")
        fill(to: 12, byteCount: 64 << 10)
        here.apply(.endActivity(.init(target: ActivityTarget(token: first), outcome: .completed, content: [1])))
        here.apply(.endActivity(.init(target: ActivityTarget(token: second), outcome: .completed, content: large)))
        XCTAssertEqual(here.run.activities.open.map(\.id), ["large"])
        XCTAssertEqual(here.run.pausedSteps.map(\.id), ["large"])
    }

    func test_commandsThatExceedARequestOnlyFailTheTask() {
        here.apply(.failWorkflowTask(.init(token: here.take(), request: .init(cause: .grpcMessageTooLarge))))
        XCTAssertTrue(here.run.isRunning)
    }

    func test_level10TerminatesTheRun() {
        begin(atLevel: Version.applicationsLevel)
        fill(to: 120)
        XCTAssertEqual(here.run.state.status, .terminated)
    }

    func test_aChildInAnotherShardIsDelayed() {
        let delay = Temporal.Payload(data: Array("3000".utf8)).encoded()
        var child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: far, workflowType: .init(name: "t"))
        child.header = Temporal.Memo(fields: [SDKName.delayHeader: delay]).encoded()
        here.complete(here.take(), .startChildWorkflowExecutionCommandAttributes(child))
        settle()
        there.pass(2_999)
        XCTAssertEqual(there.run(far).workflowTask.phase, .idle)
        there.pass(1)
        XCTAssertEqual(there.run(far).workflowTask.phase, .queued)
    }
}
