import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralMessages
@_spi(Simulation) import RaftoralNode
import RaftoralRaft
import RaftoralSimulator
import RaftoralTelemetry

/// Compares what the nodes of a cluster with one workflow group report with the machines, and with their replicas as seen from inside.
struct NodeViews {
    let console: NodeConsole

    private var members: [SimulatedMember] { console.cluster.active.sorted { console.id($0) < console.id($1) } }
    private var ids: [NodeID] { members.map(console.id) }
    private var votes: [Bool] { members.map { !$0.isNonVoter } }
    private var lives: [Bool] { members.map(\.isUp) }

    func leader(of group: GroupID) -> SimulatedMember? {
        members.first { $0.node?.observedGroups.contains { $0.id == group && $0.role == .leader } == true }
    }

    /// Precondition: a majority runs.
    func check() async throws {
        for member in console.running {
            try await console.eventually {
                try checkMetrics(of: member)
                try await checkStatus(of: member)
                try await checkDiscovery(at: member)
                try await console.expectHealth(.serving, of: member)
            }
        }
        let asked = console.anyNode()
        try await console.eventually { try await checkOverview(at: asked) }
    }

    func expectMetrics(_ predicted: [String: UInt64], of member: SimulatedMember) throws {
        var exposition = Exposition()
        member.cluster?.collect(into: &exposition)
        let lines = exposition.text.utf8.split(separator: UInt8(ascii: "\n"))
        for (name, value) in predicted.sorted(by: { $0.key < $1.key }) {
            let prefix = Array("raftoral_\(name) ".utf8)
            let text = lines.first { $0.starts(with: prefix) }.map {
                String(decoding: $0.dropFirst(prefix.count), as: UTF8.self)
            }
            try console.equal("\(name) of \(member.host)", text.flatMap { Double($0) }, Double(value))
        }
    }

    private func role(of member: SimulatedMember, in group: GroupID) -> NodeRole {
        member.isNonVoter ? .learner : leader(of: group) === member ? .leader : .follower
    }

    private func checkMetrics(of member: SimulatedMember) throws {
        var values: [String: UInt64] = ["node_ready": 1, "disk_full": 0, "members": UInt64(members.count)]
        let learnerCount = members.count(where: \.isNonVoter)
        for group in member.node?.observedGroups ?? [] {
            let label = "group=\"\(group.id)\""
            let own: [String: UInt64] = [
                "has_leader": 1, "term": group.term.rawValue, "commit_index": group.commitIndex.rawValue,
                "applied_index": group.appliedIndex.rawValue, "last_index": group.lastIndex.rawValue,
                "voters": UInt64(members.count - learnerCount), "learners": UInt64(learnerCount),
            ]
            for (name, value) in own { values["raft_\(name){\(label)}"] = value }
            for name in ["store_damaged", "pending_proposals", "pending_proposal_bytes"] {
                values["\(name){\(label)}"] = 0
            }
            for any in NodeRole.allCases {
                values["raft_role{\(label),role=\"\(any)\"}"] = any == role(of: member, in: group.id) ? 1 : 0
            }
            for peer in console.running where peer !== member && group.role == .leader {
                values["raft_replication_lag_entries{\(label),peer=\"\(console.id(peer))\"}"] = 0
            }
        }
        try expectMetrics(values, of: member)
    }

    private func checkStatus(of member: SimulatedMember) async throws {
        let status = try await console.ask(ClusterStatusRequest(), at: member)
        var predicted = ClusterStatusResponse(
            nodeID: console.id(member), clusterID: member.node?.clusterID ?? "", address: member.address.description,
            version: Version.text, protocolLevel: Version.protocolLevel)
        predicted.members = members.map {
            ClusterMember(
                nodeID: console.id($0), address: $0.address.description, protocolLevel: Version.protocolLevel,
                isNonVoter: $0.isNonVoter)
        }
        try console.equal("the groups", status.groups.map(\.groupID), [.membership, .firstWorkflows])
        for (found, group) in zip(status.groups, member.node?.observedGroups ?? []) {
            predicted.groups.append(
                GroupStatus(
                    groupID: group.id, role: role(of: member, in: group.id), term: group.term,
                    leaderNodeID: group.leader,
                    commitIndex: group.commitIndex, appliedIndex: group.appliedIndex, firstIndex: found.firstIndex,
                    lastIndex: group.lastIndex, appliedDigest: String(group.appliedDigest, radix: 16),
                    replicas: found.replicas, viewerNodeID: console.id(member)))
            let replicas = found.replicas.sorted { $0.nodeID < $1.nodeID }
            try console.equal("the replicas", replicas.map(\.nodeID), ids)
            try console.equal("the votes", replicas.map(\.isVoter), votes)
            for (replica, peer) in zip(replicas, members) where group.role == .leader && peer !== member {
                let signs = [
                    replica.isConnected, !replica.isCutOff, (0..<2_000).contains(replica.lastContactMilliseconds),
                ]
                try console.equal("the signs of life of \(peer.host)", signs, signs.map { _ in peer.isUp })
                if peer.isUp { try console.equal("the match of \(peer.host)", replica.matchIndex, group.lastIndex) }
            }
        }
        try console.equal("the status", status, predicted)
    }

    private func checkDiscovery(at member: SimulatedMember) async throws {
        let leader = leader(of: .membership) ?? member
        let highest: NodeID = console.cluster.members.map(console.id).max() ?? 0
        let predicted = DiscoveryResponse(
            nodeID: console.id(member), role: role(of: member, in: .membership), highestKnownNodeID: highest,
            address: member.address.description, clusterID: member.node?.clusterID ?? "",
            leaderNodeID: console.id(leader), leaderAddress: leader.address.description)
        try console.equal("the discovery", await console.ask(DiscoveryRequest(), at: member), predicted)
    }

    private func checkOverview(at member: SimulatedMember) async throws {
        let report = try await console.ask(GetOverviewRequest(), at: member).cluster
        try console.equal("the health, with \(report.notes)", report.health, lives.contains(false) ? .warning : .well)
        try console.equal("the lack of a majority", report.lacksMajority, false)
        try console.equal("the reported nodes", report.nodes.map(\.nodeID), ids)
        for (node, machine) in zip(report.nodes, members) {
            try console.equal(
                "the flags of \(node)",
                [node.answers, node.facts != nil, node.isVoter, node.isNonVoter, node.isLeader, node.isCutOff],
                [
                    machine.isUp, machine.isUp, !machine.isNonVoter, machine.isNonVoter,
                    machine === leader(of: .firstWorkflows), false,
                ])
            try console.equal("the reported address", node.address, machine.address.description)
            if machine.isUp { try console.equal("the lag of \(machine.host)", node.lagEntryCount, 0) }
        }
    }
}
