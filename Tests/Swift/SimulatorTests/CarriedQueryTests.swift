import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Which workflow task a query travels with, in races that random schedules seldom have.
final class CarriedQueryTests: ClusterOfThree {
    private typealias Path = TemporalWorkflowServicePath
    private typealias WorkflowTask = Temporal.PollWorkflowTaskQueueResponse

    private let execution = Temporal.WorkflowExecution(workflowID: "w")
    private let poll = Temporal.PollWorkflowTaskQueueRequest(
        namespace: "default", taskQueue: .init(name: "q", kind: .normal))

    func testATaskThatIsHandedOutAgainCarriesNoQueryPastASignal() throws {
        let caller = try callerOfStartedRun()
        defer { caller.end() }
        // As another node passes a poll on, and again when the answer was lost.
        func forwardPoll() throws -> WorkflowTask {
            let forwarded = ForwardedCall(method: Path.pollWorkflowTaskQueue, request: poll.encoded(), callID: "poll")
            let answer = try ForwardedAnswer(decoding: call(caller, RaftServicePath.forward, forwarded))
            return try WorkflowTask(decoding: answer.response)
        }
        _ = try forwardPoll()
        try signal(caller)
        query(caller)
        letTimePass(.seconds(1))

        let again = try forwardPoll()
        XCTAssertEqual(again.events.compactMap(\.signalName), [])
        XCTAssertEqual(again.queries.count, 0)
        var completion = again.completion()
        completion.returnNewWorkflowTask = true
        let next = try Temporal.RespondWorkflowTaskCompletedResponse(
            decoding: call(caller, Path.respondWorkflowTaskCompleted, completion)
        ).workflowTask
        XCTAssertEqual(next?.events.compactMap(\.signalName), ["news"])
        XCTAssertEqual(next?.queries.count, 1)
    }

    func testAQueryThatMeetsTheEndOfATaskTravelsWithTheNextOne() throws {
        let caller = try callerOfStartedRun()
        defer { caller.end() }
        let first = try WorkflowTask(decoding: call(caller, Path.pollWorkflowTaskQueue, poll))
        // The leader has the query while the completion is being written, so the announcement follows the completion in the log.
        for machine in machines { machine.loop.workLatency = 50_000_000...50_000_000 }
        query(caller)
        _ = try call(caller, Path.respondWorkflowTaskCompleted, first.completion())
        letTimePass(.seconds(1))

        try signal(caller)
        let next = try WorkflowTask(decoding: call(caller, Path.pollWorkflowTaskQueue, poll))
        XCTAssertEqual(next.queries.count, 1)
    }

    // MARK: - Calls

    private func callerOfStartedRun() throws -> TestCaller {
        let leader = try leader()
        waitUntil("queries travel with tasks") {
            leader.node?.observedExecutions(of: .firstWorkflows)?.rules.carriesQueries == true
        }
        let caller = TestCaller(of: leader, network)
        let start = Temporal.StartWorkflowExecutionRequest(
            namespace: "default", workflowID: "w", workflowType: .init(name: "t"), taskQueue: poll.taskQueue)
        _ = try call(caller, Path.startWorkflowExecution, start)
        return caller
    }

    private func signal(_ caller: TestCaller) throws {
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: "default", workflowExecution: execution, signalName: "news")
        _ = try call(caller, Path.signalWorkflowExecution, request)
    }

    private func query(_ caller: TestCaller) {
        let request = Temporal.QueryWorkflowRequest(
            namespace: "default", execution: execution, query: .init(queryType: "state"))
        caller.ask(Path.queryWorkflow, request.encoded())
    }

    private func call(_ caller: TestCaller, _ path: String, _ request: some WireMessage) throws -> [UInt8] {
        var answer: Result<[UInt8], GRPCStatus>?
        caller.ask(path, request.encoded()) { answer = $0 }
        waitUntil("\(path) is answered") { answer != nil }
        return try XCTUnwrap(answer).get()
    }
}
