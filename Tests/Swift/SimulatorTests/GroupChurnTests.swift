import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralStorageTesting
import RaftoralTemporalMessages
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Nodes are replaced, removed and lose their disks among several groups. The first machine always stays.
final class GroupChurnTests: ClusterOfGroups {
    private var started: [String] = []

    private func startWorkflow() throws {
        let id = "order-\(started.count)"
        try call(
            Temporal.StartWorkflowExecutionRequest(
                namespace: "shop", workflowID: id, workflowType: .init(name: "order"), taskQueue: .init(name: "orders"),
                requestID: id))
        started.append(id)
    }

    /// The group consists of its running replicas, which all vote, and the namespace has lost nothing.
    private func assertWhole(_ group: GroupID, count: Int = 3, line: UInt = #line) throws {
        waitUntil("group \(group) has \(count) voters and no other member", line: line) {
            let nodes = replicas(of: group).compactMap(\.node)
            let ids = nodes.map(\.id).sorted()
            return ids.count == count && membership.members(of: group).map(\.nodeID) == ids
                && nodes.allSatisfy {
                    let replica = $0.cluster.groups[1]
                    return replica.members == ids && replica.configuration.voters == ids
                        && replica.leader != NodeID.none
                }
        }
        try startWorkflow()
        for id in started {
            try call(Temporal.DescribeWorkflowExecutionRequest(namespace: "shop", execution: .init(workflowID: id)))
        }
    }

    private func loseDisk(of old: TestMachine) throws {
        let new = TestMachine(disk: FaultDisk(seed: 3), network: network, host: old.address.host)
        (new.isSpare, new.seed) = (old.isSpare, old.seed + 1)
        old.end()
        machines = machines.map { $0 === old ? new : $0 }
        _ = try XCTUnwrap(new.start(peers: [machines[0].address], untilItLeads: false)).get()
    }

    private func remove(_ machine: TestMachine, line: UInt = #line) throws {
        try call(RemoveRequest(nodeID: try XCTUnwrap(machine.node).id))
        waitUntil("the removed node stops", line: line) { machine.stopReason != nil }
        guard case .removed? = machine.stopReason else { return XCTFail("it has stopped otherwise", line: line) }
        machine.end()
    }

    private func planSplit(to nodes: [NodeID]) throws -> GroupID {
        try call(SplitGroupRequest(groupID: 1, namespaces: ["shop"], nodeIDs: nodes)).groupID
    }

    private func assertAborted(_ plan: GroupID, line: UInt = #line) {
        waitUntil("the split is settled", line: line) { membership.record(of: plan)?.isSettled == true }
        XCTAssertEqual(membership.record(of: plan)?.phase, .aborted, line: line)
    }

    func test_aGroupOutlivesAllItsDisksAndThenAllItsNodes() throws {
        try register("shop")
        try startWorkflow()
        let group = try split(["shop"])
        for machine in replicas(of: group) {
            try loseDisk(of: machine)
            try assertWhole(group)
        }
        for machine in replicas(of: group) {
            try call(AssignNodeRequest(nodeID: try addSpares(1)[0], groupID: group))
            try assertWhole(group, count: 4)
            try remove(machine)
            try assertWhole(group)
        }
        try assertWhole(1)
    }

    func test_aSplitSurvivesALostDiskOfItsSource() throws {
        try register("shop")
        try startWorkflow()
        let plan = try planSplit(to: try addSpares(3))
        try loseDisk(of: machines[1])
        try assertWhole(waitUntilServing(plan))
        try assertWhole(1)
    }

    func test_aFoundersLostDiskAbortsItsSplitAndFreesTheOthers() throws {
        try register("shop")
        try startWorkflow()
        let nodes = try addSpares(3)
        let plan = try planSplit(to: nodes)
        try loseDisk(of: machines[5])
        assertAborted(plan)
        try call(AssignNodeRequest(nodeID: nodes[0], groupID: 1))
        try assertWhole(1, count: 4)
        try remove(machines[3])
        waitUntil("the lost node is replaced") { membership.group(ofNode: nodes[2]) == nil }
        let next = try planSplit(to: membership.members(of: .spare).map(\.nodeID))
        try assertWhole(waitUntilServing(next), count: 2)
    }

    func test_aFounderThatIsRemovedStops() throws {
        try register("shop")
        let plan = try planSplit(to: try addSpares(3))
        machines[5].end()
        waitUntil("the founder learns") { machines[3].node?.cluster.group.appliedIndex ?? 0 > 0 }
        try remove(machines[3])
        assertAborted(plan)
        try assertWhole(1)
    }
}
