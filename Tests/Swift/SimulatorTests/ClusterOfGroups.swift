import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralStorageTesting
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Tests of several groups over virtual time. The first three machines are group 1.
class ClusterOfGroups: ClusterOfThree {
    override var idlesAfterJoins: Bool { false }

    /// As the first running machine knows it.
    var membership: MembershipState { machines.compactMap(\.node).first?.cluster.membership ?? MembershipState() }

    func replicas(of group: GroupID) -> [TestMachine] { machines.filter { $0.node?.workflows.group.id == group } }

    @discardableResult
    func addSpares(_ count: Int) throws -> [NodeID] {
        waitUntil("the cluster has its protocol level") { membership.protocolLevel == protocolLevel }
        return try (0..<count).map { _ in
            let machine = TestMachine(disk: FaultDisk(seed: 3), network: network, host: "n\(machines.count + 1)")
            (machine.registry, machine.limits, machine.archive, machine.isSpare) = (registry, limits, archive, true)
            let started = machine.start(peers: machines.map(\.address), untilItLeads: false)
            machines.append(machine)
            return try XCTUnwrap(started).get().id
        }
    }

    /// Calls over the network, by default the first running machine.
    @discardableResult
    func call<Request: MethodRequest>(_ request: Request, at machine: TestMachine? = nil) throws -> Request.Answer {
        let asked = try XCTUnwrap(machine ?? machines.first { $0.node != nil })
        let caller = TestCaller(of: asked, network)
        defer { caller.end() }
        var answer: Result<[UInt8], GRPCStatus>?
        caller.ask(Request.methodPath, request.encoded()) { answer = $0 }
        asked.pass { answer != nil }
        return try Request.Answer(decoding: try XCTUnwrap(answer).get())
    }

    func register(_ namespace: String, in group: GroupID = .firstWorkflows) throws {
        try call(
            Temporal.RegisterNamespaceRequest(
                namespace: namespace, workflowExecutionRetentionPeriod: .init(seconds: 86_400),
                data: [namespaceGroupKey: "\(group)"]))
    }

    /// Starts new machines, and returns when they serve an empty group.
    @discardableResult
    func addGroup(nodeCount: Int = 3) throws -> GroupID {
        let nodes = try addSpares(nodeCount)
        letTimePass(.seconds(1))
        return waitUntilServing(try call(AddGroupRequest(nodeIDs: nodes, requestID: "\(nodes)")).groupID)
    }

    /// Starts new machines, and returns when the namespaces have moved to them.
    @discardableResult
    func split(_ namespaces: [String], of source: GroupID = .firstWorkflows, nodeCount: Int = 3) throws -> GroupID {
        let nodes = try addSpares(nodeCount)
        letTimePass(.seconds(1))
        let request = SplitGroupRequest(groupID: source, namespaces: namespaces, nodeIDs: nodes, requestID: "\(nodes)")
        return waitUntilServing(try call(request).groupID)
    }

    @discardableResult
    func waitUntilServing(_ group: GroupID) -> GroupID {
        waitUntil("group \(group) serves") {
            guard let record = membership.record(of: group), record.phase == .serving, record.isSettled else {
                return false
            }
            let nodes = replicas(of: group).compactMap(\.node)
            return nodes.count == record.founders.count
                && nodes.allSatisfy {
                    $0.observedGroups[1].leader != NodeID.none && $0.cluster.machine.split?.phase != .frozen
                }
        }
        return group
    }
}
