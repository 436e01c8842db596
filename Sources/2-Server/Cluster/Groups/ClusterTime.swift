import RaftoralBase
import RaftoralRaft

/// Keeps the `ClusterClock` of this node. Followers hear the leader's time with every heartbeat, and voters send theirs with their
/// votes, so a new leader knows the time before it appends anything.
final class ClusterTime {
    /// A leader advances its clock by at most this much for another group, because one wrong clock must not fire the timers of all.
    static let raiseMillisecondsMax: Int64 = 1_000

    private let node: NodeContext
    private let groups: [RaftGroup]
    private let peers: PeerTable
    private(set) var clock: ClusterClock
    private var logClock = LogClock()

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
            at: node.clock.continuousNow, wall: wall, newest: group.newestTime.workflows,
            voters: group.configuration.voters)
        if !wasKnown {
            node.log(.debug, "the time of day says what time it is for workflows", ["milliseconds": "\(time)"])
            node.configuration.observer?.guessedTime(node: node.id)
        }
        return time
    }

    func stamp(for group: RaftGroup, notBefore: Int64 = 0) -> EntryTime {
        if notBefore > 0 { raise(to: notBefore, for: group) }
        return time(of: group, workflows: stampMilliseconds(for: group))
    }

    /// The group's time, also on a follower.
    func estimate(for group: RaftGroup) -> EntryTime {
        if group.isLeader { return stamp(for: group) }
        return time(
            of: group, workflows: abs(clock.told(at: node.clock.continuousNow, wall: node.clock.wallMilliseconds)))
    }

    private func time(of group: RaftGroup, workflows: Int64) -> EntryTime {
        guard group.id != .membership else { return EntryTime(workflows: workflows, log: workflows) }
        let (newest, now) = (group.newestTime, node.clock.now)
        if newest.log > newest.workflows { logClock.raise(to: newest.log, at: now) }
        return EntryTime(workflows: workflows, log: logClock.milliseconds(at: now, workflows: workflows))
    }

    /// Makes the next entries of a leader at least so late. For a small step the clock follows, so that timestamps are in order, too.
    func raise(to milliseconds: Int64, for group: RaftGroup) {
        guard group.isLeader, group.id != .membership else { return }
        if milliseconds <= stampMilliseconds(for: group) + Self.raiseMillisecondsMax {
            _ = clock.lead(
                at: node.clock.continuousNow, wall: node.clock.wallMilliseconds, newest: milliseconds,
                voters: group.configuration.voters)
        } else if group.machine.keepsTwoTimes {
            reached("the time of a log jumps ahead of its group's clock")
            logClock.raise(to: milliseconds, at: node.clock.now)
        }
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
