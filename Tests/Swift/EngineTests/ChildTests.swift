import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Children, and what workflows tell each other.
final class ChildTests: XCTestCase {
    private let bench = Bench()

    private func child(
        _ id: String, _ policy: Temporal.ParentClosePolicy = .unspecified
    ) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "t"), parentClosePolicy: policy))
    }

    private func signal(_ id: String, childOnly: Bool = false) -> Temporal.Command.Attributes {
        .signalExternalWorkflowExecutionCommandAttributes(
            .init(execution: .init(workflowID: id), signalName: "s", childWorkflowOnly: childOnly))
    }

    private func cancel(_ id: String) -> Temporal.Command.Attributes {
        .requestCancelExternalWorkflowExecutionCommandAttributes(.init(workflowID: id, reason: "why"))
    }

    func test_aParentHearsOfTheStartAndTheEnd() {
        bench.start()
        bench.complete(bench.take(), child("c"))
        XCTAssertEqual(
            bench.events.suffix(3),
            ["startChildWorkflowExecutionInitiated", "childWorkflowExecutionStarted", "workflowTaskScheduled"])
        let started = bench.run("c").history.event(1)?.attributes
        guard case .workflowExecutionStartedEventAttributes(let start)? = started else { return XCTFail("no start") }
        XCTAssertEqual(start.parentWorkflowExecution, bench.run.execution)
        XCTAssertEqual(start.parentInitiatedEventID, 5)
        XCTAssertEqual(start.rootWorkflowExecution, bench.run.execution)
        bench.complete(bench.take())
        bench.complete(bench.take("c"), .done)
        XCTAssertEqual(bench.events.suffix(2), ["childWorkflowExecutionCompleted", "workflowTaskScheduled"])
        guard case .childWorkflowExecutionCompletedEventAttributes(let end)? = bench.event(10) else {
            return XCTFail("no end")
        }
        XCTAssertEqual(end.initiatedEventID, 5)
        XCTAssertEqual(end.startedEventID, 6)
        XCTAssertEqual(end.workflowExecution, bench.run("c").execution)
        XCTAssertEqual(bench.run.state.children, [])
    }

    /// Each begins with an entry of its own, because that names it.
    func test_manyChildren() {
        bench.start()
        bench.complete(bench.take(), child("a"), child("b"), child("c"))
        XCTAssertNil(bench.machine.run(workflowID: "b"))
        bench.pass(0)
        bench.pass(0)
        XCTAssertEqual(bench.run.state.outbox, [])
        XCTAssertEqual(Set(["a", "b", "c"].map { bench.run($0).state.runID }).count, 3)
        XCTAssertEqual(bench.events.filter { $0 == "childWorkflowExecutionStarted" }.count, 3)
        XCTAssertNil(bench.machine.nextDeadlineMilliseconds)
    }

    func test_anIDThatIsTaken() {
        bench.start("c", requestID: "c")
        bench.start("w", requestID: "w")
        bench.complete(bench.take(), child("c"))
        XCTAssertEqual(bench.events.suffix(2), ["startChildWorkflowExecutionFailed", "workflowTaskScheduled"])
        XCTAssertEqual(bench.run.state.children, [])
    }

    func test_whatBecomesOfChildrenWhenTheirParentEnds() {
        let cases: [(Temporal.ParentClosePolicy, Temporal.WorkflowExecutionStatus, isCancelled: Bool)] = [
            (.unspecified, .terminated, false), (.terminate, .terminated, false), (.abandon, .running, false),
            (.requestCancel, .running, true),
        ]
        for (policy, status, isCancelled) in cases {
            let bench = Bench()
            bench.start()
            bench.complete(bench.take(), child("c", policy))
            bench.complete(bench.take(), .done)
            XCTAssertEqual(bench.run("c").state.status, status, "\(policy)")
            XCTAssertEqual(bench.run("c").state.isCancelRequested, isCancelled, "\(policy)")
        }
    }

    /// A child that its parent does not leave behind does not begin after the parent's end.
    func test_aParentThatEndsAtOnce() {
        for (policy, begins) in [(Temporal.ParentClosePolicy.terminate, false), (.abandon, true)] {
            let bench = Bench()
            bench.start()
            bench.complete(bench.take(), child("c", policy), .done)
            XCTAssertEqual(bench.machine.run(workflowID: "c") != nil, begins, "\(policy)")
            XCTAssertEqual(bench.events.last, "workflowExecutionCompleted")
            XCTAssertNil(bench.machine.nextDeadlineMilliseconds)
        }
    }

    func test_onlyTheLastRunOfAChainReports() {
        bench.start()
        bench.complete(bench.take(), child("c"))
        bench.complete(bench.take())
        let first = bench.run("c").execution
        bench.complete(
            bench.take("c"), .continueAsNewWorkflowExecutionCommandAttributes(.init(workflowType: .init(name: "t"))))
        XCTAssertNotEqual(bench.run("c").execution, first)
        XCTAssertEqual(bench.events.last, "workflowTaskCompleted")
        bench.pass(1_000)
        bench.complete(bench.take("c"), .done)
        XCTAssertEqual(bench.events.suffix(2), ["childWorkflowExecutionCompleted", "workflowTaskScheduled"])
    }

    func test_aTreeEndsWithItsRoot() {
        bench.start()
        bench.complete(bench.take(), child("a"))
        bench.complete(bench.take("a"), child("b"))
        bench.complete(bench.take("b"), child("c"))
        XCTAssertEqual(bench.run("c").root, bench.run.execution)
        bench.terminate()
        for (id, left) in [("a", 2), ("b", 1), ("c", 0)] {
            XCTAssertEqual(bench.run(id).state.status, .terminated, id)
            XCTAssertEqual(bench.machine.runningCount, left, "each generation takes an entry")
            bench.pass(0)
        }
        XCTAssertEqual(bench.machine.runningCount, 0)
    }

    /// What happens while the parent's task is out: the start keeps its place before the end, which names it.
    func test_aChildThatEndsWhileTheTaskOfItsParentIsOut() {
        bench.start()
        bench.complete(bench.take(), child("c"), force: true)
        let token = bench.take()
        bench.complete(bench.take("c"), .done)
        bench.signal("s")
        bench.complete(token)
        XCTAssertEqual(
            bench.events.suffix(3),
            ["workflowExecutionSignaled", "childWorkflowExecutionCompleted", "workflowTaskScheduled"])
        guard case .childWorkflowExecutionCompletedEventAttributes(let end)? = bench.event(bench.run.history.count - 1)
        else { return XCTFail("no end") }
        XCTAssertEqual(end.startedEventID, 7)
    }

    func test_signalsToOthers() {
        bench.start("other", requestID: "other")
        bench.start("w", requestID: "w")
        bench.complete(bench.take(), signal("other"), signal("nobody"), signal("other", childOnly: true))
        XCTAssertEqual(
            bench.events.filter { $0.contains("xternal") },
            ["signalExternalWorkflowExecutionInitiated", "signalExternalWorkflowExecutionInitiated"]
                + ["signalExternalWorkflowExecutionInitiated", "externalWorkflowExecutionSignaled"]
                + ["signalExternalWorkflowExecutionFailed", "signalExternalWorkflowExecutionFailed"])
        XCTAssertEqual(bench.events("other").filter { $0 == "workflowExecutionSignaled" }.count, 1)
    }

    func test_otherNamespaces() {
        bench.start()
        bench.complete(
            bench.take(),
            .startChildWorkflowExecutionCommandAttributes(
                .init(namespace: "elsewhere", workflowID: "c", workflowType: .init(name: "t"))),
            .signalExternalWorkflowExecutionCommandAttributes(
                .init(namespace: "elsewhere", execution: .init(workflowID: "w"), signalName: "s")))
        let causes = (1...bench.run.history.count).compactMap { id -> String? in
            switch bench.event(id) {
            case .startChildWorkflowExecutionFailedEventAttributes(let end): "\(end.cause)"
            case .signalExternalWorkflowExecutionFailedEventAttributes(let end): "\(end.cause)"
            default: nil
            }
        }
        XCTAssertEqual(causes, ["namespaceNotFound", "namespaceNotFound"])
    }

    func test_aSignalOfARunThatEndsAtOnceArrives() {
        bench.start("other", requestID: "other")
        bench.start("w", requestID: "w")
        bench.complete(bench.take(), signal("other"), .done)
        XCTAssertEqual(bench.events("other").last, "workflowExecutionSignaled")
    }

    func test_requestsToCancelOthers() {
        bench.start("other", requestID: "other")
        bench.start("w", requestID: "w")
        bench.complete(bench.take(), cancel("other"), cancel("nobody"))
        XCTAssertEqual(
            bench.events.suffix(3),
            [
                "externalWorkflowExecutionCancelRequested", "workflowTaskScheduled",
                "requestCancelExternalWorkflowExecutionFailed",
            ])
        XCTAssertTrue(bench.run("other").state.isCancelRequested)
    }

    /// An entry delivers so many messages; the others follow.
    func test_thousandsOfMessages() {
        bench.start("other", requestID: "other")
        bench.start("w", requestID: "w")
        var request = Temporal.RespondWorkflowTaskCompletedRequest()
        request.commands = Array(repeating: Temporal.Command(attributes: signal("other")), count: 1_000)
        bench.apply(.completeWorkflowTask(.init(token: bench.take(), request: request)))
        XCTAssertEqual(bench.run.state.outbox.count, 744)
        XCTAssertEqual(bench.machine.dueRuns(at: bench.now, limit: 10), [bench.run.id.index])
        for _ in 0..<3 { bench.pass(0) }
        XCTAssertEqual(bench.events("other").filter { $0 == "workflowExecutionSignaled" }.count, 1_000)
    }
}
