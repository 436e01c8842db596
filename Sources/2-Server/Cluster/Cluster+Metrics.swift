import RaftoralBase
import RaftoralTelemetry

extension Cluster {
    /// Everything that this node knows of itself, for Prometheus, with what the program registered in
    /// `NodeConfiguration.metrics`. Call it on the loop.
    package func collect(into exposition: inout Exposition) {
        exposition.gauge(
            "raftoral_node_info", "Always 1; the labels say which node this is.", 1,
            [("node_id", "\(node.id)"), ("cluster_id", node.clusterID), ("version", Version.text)])
        exposition.gauge("raftoral_node_ready", "1: all groups have a leader and have caught up.", readiness.isReady)
        exposition.gauge(
            "raftoral_members", "Members of the cluster, as far as this node knows.",
            peers.membership.state.members.count)
        exposition.gauge("raftoral_disk_full", "1: commands are refused for lack of space.", disk.isFull)
        exposition.gauge("raftoral_log_segments", "Segment files of the log.", durableLog.segmentCount)
        exposition.gauge(
            "raftoral_peer_streams", "Streams of other nodes that are open here.", peers.inboundStreams.count)
        node.metrics.collect(into: &exposition)
        node.problems.collect(into: &exposition)
        snapshotSender.collect(into: &exposition)
        fence.collect(into: &exposition, heldAnswerCount: router.answers.heldCount)
        for repair in repairs where repair.group.id != .spare {
            let labels = [("group", "\(repair.group.id)")]
            exposition.gauge(
                "raftoral_store_damaged", "1: the state store has a damaged page.",
                repair.group.damage != nil || repair.scrub.damage != nil, labels)
            exposition.counter(
                "raftoral_store_scrubs_total", "How often the scrub has reached the end of the state store.",
                repair.scrub.passCount, labels)
        }
        for group in groups where group.id != .spare { collect(group, into: &exposition) }
        for service in services where group.id != .spare { service.collect(into: &exposition) }
        router.collect(into: &exposition)
        server.collect(into: &exposition)
        node.configuration.metrics.collect(into: &exposition)
    }

    private func collect(_ group: RaftGroup, into exposition: inout Exposition) {
        let labels = [("group", "\(group.id)")]
        let role = group.role
        for (name, value) in [
            ("follower", NodeRole.follower), ("candidate", .candidate), ("leader", .leader), ("learner", .learner),
        ] {
            exposition.gauge(
                "raftoral_raft_role", "1 for the role that this node has in the group.", role == value,
                labels + [("role", name)])
        }
        exposition.gauge(
            "raftoral_raft_has_leader", "1: this node knows a leader of the group.", group.leader != .none, labels)
        exposition.gauge("raftoral_raft_term", "Current term.", group.core.term.rawValue, labels)
        exposition.gauge(
            "raftoral_raft_commit_index", "Highest committed index.", group.core.commitIndex.rawValue, labels)
        exposition.gauge("raftoral_raft_applied_index", "Highest applied index.", group.appliedIndex.rawValue, labels)
        exposition.gauge("raftoral_raft_last_index", "Highest index of the log.", group.core.lastIndex.rawValue, labels)
        exposition.gauge("raftoral_raft_first_index", "Lowest index of the log.", group.log.firstIndex.rawValue, labels)
        exposition.gauge("raftoral_raft_voters", "Voters of the group.", group.configuration.voters.count, labels)
        exposition.gauge("raftoral_raft_learners", "Learners of the group.", group.configuration.learners.count, labels)
        exposition.counter(
            "raftoral_raft_leader_changes_total", "Changes of the leader or its term that this node saw.",
            node.metrics.leaderChangeCounts[group.id] ?? 0, labels)
        exposition.gauge(
            "raftoral_pending_proposals", "Commands of this node that are not yet applied.", group.proposals.count,
            labels)
        exposition.gauge(
            "raftoral_pending_proposal_bytes", "Bytes of commands of this node that are not yet applied.",
            group.proposals.byteCount, labels)
        exposition.gauge(
            "raftoral_pending_reads", "Reads of this node that are not yet confirmed.", group.reads.count, labels)
        if group.isLeader {
            for peer in group.core.status.progress where peer.id != node.id {
                let last = group.core.lastIndex.rawValue
                let lag = last - min(last, peer.match.rawValue)
                exposition.gauge(
                    "raftoral_raft_replication_lag_entries", "Entries that a follower of this leader lacks.", lag,
                    labels + [("peer", "\(peer.id)")])
            }
        }
    }
}
