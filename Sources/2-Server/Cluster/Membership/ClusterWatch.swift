import RaftoralBase
import RaftoralClusterClient
import RaftoralTelemetry

/// Logs changes of leaders, and members that stop answering. Each change is logged once, and noted for the page.
final class ClusterWatch {
    private let node: NodeContext
    private let groups: [RaftGroup]
    private let peers: PeerTable
    /// The last known leader of each group.
    private var leaders = FlatMap<GroupID, NodeID>()
    private var leaderlessSince = FlatMap<GroupID, Nanoseconds>()
    /// Groups that were reported to have no leader.
    private var leaderless: Set<GroupID> = []
    /// Members that were reported not to answer.
    private var silent: Set<NodeID> = []
    private var members: [NodeID] = []

    init(node: NodeContext, groups: [RaftGroup], peers: PeerTable) {
        self.node = node
        self.groups = groups
        self.peers = peers
    }

    /// Called a few times a second: compares what is with what was reported last.
    func watch(_ now: Nanoseconds) {
        guard node.phase == .running else { return }
        for group in groups where group.id != .spare { watchLeader(of: group, now) }
        watchMembers()
        // Only leaders hear all members of their groups, and a new one has heard of nobody yet.
        let patience = Nanoseconds.milliseconds(node.limits.node.ownerFailureMilliseconds)
        if let led = groups.first(where: { $0.isLeader && now >= $0.leadingSince + patience }) {
            watchPeers(of: led.id, now)
        }
    }

    private func note(_ text: String) { node.history.add(text, at: node.clock.wallMilliseconds) }

    private func watchMembers() {
        let present = peers.membership.state.members.lazy.map(\.nodeID)
        guard !present.elementsEqual(members) else { return }
        for new in present where !members.isEmpty && !members.contains(new) { note("Node \(new) has joined.") }
        for old in members where !present.contains(old) { note("Node \(old) was removed.") }
        members = Array(present)
    }

    private func watchLeader(of group: RaftGroup, _ now: Nanoseconds) {
        let leader = group.leader
        guard leader != .none else { return watchElection(of: group, now) }
        leaderlessSince[group.id] = nil
        let former = leaders[group.id]
        guard former != leader || leaderless.contains(group.id) else { return }
        leaders[group.id] = leader
        let details = described(leader).merging(["group": "\(group.id)", "term": "\(group.core.term)"]) { $1 }
        if group.id != .membership {
            note("Node \(leader) leads\(former.map { $0 == leader ? " again" : ", after node \($0)" } ?? "").")
        }
        if leaderless.remove(group.id) != nil { node.log(.warning, "a group has a leader again", details) }
        // The first one is no news.
        guard let former, former != leader else { return }
        node.log(.warning, "a group has another leader", details.merging(["former": "\(former)"]) { $1 })
    }

    private func watchElection(of group: RaftGroup, _ now: Nanoseconds) {
        let since = leaderlessSince[group.id] ?? now
        leaderlessSince[group.id] = since
        // An election takes less.
        guard now >= since + 2 * longestElection, leaderless.insert(group.id).inserted else { return }
        if group.id != .membership { note("There is no leader.") }
        let absent = group.configuration.voters.filter { !peers.isAlive($0, now) }
        let names = absent.map { "\($0) at \(peers.address(of: $0)?.description ?? "an unknown address")" }
        node.log(
            .warning, "a group has no leader: commands wait until a majority of its voters answers",
            ["group": "\(group.id)", "silent": "\(names.joined(separator: ", "))"])
    }

    private var longestElection: Nanoseconds {
        2 * UInt64(node.limits.raft.electionTicks) * .milliseconds(node.limits.raft.tickMilliseconds)
    }

    private func watchPeers(of group: GroupID, _ now: Nanoseconds) {
        // A member without a protocol level has never come.
        for member in peers.membership.state.members(of: group)
        where member.nodeID != node.id && member.protocolLevel > 0 {
            let peer = member.nodeID
            if peers.isAlive(peer, now) {
                guard silent.remove(peer) != nil else { continue }
                note("Node \(peer) answers again.")
                node.log(.warning, "a node answers again", described(peer))
            } else if silent.insert(peer).inserted {
                note("Node \(peer) does not answer.")
                node.log(.warning, "a node does not answer", described(peer))
            }
        }
        if !silent.isEmpty { silent = silent.filter { peers.membership.isMember($0) } }
    }

    private func described(_ peer: NodeID) -> RaftoralLogger.Metadata {
        [
            "node": "\(peer)",
            "address": "\((peer == node.id ? node.address : peers.address(of: peer))?.description ?? "unknown")",
        ]
    }
}
