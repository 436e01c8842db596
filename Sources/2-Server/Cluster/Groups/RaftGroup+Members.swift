import RaftoralBase
import RaftoralRaft

// What a leader knows about the other members of its group.
extension RaftGroup {
    /// Whether the node can continue from this leader's log, and lacks little of it: as a voter it holds nobody up.
    func isCaughtUp(_ node: NodeID, limits: NodeLimits) -> Bool {
        guard let progress = progress(of: node), progress.recentActive, progress.match > 0,
            progress.match + limits.caughtUpEntryCount >= core.lastIndex
        else { return false }
        guard progress.state == .replicate, progress.match + 1 >= log.firstIndex else { return false }
        let near = log.compactionEnd(
            before: log.lastIndex, countMax: limits.caughtUpEntryCount, byteCountMax: limits.caughtUpByteCount)
        return progress.match >= near
    }

    /// Up to where a member has told this leader that it has the committed entries. Of its own, after an election, the core
    /// counts those that are still being written; what is applied is on the disk.
    func acknowledgedIndex(of progress: RaftStatus.PeerProgress) -> LogIndex {
        min(progress.match, progress.id == core.id ? appliedIndex : core.commitIndex)
    }

    func progress(of node: NodeID) -> RaftStatus.PeerProgress? { core.status.progress.first { $0.id == node } }

    /// Called by the leader a few times a second.
    func watchLogs(_ now: Nanoseconds) {
        var found = FlatMap<NodeID, (match: LogIndex, since: Nanoseconds)>()
        for member in core.status.progress where member.id != core.id && member.match < core.commitIndex {
            let known = standstills[member.id]
            found[member.id] = (member.match, known?.match == member.match ? known?.since ?? now : now)
        }
        standstills = found
    }

    /// For how long a member has written nothing of what is committed, as the leader knows; 0 when it lacks nothing. Its
    /// disk may be full or stall while the member itself answers.
    func standstill(of member: NodeID, _ now: Nanoseconds) -> Nanoseconds {
        standstills[member].map { now - min(now, $0.since) } ?? 0
    }

    /// The voter with the longest log among those that `isFit` accepts.
    func successor(where isFit: (NodeID) -> Bool = { _ in true }) -> NodeID? {
        let candidates = core.status.progress.filter {
            $0.id != core.id && $0.recentActive && configuration.voters.contains($0.id) && isFit($0.id)
        }
        return candidates.max { ($0.match, $1.id) < ($1.match, $0.id) }?.id
    }

    var role: NodeRole {
        switch core.role {
        case .leader: .leader
        case .candidate, .preCandidate: .candidate
        case .follower: isVoter ? .follower : .learner
        }
    }
}

extension [RaftGroup] {
    subscript(_ id: GroupID) -> RaftGroup? { first { $0.id == id } }
}
