import RaftoralBase
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Polls of workers at a node that does not lead.
final class ForwardedPollTests: ClusterOfThree {
    private func leads(_ machine: TestMachine) -> Bool {
        machine.node?.observedGroups.contains { $0.id == .firstWorkflows && $0.role == .leader } == true
    }

    func test_aPollDoesNotWaitForALeaderThatHasDied() throws {
        let former = try leader()
        let asked = try XCTUnwrap(machines.first { $0 !== former })
        let caller = TestCaller(of: asked, network)
        defer { caller.end() }
        let queue = Temporal.TaskQueue(name: "q", kind: .normal)
        var answer: Result<[UInt8], GRPCStatus>?
        let poll = Temporal.PollWorkflowTaskQueueRequest(namespace: "default", taskQueue: queue, identity: "w1")
        caller.ask(TemporalWorkflowServicePath.pollWorkflowTaskQueue, poll.encoded()) { answer = $0 }
        letTimePass(.seconds(1))
        XCTAssertNil(answer)

        network.hostDown(former.loop, silently: true)
        former.end()
        machines.removeAll { $0 === former }
        waitUntil("another node leads") { machines.contains(where: leads) }
        let begin = world.now
        let start = Temporal.StartWorkflowExecutionRequest(
            namespace: "default", workflowID: "w", workflowType: .init(name: "t"), taskQueue: queue, requestID: "r")
        caller.ask(TemporalWorkflowServicePath.startWorkflowExecution, start.encoded())
        waitUntil("the poll is answered") { answer != nil }
        let task = try Temporal.PollWorkflowTaskQueueResponse(decoding: try XCTUnwrap(answer).get())
        XCTAssertEqual(task.workflowExecution?.workflowID, "w")
        XCTAssertLessThan(world.now - begin, .seconds(5))
    }
}
