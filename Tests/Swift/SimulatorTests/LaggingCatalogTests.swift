import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// A node that has missed the registration of a Swift workflow does not call its type unknown.
final class LaggingCatalogTests: ClusterOfShards {
    private let queue = Temporal.TaskQueue(name: Execution.functionQueue)

    /// Sends the request to a node that was cut off before the worker registered, and that is connected again soon after.
    private func assertSuccessOnALaggingNode<Request: MethodRequest>(_ request: Request, line: UInt = #line) throws {
        let leader = try leader()
        let lagging = try XCTUnwrap(machines.last { $0 !== leader })
        for other in machines where other !== lagging {
            network.block(other.address.host, lagging.address.host)
            network.block(lagging.address.host, other.address.host)
        }
        waitUntil("the node has no leader") { lagging.node?.observedGroups.allSatisfy { $0.leader == .none } == true }
        let worker = try PlayedWorker("worker", of: self, at: leader).open()
        let caller = TestCaller(of: lagging, network, host: "client")
        defer {
            worker.end()
            caller.end()
        }
        var outcome: Result<[UInt8], GRPCStatus>?
        caller.ask(Request.methodPath, request.encoded()) { outcome = $0 }
        letTimePass(.milliseconds(100))
        network.healAll()
        waitUntil("the call has ended") { outcome != nil }
        XCTAssertNoThrow(try outcome?.get(), line: line)
    }

    func testAStartSucceeds() throws {
        try assertSuccessOnALaggingNode(StartWorkflowRequest(workflowID: "w", type: "F"))
    }

    func testAStartByTemporalsAPISucceeds() throws {
        try assertSuccessOnALaggingNode(
            Temporal.StartWorkflowExecutionRequest(
                namespace: "default", workflowID: "w", workflowType: .init(name: "F"), taskQueue: queue))
    }

    func testAScheduleIsCreated() throws {
        var action = Temporal.ScheduleAction()
        action.startWorkflow = .init(workflowID: "w", workflowType: .init(name: "F"), taskQueue: queue)
        try assertSuccessOnALaggingNode(
            Temporal.CreateScheduleRequest(namespace: "default", scheduleID: "s", schedule: .init(action: action)))
    }
}
