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
    private var check = ClockCheck()
    /// What this node's time of day lacks to that of a majority. The group's time approaches their sum.
    private var correctionMilliseconds: Int64 = 0
    /// Until then, the time that this node has guessed after its restart is in doubt.
    private var doubtedUntil: Nanoseconds = 0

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
            at: node.clock.continuousNow, wall: wall &+ correctionMilliseconds, newest: group.newestTime.workflows,
            voters: group.configuration.voters)
        if !wasKnown {
            if node.incarnation > 1 {
                doubtedUntil = node.clock.continuousNow + .milliseconds(ClockCheck.loneTrustMilliseconds)
            }
            node.log(.debug, "the time of day says what time it is for workflows", ["milliseconds": "\(time)"])
            node.configuration.observer?.guessedTime(node: node.id)
        }
        return time
    }

    func stamp(for group: RaftGroup, notBefore: Int64 = 0) -> EntryTime {
        if notBefore > 0 { raise(to: notBefore, for: group) }
        return time(of: group, workflows: stampMilliseconds(for: group))
    }

    /// A follower's own time of day may be far from the time that its leader has told.
    func milliseconds(for group: RaftGroup) -> Int64 {
        if group.isLeader || group.id == .membership { return stampMilliseconds(for: group) }
        return abs(clock.told(at: node.clock.continuousNow, wall: node.clock.wallMilliseconds))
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
        } else if !group.machine.isBelowFloor {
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
        case .heartbeatResponse: return -max(1, node.clock.wallMilliseconds)
        default: return 0
        }
    }

    func recordTime(_ told: Int64, of peer: NodeID) {
        guard told != 0, peers.isMember(peer) else { return }
        if told < 0 { check.record(0 &- told, of: peer, at: node.clock.continuousNow) }
        // A leader that knows the time does not take it from others.
        if clock.isKnown, groups[1].isLeader { return }
        clock.heard(told, from: peer, at: node.clock.continuousNow)
    }

    // MARK: - Checking the time

    var isBehindClocks: Bool { check.behindSince != nil }

    /// Called a few times a second.
    func watch() {
        let (group, now, wall) = (groups[1], node.clock.continuousNow, node.clock.wallMilliseconds)
        guard group.isLeader, clock.isKnown else {
            (check, correctionMilliseconds) = (ClockCheck(), 0)
            return
        }
        let (voters, time) = (group.configuration.voters, stampMilliseconds(for: group))
        check.record(wall, of: node.id, at: now)
        let agreed = voters.count > 1 || now < doubtedUntil ? check.agreedMilliseconds(of: voters, at: now) : nil
        // Readings are late by their way, and one of two clocks proves nothing. So they only protect a time that they confirm.
        let bound = ClockCheck.clockDifferenceMillisecondsMax.magnitude
        let isOutvoted = agreed.map { ($0 &- wall).magnitude > bound && ($0 &- time).magnitude <= bound } ?? false
        correctionMilliseconds = isOutvoted ? (agreed ?? wall) &- wall : 0
        guard check.catchesUp(from: time, to: agreed, at: now), let agreed else { return }
        reached("a group's time catches up with its clocks")
        _ = clock.lead(at: now, wall: agreed, newest: agreed, voters: voters)
        node.log(.warning, "the time of the workflows catches up with the clocks", ["milliseconds": "\(agreed - time)"])
        node.configuration.observer?.guessedTime(node: node.id)
    }

    func reportProblems() { node.problems.add("clock") { [weak self] in self?.problem.map { [$0] } ?? [] } }

    private var problem: String? {
        let wall = node.clock.wallMilliseconds
        let lead = wall &- clock.told(at: node.clock.continuousNow, wall: wall)
        guard clock.isKnown, groups[1].leader != .none, lead.magnitude > ClockCheck.clockDifferenceMillisecondsMax
        else { return nil }
        let otherwise =
            lead < 0
            ? "timers and schedules are early, and the group's time falls back only slowly"
            : groups[1].configuration.voters.count > 1
                ? "the group catches up once a majority of its clocks agrees"
                : "restart the voter, so that it catches up"
        return
            "its clock is \(lead.magnitude / 1_000) s \(lead < 0 ? "behind" : "ahead of") the time of group \(groups[1].id): "
            + "correct the clock. If it is right, \(otherwise)"
    }
}
