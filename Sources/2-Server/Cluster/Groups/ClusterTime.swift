import RaftoralBase
import RaftoralRaft

/// Keeps the `ClusterClock` of this node. Followers hear the leader's time with every heartbeat, and voters send theirs with their
/// votes, so a new leader knows the time before it appends anything.
final class ClusterTime {
    private let node: NodeContext
    private let groups: [RaftGroup]
    private let peers: PeerTable
    private(set) var clock: ClusterClock

    init(node: NodeContext, groups: [RaftGroup], peers: PeerTable, clock: ClusterClock? = nil) {
        self.node = node
        self.groups = groups
        self.peers = peers
        self.clock = clock ?? ClusterClock(slewPartsPerMillionMax: node.limits.node.clockSlewPartsPerMillionMax)
    }

    /// Unix milliseconds for what this node takes into the group's log now. Of meaning on the group's leader only.
    func stampMilliseconds(for group: RaftGroup) -> Int64 {
        let wall = node.clock.wallMilliseconds
        // Nothing in the membership depends on the time.
        guard group.isLeader, group.id != .membership, !node.configuration.injectedBugs.contains(.followsWallClock)
        else {
            return wall
        }
        let wasKnown = clock.isKnown
        let time = clock.lead(
            at: node.clock.continuousNow, wall: wall, newest: group.newestMilliseconds,
            voters: group.configuration.voters)
        if !wasKnown {
            node.log(.debug, "the time of day says what time it is for workflows", ["milliseconds": "\(time)"])
            node.configuration.observer?.guessedTime(node: node.id)
        }
        return time
    }

    /// The group's time, also on a follower.
    func estimatedMilliseconds(for group: RaftGroup) -> Int64 {
        if group.isLeader { return stampMilliseconds(for: group) }
        return abs(clock.told(at: node.clock.continuousNow, wall: node.clock.wallMilliseconds))
    }

    /// Makes the next entries of a leader at least so late.
    func raise(to milliseconds: Int64, for group: RaftGroup) {
        guard group.isLeader else { return }
        _ = clock.lead(
            at: node.clock.continuousNow, wall: node.clock.wallMilliseconds, newest: milliseconds,
            voters: group.configuration.voters)
    }

    /// The time that goes with a message; 0: none.
    func advertisedMilliseconds(with message: Message, of group: GroupID) -> Int64 {
        guard group != .membership else { return 0 }
        switch message.kind {
        case .heartbeat, .voteResponse, .preVoteResponse:
            return clock.told(at: node.clock.continuousNow, wall: node.clock.wallMilliseconds)
        default: return 0
        }
    }

    func recordTime(_ told: Int64, of peer: NodeID) {
        guard told != 0, peers.isMember(peer) else { return }
        // A leader that knows the time does not take it from others.
        if clock.isKnown, groups[1].isLeader { return }
        clock.heard(told, from: peer, at: node.clock.continuousNow)
    }
}
