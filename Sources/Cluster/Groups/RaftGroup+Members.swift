import RaftoralBase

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
