import RaftoralBase
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralSimulator

/// What calls of Temporal's API answer and when, over virtual time. They have no deadline unless a test gives one.
final class TemporalCallTests: XCTestCase {
    private lazy var node = SingleNode { $0.workflow.cachedRunCountMax = 2 }
    private let execution = Temporal.WorkflowExecution(workflowID: "w")

    override func tearDown() { node.end() }

    /// The status of the call, and the whole seconds until it.
    private func end<Answer>(of call: SingleNode.Call<Answer>) -> String {
        let (began, result) = (node.now, Result { try node.answer(to: call) })
        let code: GRPCCode? = if case .failure(let error) = result { (error as? GRPCStatus)?.code } else { .ok }
        return "\(code ?? .unknown) after \((node.now - began + .milliseconds(500)) / .seconds(1)) s"
    }

    func testAQueryWithoutADeadlineHasOneOf30Seconds() throws {
        let shop = try Tenant("shop", on: node)
        try shop.begin("w")
        XCTAssertEqual(end(of: shop.query("w")), "failedPrecondition after 29 s")
        XCTAssertEqual(end(of: shop.query("w", timeout: .seconds(50))), "failedPrecondition after 49 s")
        try shop.start("tomorrow", delay: .init(seconds: 86_400))
        XCTAssertEqual(end(of: shop.query("tomorrow")), "failedPrecondition after 0 s")
        try shop.start("new")
        XCTAssertEqual(end(of: shop.query("new")), "deadlineExceeded after 30 s")
        let poll = Temporal.PollWorkflowTaskQueueRequest(namespace: "shop", taskQueue: .init(name: "w"))
        XCTAssertEqual(end(of: node.send(poll)), "ok after 60 s")
    }

    func testAChangeOfAllActivitiesFailsIfOneRefusesIt() throws {
        let minute = Temporal.Duration(seconds: 60)
        try Tenant("shop", on: node).begin(
            "w",
            [("a", nil), ("b", minute)].map {
                .scheduleActivityTaskCommandAttributes(
                    .init(
                        activityID: $0, activityType: .init(name: "t"), scheduleToCloseTimeout: $1,
                        startToCloseTimeout: minute))
            })
        var request = Temporal.UpdateActivityOptionsRequest(namespace: "shop", execution: execution)
        (request.activity, request.updateMask) = (.matchAll(true), .init(paths: ["start_to_close_timeout"]))
        XCTAssertEqual(end(of: node.send(request)), "invalidArgument after 0 s")
    }

    func testAResetOfAllActivitiesSucceedsIfOneEndsMeanwhile() throws {
        _ = try Tenant("shop", on: node).activityTask("w", of: 2)
        let last = try node.ask(Temporal.PollActivityTaskQueueRequest(namespace: "shop", taskQueue: .init(name: "w")))
        var request = Temporal.ResetActivityRequest(namespace: "shop", execution: execution)
        request.activity = .matchAll(true)
        let reset = node.send(request)
        try node.ask(Temporal.RespondActivityTaskCompletedRequest(taskToken: last.taskToken, namespace: "shop"))
        XCTAssertEqual(end(of: reset), "ok after 0 s")
    }

    /// The end of a heartbeat that comes so long after the start of a lease of 10 s. A write has been waiting for a second.
    private func heartbeatOnSlowDisk(afterSeconds seconds: UInt64) throws -> String {
        let step = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "a", activityType: .init(name: "t"), startToCloseTimeout: .init(seconds: 600),
            heartbeatTimeout: .init(seconds: 10))
        try Tenant("shop", on: node).begin("w", [.scheduleActivityTaskCommandAttributes(step)])
        let task = try node.ask(Temporal.PollActivityTaskQueueRequest(namespace: "shop", taskQueue: .init(name: "w")))
        node.pass(.seconds(seconds - 1) - .milliseconds(100))
        node.delaySyncs(by: .seconds(4))
        _ = node.send(
            Temporal.SignalWorkflowExecutionRequest(namespace: "shop", workflowExecution: execution, signalName: "s"))
        node.pass(.milliseconds(1_100))
        return end(
            of: node.send(Temporal.RecordActivityTaskHeartbeatRequest(taskToken: task.taskToken, namespace: "shop")))
    }

    func testAHeartbeatDoesNotWaitForASlowDisk() throws {
        XCTAssertEqual(try heartbeatOnSlowDisk(afterSeconds: 9), "ok after 0 s")
    }

    func testAHeartbeatDoesNotOvertakeTheEndOfItsLease() throws {
        let end = try heartbeatOnSlowDisk(afterSeconds: 11)
        XCTAssertTrue(end.hasPrefix("notFound"), end)
    }

    func testARequestForTheCloseEventWaitsOnce() throws {
        try Tenant("shop", on: node).start("w")
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: "shop", execution: execution, historyEventFilterType: .closeEvent)
        let first = node.send(request)
        XCTAssertEqual(end(of: first), "ok after 20 s")
        XCTAssertEqual(try node.answer(to: first).nextPageToken, [])
        let second = node.send(request)
        node.pass(.seconds(2))
        try node.ask(Temporal.TerminateWorkflowExecutionRequest(namespace: "shop", workflowExecution: execution))
        XCTAssertEqual(
            Temporal.events(of: try node.answer(to: second).history).map(\.eventType), [.workflowExecutionTerminated])
    }

    func testAWorkflowTaskAnswersOnlyTheQueriesOfItsRun() throws {
        let (shop, bank) = (try Tenant("shop", on: node), try Tenant("bank", on: node))
        try bank.begin("w")
        let query = bank.query("w")
        let token = try bank.task("w").taskToken
        try shop.start("w")
        let results = [
            "\(try TaskToken(decoding: token).startedIndex.rawValue)": Temporal.WorkflowQueryResult(resultType: .failed)
        ]
        try node.ask(
            Temporal.RespondWorkflowTaskCompletedRequest(
                taskToken: shop.task("w").taskToken, queryResults: results, namespace: "shop"))
        try node.ask(
            Temporal.RespondQueryTaskCompletedRequest(taskToken: token, completedType: .answered, namespace: "bank"))
        guard case .workflow(let link)? = try node.answer(to: query).link?.variant else { return XCTFail("no link") }
        XCTAssertEqual([link.namespace, link.workflowID], ["bank", "w"])
    }

    func testAShutdownEndsOnlyThePollsOfItsNamespace() throws {
        for name in ["shop", "bank"] { try Tenant(name, on: node).start("w") }
        try node.ask(Temporal.ShutdownWorkerRequest(namespace: "shop", workerInstanceKey: "key"))
        for name in ["shop", "bank"] {
            let task = try node.ask(
                Temporal.PollWorkflowTaskQueueRequest(
                    namespace: name, taskQueue: .init(name: "w"), workerInstanceKey: "key"))
            XCTAssertEqual(task.taskToken.isEmpty, name == "shop")
        }
    }

    func testATaskTokenNamesItsNamespace() throws {
        let shop = try Tenant("shop", on: node)
        let activity = try shop.activityTask("w")
        // These runs push the first one out of the cache.
        for number in 0..<8 { try shop.start("other-\(number)") }
        node.pass(.seconds(5))
        try node.ask(Temporal.RespondActivityTaskCompletedRequest(taskToken: activity.taskToken))
        try node.ask(Temporal.RespondWorkflowTaskCompletedRequest(taskToken: shop.task("w").taskToken))
        _ = shop.query("w")
        try node.ask(
            Temporal.RespondQueryTaskCompletedRequest(taskToken: shop.task("w").taskToken, completedType: .answered))
        let failure = Temporal.Failure(message: "failed").encoded()
        try node.ask(Temporal.RespondNexusTaskFailedRequest(taskToken: shop.nexusTask("n").taskToken, failure: failure))
    }

    func testATokenOfTemporalsServerIsNotFoundUnlessItsRunIsHere() throws {
        let runID = try XCTUnwrap(try Tenant("shop", on: node).activityTask("w").workflowExecution?.runID)
        let other = "00000000-0000-4000-8000-000000000000"
        let namespaceID = try XCTUnwrap(
            try node.ask(Temporal.DescribeNamespaceRequest(namespace: "default")).namespaceInfo?.id)
        for (runID, status) in [(other, "notFound"), (runID, "invalidArgument")] {
            var token = [UInt8]()
            for (number, text) in zip(UInt64(1)..., [namespaceID, "w", runID]) { token.appendField(number, text.utf8) }
            let request = Temporal.RespondActivityTaskCompletedRequest(taskToken: token, namespace: "shop")
            XCTAssertEqual(end(of: node.send(request)), "\(status) after 0 s")
        }
    }

    func testTasksOfEachKindAdviseOnTheNumberOfPolls() throws {
        let shop = try Tenant("shop", on: node)
        XCTAssertEqual(try shop.activityTask("a", of: 3).pollerScalingDecision?.pollRequestDeltaSuggestion, 1)
        XCTAssertEqual(try shop.nexusTask("n", of: 3).pollerScalingDecision?.pollRequestDeltaSuggestion, 1)
        for id in ["1", "2"] { try shop.start(id, queue: "q") }
        node.pass(.seconds(1))
        // The last task of a backlog has waited too.
        for _ in 0..<2 {
            let advice = [
                try shop.task("q").pollerScalingDecision,
                try node.ask(Temporal.PollActivityTaskQueueRequest(namespace: "shop", taskQueue: .init(name: "a")))
                    .pollerScalingDecision,
                try node.ask(Temporal.PollNexusTaskQueueRequest(namespace: "shop", taskQueue: .init(name: "n")))
                    .pollerScalingDecision,
            ]
            XCTAssertEqual(advice.map { $0?.pollRequestDeltaSuggestion }, [1, 1, 1])
        }
        try shop.start("late", delay: .init(seconds: 2))
        XCTAssertEqual(try shop.task("late").pollerScalingDecision?.pollRequestDeltaSuggestion, -1)
    }
}
