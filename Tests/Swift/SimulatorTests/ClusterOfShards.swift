import RaftoralBase
import RaftoralClusterClient
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Tests of one namespace over several groups. The workflows are in `namespace`, and the test is their worker.
class ClusterOfShards: ClusterOfGroups {
    var namespace: String { "shop" }

    /// Creates the namespace on group 1 and on new groups, and returns them in the order of their ranges.
    @discardableResult
    func spread(groupCount: Int = 2, nodeCount: Int = 1) throws -> [GroupID] {
        let groups = try [.firstWorkflows] + (1..<groupCount).map { _ in try addGroup(nodeCount: nodeCount) }
        try call(
            Temporal.RegisterNamespaceRequest(
                namespace: namespace, workflowExecutionRetentionPeriod: .init(seconds: 86_400),
                data: [namespaceGroupKey: groups.map { "\($0)" }.joined(separator: ",")]))
        letTimePass(.seconds(1))
        return groups
    }

    /// Starts new machines, and returns when they serve the upper half of the source's range.
    @discardableResult
    func halve(_ source: GroupID = .firstWorkflows, nodeCount: Int = 1) throws -> GroupID {
        waitUntilServing(try planHalving(source, nodeCount: nodeCount))
    }

    func planHalving(_ source: GroupID = .firstWorkflows, nodeCount: Int = 1) throws -> GroupID {
        let nodes = try addSpares(nodeCount)
        letTimePass(.seconds(1))
        var request = SplitGroupRequest(groupID: source, namespaces: [namespace], nodeIDs: nodes, requestID: "\(nodes)")
        request.halves = true
        return try call(request).groupID
    }

    func engine(of group: GroupID) throws -> ExecutionMachine { try XCTUnwrap(leader(of: group).node).workflows.engine }

    func shard(of group: GroupID) throws -> Namespace { try XCTUnwrap(engine(of: group).namespaces[namespace]) }

    /// Returns the first id with this prefix that hashes into the range.
    func id(_ prefix: String, in range: HashRange) -> String {
        (0...).lazy.map { "\(prefix)-\($0)" }.first { range.contains(StableHash.workflow($0, in: namespace)) } ?? prefix
    }

    func id(_ prefix: String, ownedBy group: GroupID) throws -> String { id(prefix, in: try shard(of: group).range) }

    // MARK: - Workflows

    /// Returns the run id.
    @discardableResult
    func start(_ id: String, type: String = "order", queue: String = "q") throws -> String {
        try call(
            Temporal.StartWorkflowExecutionRequest(
                namespace: namespace, workflowID: id, workflowType: .init(name: type), taskQueue: .init(name: queue),
                requestID: "start-\(id)")
        ).runID
    }

    func pollTask(queue: String = "q", at machine: TestMachine? = nil) throws -> Temporal.PollWorkflowTaskQueueResponse
    {
        try call(
            Temporal.PollWorkflowTaskQueueRequest(namespace: namespace, taskQueue: .init(name: queue)), at: machine)
    }

    func complete(_ task: Temporal.PollWorkflowTaskQueueResponse, _ commands: [Temporal.Command.Attributes] = []) throws
    {
        var completion = task.completion(commands)
        completion.namespace = namespace
        try call(completion)
    }

    func describe(_ id: String) throws -> Temporal.DescribeWorkflowExecutionResponse {
        try call(Temporal.DescribeWorkflowExecutionRequest(namespace: namespace, execution: .init(workflowID: id)))
    }

    /// Returns the first page of the newest run.
    func history(of id: String) throws -> [Temporal.HistoryEvent] {
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: namespace, execution: .init(workflowID: id))
        return Temporal.events(of: try call(request).history)
    }
}
