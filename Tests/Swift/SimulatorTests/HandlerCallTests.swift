import RaftoralBase
import RaftoralEngine
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// The calls of Nexus handlers to a shard whose clock differs from that of the home.
final class HandlerCallTests: ClusterOfShards {
    private let callbacks = [Temporal.Callback(nexus: .init(url: NexusEndpoints.systemURL))]

    private func handlerStart(_ id: String) -> Temporal.StartWorkflowExecutionRequest {
        .init(
            namespace: namespace, workflowID: id, workflowType: .init(name: "handler"), taskQueue: .init(name: "q"),
            requestID: id, completionCallbacks: callbacks)
    }

    /// Sets the clock of the group ahead, and returns the time of its newest entry.
    private func advanceClock(of id: GroupID) throws -> Int64 {
        let machine = try leader(of: id)
        let group = try XCTUnwrap(machine.node?.cluster.group)
        let time = group.milliseconds + 900
        machine.loop.deliver { group.reach(time) { _ in } }
        machine.pass { group.newestMilliseconds >= time }
        return time
    }

    func test_aHandlersWorkflowBeginsAfterItsTaskAndBeforeItsAnswer() throws {
        let groups = try spread()
        for ahead in groups {
            let id = try id("behind-\(ahead)", ownedBy: groups[1])
            let task = try advanceClock(of: ahead)
            try call(handlerStart(id))
            let answer = try engine(of: groups[0]).newestMilliseconds
            let times = [task, try XCTUnwrap(history(of: id).first?.eventTime).milliseconds, answer]
            XCTAssertEqual(times, times.sorted())
        }
    }

    func test_activitiesAndUpdatesOfHandlersFollowTheTimeOfTheHome() throws {
        let groups = try spread()
        let id = try id("a", ownedBy: groups[1])
        func check(_ request: some MethodRequest, line: UInt = #line) throws {
            let task = try advanceClock(of: groups[0])
            try call(request)
            XCTAssertGreaterThanOrEqual(try engine(of: groups[1]).newestMilliseconds, task, line: line)
        }
        try check(
            Temporal.StartActivityExecutionRequest(
                namespace: namespace, activityID: id, activityType: .init(name: "a"), taskQueue: .init(name: "q"),
                startToCloseTimeout: .init(seconds: 60), completionCallbacks: callbacks))
        let update = Temporal.UpdateWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: .init(workflowID: id),
            waitPolicy: .init(lifecycleStage: .admitted),
            request: .init(input: Temporal.Input(name: "add").encoded(), requestID: "r", completionCallbacks: callbacks)
        )
        try check(
            Temporal.ExecuteMultiOperationRequest(
                namespace: namespace,
                operations: [
                    .init(operation: .startWorkflow(handlerStart(id))), .init(operation: .updateWorkflow(update)),
                ]))
        try check(update)
    }

    func test_onlyTheStartOfAHandlerNeedsTheHome() throws {
        let groups = try spread()
        let home = try split([namespace], nodeCount: 1)
        let id = try id("a", ownedBy: groups[1])
        try leader(of: home).end()
        XCTAssertThrowsError(try call(handlerStart(id))) { XCTAssertEqual(($0 as? GRPCStatus)?.code, .unavailable) }
        XCTAssertEqual(try engine(of: groups[1]).runCount, 0)
        try start(id)
    }
}
