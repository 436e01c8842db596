import Logging
import RaftoralBase
import RaftoralRaft
import RaftoralWorkflow

/// What was written to the log of events about the cluster, so that each change is reported once.
struct ClusterWatch {
    /// The last known leader of each group.
    fileprivate var leaders = FlatMap<GroupID, NodeID>()
    fileprivate var leaderlessSince = FlatMap<GroupID, Nanoseconds>()
    /// Groups that were reported to have no leader.
    fileprivate var leaderless: Set<GroupID> = []
    /// Members that were reported not to answer.
    fileprivate var silent: Set<NodeID> = []
}

extension Node {
    /// Called a few times a second: compares what is with what was reported last.
    func watchCluster(_ now: Nanoseconds) {
        guard phase == .running else { return }
        for group in groups { watchLeader(of: group, now) }
        // Only leaders hear of everybody, and a new one has heard of nobody yet.
        let patience = Nanoseconds.milliseconds(limits.node.ownerFailureMilliseconds)
        if groups.contains(where: { $0.isLeader && now >= $0.leadingSince + patience }) { watchPeers(now) }
    }

    private func watchLeader(of group: RaftGroup, _ now: Nanoseconds) {
        let leader = group.leader
        guard leader != .none else { return watchElection(of: group, now) }
        cluster.leaderlessSince[group.id] = nil
        let former = cluster.leaders[group.id]
        cluster.leaders[group.id] = leader
        let details = described(leader).merging(["group": "\(group.id)", "term": "\(group.core.term)"]) { $1 }
        if cluster.leaderless.remove(group.id) != nil { log(.warning, "a group has a leader again", details) }
        // The first one is no news.
        guard let former, former != leader else { return }
        log(.warning, "a group has another leader", details.merging(["former": "\(former)"]) { $1 })
    }

    private func watchElection(of group: RaftGroup, _ now: Nanoseconds) {
        let since = cluster.leaderlessSince[group.id] ?? now
        cluster.leaderlessSince[group.id] = since
        // An election takes less.
        guard now >= since + 2 * longestElection, cluster.leaderless.insert(group.id).inserted else { return }
        let silent = group.configuration.voters.filter { !isAlive($0, now) }
        let names = silent.map { "\($0) at \(address(of: $0)?.description ?? "an unknown address")" }
        log(
            .warning, "a group has no leader: commands wait until a majority of its voters answers",
            ["group": "\(group.id)", "silent": "\(names.joined(separator: ", "))"])
    }

    private var longestElection: Nanoseconds {
        2 * UInt64(limits.raft.electionTicks) * .milliseconds(limits.raft.tickMilliseconds)
    }

    private func watchPeers(_ now: Nanoseconds) {
        // A member without a protocol level has never come.
        for member in membership.state.members where member.nodeID != id && member.protocolLevel > 0 {
            let node = member.nodeID
            if isAlive(node, now) {
                if cluster.silent.remove(node) != nil { log(.warning, "a node answers again", described(node)) }
            } else if cluster.silent.insert(node).inserted {
                log(.warning, "a node does not answer", described(node))
            }
        }
        if !cluster.silent.isEmpty { cluster.silent = cluster.silent.filter { membership.isMember($0) } }
    }

    private func described(_ node: NodeID) -> Logger.Metadata {
        [
            "node": "\(node)",
            "address": "\((node == id ? advertisedAddress : address(of: node))?.description ?? "unknown")",
        ]
    }

    /// What ended longer ago was reported by an earlier life.
    private static var newsMilliseconds: Int64 { 60_000 }

    /// A run has ended: its owner tells of a failure.
    func reportEnd(of run: RunID, in group: RaftGroup) {
        guard let run = group.workflows?.run(run), run.owner == id else { return }
        // A start applies what its log holds once more.
        guard environment.clock.wallMilliseconds &- run.endedMilliseconds < Self.newsMilliseconds else { return }
        switch run.status {
        case .failed, .timedOut:
            log(
                .warning, "a workflow has failed", of: run,
                ["type": "\(run.type)", "status": "\(run.status)", "reason": "\(run.failure.prefix(500))"])
        case .running, .completed, .cancelled, .terminated: break
        }
    }
}
