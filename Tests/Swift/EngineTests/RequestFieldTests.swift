import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Task tokens, links, conflict options, priorities and jitter, and what becomes of them below protocol level 7.
final class RequestFieldTests: XCTestCase {
    private let bench = Bench()

    private func takeActivity(of bench: Bench) -> TaskToken {
        bench.start()
        bench.complete(bench.take(), .activity())
        return bench.takeActivity()
    }

    func test_aTokenActsOnlyOnItsOwnTask() {
        let own = takeActivity(of: bench)
        // The same run at the same indexes, as after a restore.
        let lost = Bench()
        lost.now += 1
        let (other, unchecked) = (takeActivity(of: lost), takeActivity(of: Bench(level: 6)))
        for token in [other, unchecked] {
            XCTAssertEqual(token.startedIndex, own.startedIndex)
            guard case .refused(.notFound) = bench.end(token) else { return XCTFail("\(token) is accepted") }
        }
        XCTAssertEqual(bench.end(own), .done)
    }

    func test_aTokenFromBelowLevel7OutlivesTheUpgrade() {
        let old = Bench(level: 6)
        let token = takeActivity(of: old)
        old.apply(.raiseLevel(.init(level: 7)))
        XCTAssertEqual(old.end(token), .done)
    }

    func test_theHashOfAWorkflowNeverChanges() {
        XCTAssertEqual(takeActivity(of: bench).workflowHash, 0xEF5C_E66F_A83F_B20D)
    }

    func test_linksAreInTheirEventsFromLevel7On() {
        for (level, expected) in [(UInt32(6), 0), (7, 4)] {
            let (bench, execution) = (Bench(level: level), Temporal.WorkflowExecution(workflowID: "w"))
            bench.request.links = [[1]]
            bench.start()
            _ = bench.take()
            bench.apply(.signal(.init(request: .init(workflowExecution: execution, signalName: "s", links: [[2]]))))
            bench.apply(.cancel(.init(request: .init(workflowExecution: execution, links: [[3]]))))
            bench.apply(.terminate(.init(request: .init(workflowExecution: execution, links: [[4]]))))
            let links = (1...bench.run.history.count).flatMap { bench.run.history.event($0)?.links ?? [] }
            XCTAssertEqual(links, Array([[1], [2], [3], [4]].prefix(expected)))
        }
    }

    func test_anAttachedRequestFindsItsRunAfterTheEnd() {
        bench.start()
        bench.complete(bench.take())
        bench.request.workflowIDConflictPolicy = .useExisting
        bench.request.onConflictOptions = .init(attachRequestID: true, attachLinks: true)
        bench.request.links = [[1]]
        for _ in 0..<2 { bench.start(requestID: "second") }
        XCTAssertEqual(bench.events.suffix(2), ["workflowTaskCompleted", "workflowExecutionOptionsUpdated"])
        XCTAssertEqual(bench.run.history.event(5)?.links, [[1]])
        XCTAssertEqual(bench.run.history.event(5)?.workerMayIgnore, true)
        bench.terminate()
        XCTAssertEqual(bench.start(), .started(1, runID: "run-1", isNew: false))
    }

    func test_theAttachedRequestsOfARunHaveALimit() {
        bench.start()
        bench.request.workflowIDConflictPolicy = .useExisting
        bench.request.onConflictOptions = .init(attachRequestID: true)
        for number in 0..<Execution.attachedRequestCountMax { bench.start(requestID: "\(number)") }
        guard case .refused(.precondition) = bench.start(requestID: "next") else { return XCTFail("no limit") }
    }

    func test_aPriorityIsInheritedPartByPart() throws {
        bench.request.priority = Temporal.Priority(priorityKey: 1, fairnessKey: "tenant").encoded()
        bench.start()
        let own = Temporal.Priority(priorityKey: 5).encoded()
        bench.complete(
            bench.take(),
            .scheduleActivityTaskCommandAttributes(
                .init(
                    activityID: "a", activityType: .init(name: "t"), startToCloseTimeout: .init(seconds: 1),
                    priority: own)),
            .startChildWorkflowExecutionCommandAttributes(
                .init(workflowID: "c", workflowType: .init(name: "t"), priority: own)))
        let merged = Temporal.Priority(priorityKey: 5, fairnessKey: "tenant").encoded()
        XCTAssertEqual(bench.run.activities.taskAnswer(bench.takeActivity())?.priority, merged)
        XCTAssertEqual(bench.run("c").request.priority, merged)
    }

    func test_jitterPutsOffTheNextAttempt() {
        bench.start()
        bench.complete(bench.take(), .activity())
        bench.apply(.resetActivity(.init(request: .init(workflowID: "w", activityID: "a", jitter: .init(seconds: 60)))))
        XCTAssertTrue(bench.effects.contains(.activityWithdrawn(1, scheduledEventID: 5)))
        XCTAssertFalse(bench.run.wholeState.activities[0].isWaiting)
        bench.pass(60_000)
        XCTAssertTrue(bench.run.wholeState.activities[0].isWaiting)
    }

    func test_idsThatUnicodeCallsEquivalentDifferFromLevel7On() {
        for (level, count) in [(UInt32(6), 0), (7, 2)] {
            let bench = Bench(level: level)
            bench.start()
            let (one, other) = ("caf\u{E9}", "cafe\u{301}")
            bench.complete(bench.take(), .activity(one), .activity(other), .timer(one, 1), .timer(other, 1))
            XCTAssertEqual([bench.run.activities.open.count, bench.run.timers.open.count], [count, count])
        }
    }
}
