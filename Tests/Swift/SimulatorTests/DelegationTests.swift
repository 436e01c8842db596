import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralModel
import RaftoralRuntime
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Swift functions that have SDK workers execute activities.
final class DelegationTests: ClusterOfThree {
    private typealias Path = TemporalWorkflowServicePath

    private lazy var caller = TestCaller(of: machines[1], network)
    private lazy var starter = TestCaller(of: machines[2], network, host: "starter")

    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register("pay") { (context, cents: Int) in
            try await context.activity("charge", on: "payments", cents, returning: String.self)
        }
        return registry
    }

    override func tearDown() {
        caller.end()
        starter.end()
        super.tearDown()
    }

    private func ask<Response: WireMessage>(
        _ path: String, _ request: some WireMessage, by asking: TestCaller? = nil, line: UInt = #line
    ) throws -> Response {
        var answer: Result<[UInt8], GRPCStatus>?
        (asking ?? caller).ask(path, request.encoded()) { answer = $0 }
        waitUntil("\(path) is answered", line: line) { answer != nil }
        return try Response(decoding: try XCTUnwrap(answer).get())
    }

    private func poll() throws -> Temporal.PollActivityTaskQueueResponse {
        try ask(
            Path.pollActivityTaskQueue,
            Temporal.PollActivityTaskQueueRequest(
                namespace: "default", taskQueue: .init(name: "payments"), identity: "worker"))
    }

    private func start(_ id: String) throws {
        let _: StartWorkflowResponse = try ask(
            WorkflowServicePath.start,
            StartWorkflowRequest(workflowID: id, type: "pay", input: Payload(data: Array("500".utf8))),
            by: starter)
    }

    private func result(of id: String) throws -> GetWorkflowResultResponse {
        try ask(WorkflowServicePath.result, GetWorkflowResultRequest(workflowID: id))
    }

    func test_theResultOfAnActivitySurvivesTheDeathOfTheOwner() throws {
        try start("a")
        let task = try poll()
        XCTAssertEqual(task.activityType?.name, "charge")
        XCTAssertEqual(Payload(list: task.input)?.data, Array("500".utf8))
        XCTAssertEqual(
            machines[1].node?.observedNewestRun(workflowID: "a", in: .firstWorkflows)?.owner,
            machines[2].node?.id)
        machines[2].end()
        let _: Temporal.RespondActivityTaskCompletedResponse = try ask(
            Path.respondActivityTaskCompleted,
            Temporal.RespondActivityTaskCompletedRequest(
                taskToken: task.taskToken, result: Payload(data: Array("\"receipt\"".utf8)).list, namespace: "default"))
        let result = try result(of: "a")
        XCTAssertEqual(result.status, .completed)
        XCTAssertEqual(result.result?.data, Array("\"receipt\"".utf8))
    }

    func test_anActivityIsTriedAgainUntilItFailsForGood() throws {
        try start("b")
        for isFinal in [false, true] {
            let task = try poll()
            let failure = Temporal.Failure(
                message: "no money", failureInfo: .applicationFailureInfo(.init(type: "Poor", nonRetryable: isFinal)))
            let _: Temporal.RespondActivityTaskFailedResponse = try ask(
                Path.respondActivityTaskFailed,
                Temporal.RespondActivityTaskFailedRequest(
                    taskToken: task.taskToken, failure: failure.encoded(), namespace: "default"))
        }
        let result = try result(of: "b")
        XCTAssertEqual(result.status, .failed)
        XCTAssertTrue(result.failure.hasSuffix("no money"), result.failure)
    }
}
