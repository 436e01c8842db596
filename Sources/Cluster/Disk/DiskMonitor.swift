import Logging
import RaftoralBase
import RaftoralStorage

/// What a node knows of its own disk and of those of its peers.
///
/// A full disk refuses commands and lets reads continue; a slow one delays every call that waits for its node. Neither should lead
/// while another node can. Both conditions go to the peers with every message, and end by themselves.
final class DiskMonitor {
    private let node: NodeContext
    private let groups: [RaftGroup]
    private let peers: PeerTable
    private let writes: WriteQueue
    private let durableLog: DurableLog
    /// This node's condition as it was last logged.
    private var reported = DiskCondition.healthy
    /// When the last slow write ended.
    private var lastSlowWrite: Nanoseconds?
    private var lookedForSpaceAt: Nanoseconds = 0
    private var nextTickAt = Nanoseconds.max
    /// The last time in which the loop did not run.
    private var standstill: Range<Nanoseconds> = 0..<0
    /// Of peers whose disks are not healthy, and the problems in their words.
    private(set) var peerConditions: [NodeID: DiskCondition] = [:]
    private var peerProblems: [NodeID: String] = [:]
    /// Files beside the log that found no space, by what they are.
    private var shortages: [String: DiskShortage] = [:]

    init(node: NodeContext, groups: [RaftGroup], peers: PeerTable, writes: WriteQueue, durableLog: DurableLog) {
        self.node = node
        self.groups = groups
        self.peers = peers
        self.writes = writes
        self.durableLog = durableLog
    }

    /// When the write that is in flight began.
    var writingSince: Nanoseconds? { writes.writingSince }

    /// Nothing more is accepted until there is room again.
    var isFull: Bool { writes.isWaitingForSpace || durableLog.isShortOfSpace || !shortages.isEmpty }

    /// Something beside the log, such as a state store, found no room, or has found some again (nil).
    func recordSpace(for user: String, _ shortage: DiskShortage?) { shortages[user] = shortage }

    /// The disk has no space for what is committed: this node falls behind, and no answer that waits for it comes.
    func isLeftBehind(in group: RaftGroup) -> Bool {
        writes.isWaitingForSpace || group.isAheadOfStore && !shortages.isEmpty
    }

    /// What is wrong with this node's disk, with the directory on it; nil when it is healthy.
    func problem(_ now: Nanoseconds) -> String? {
        let name = "the disk of node \(node.id) with \(node.configuration.dataDirectory)"
        switch ownCondition(now) {
        case .healthy: return nil
        case .slow: return "\(name) is slow"
        case .damaged: return "\(name) has a damaged state store"
        case .full, .fullMajority:
            let isLog = writes.isWaitingForSpace || durableLog.isShortOfSpace
            let shortage = isLog ? durableLog.shortage : shortages.min { $0.key < $1.key }?.value ?? .bytes
            return "\(name) \(shortage.text): \(shortage.remedy)"
        }
    }

    /// As `problem`, of any member; nil also when nothing is known of it.
    func problem(of member: NodeID, _ now: Nanoseconds) -> String? {
        if member == node.id { return problem(now) }
        // A leader that speaks for others has none of its own.
        guard let condition = peerConditions[member], condition != .fullMajority else { return nil }
        let lacksSpace = condition == .full
        return peerProblems[member]
            ?? "the disk of node \(member) is \(lacksSpace ? "full: \(DiskShortage.bytes.remedy)" : "slow")"
    }

    func ownCondition(_ now: Nanoseconds) -> DiskCondition {
        if isFull { return .full }
        if isWriteStalled(now) { return .slow }
        if let last = lastSlowWrite, now < last + .milliseconds(node.limits.node.slowDiskMemoryMilliseconds) {
            return .slow
        }
        return .healthy
    }

    private func isWriteStalled(_ now: Nanoseconds) -> Bool {
        writes.writingSince.map { isSlow(now - min(now, $0), now) } ?? false
    }

    func recordWrite(took time: Nanoseconds) {
        let now = node.clock.now
        if isSlow(time, now) { lastSlowWrite = now }
    }

    /// The end of a write is seen by the loop: the time in which that stood still is no fault of the disk.
    private func isSlow(_ write: Nanoseconds, _ now: Nanoseconds) -> Bool {
        let begin = now - min(now, write)
        let standstills = [standstill, nextTickAt..<max(now, nextTickAt)]
        let stood = standstills.reduce(0) { $0 + $1.clamped(to: begin..<now).nanoseconds }
        return write >= .milliseconds(node.limits.node.slowWriteMilliseconds) + stood
    }

    /// Between the time of a tick and its coming the loop was blocked, or the whole process stopped.
    func recordTick(_ now: Nanoseconds) {
        let interval = Nanoseconds.milliseconds(node.limits.raft.tickMilliseconds)
        if now > nextTickAt, now - nextTickAt > interval { standstill = nextTickAt..<now }
        nextTickAt = now + interval
    }

    /// What a peer says of its disk. What this version does not know of is no reason to trust it with leading.
    func record(_ raw: UInt32, _ problem: String, of peer: NodeID) {
        let condition = DiskCondition(rawValue: raw) ?? .slow
        if condition == .healthy {
            guard peerConditions[peer] != nil else { return }
            peerConditions[peer] = nil
            peerProblems[peer] = nil
        } else if peers.isMember(peer) {
            peerConditions[peer] = condition
            let text = problem.unicodeScalars.prefix(Self.problemLengthMax).filter { $0.value >= 32 }
            peerProblems[peer] = text.isEmpty ? nil : String(String.UnicodeScalarView(text))
        }
    }

    /// Characters that a node keeps of another node's description of its disk.
    private static let problemLengthMax = 1024

    /// Whether the peer's disk is healthy, as far as is known.
    func isHealthy(_ peer: NodeID) -> Bool { peerConditions[peer] == nil }

    /// Whose full disk keeps a command for `group` from being accepted: this node's or that of the leader, or the first
    /// of those without which there is no majority.
    func fullDisk(of group: RaftGroup) -> NodeID? {
        // The leader would commit the command, and this node could not tell.
        if isLeftBehind(in: group) { return node.id }
        guard group.isLeader else {
            let condition = peerConditions[group.leader]
            return condition == .full || condition == .fullMajority ? group.leader : nil
        }
        return isFull ? node.id : neededFullVoter(of: group)
    }

    /// A command that no majority has room for would only use up their reserves.
    private func neededFullVoter(of group: RaftGroup) -> NodeID? {
        guard !peerConditions.isEmpty else { return nil }
        let voters = group.configuration.voters
        let full = voters.filter { peerConditions[$0] == .full }
        return 2 * (voters.count - full.count) > voters.count ? nil : full.min()
    }

    /// What the peers learn: a leader without a majority that has room takes no commands either. Only a disk's own
    /// condition counts towards majorities: two leaders that hear of each other's would otherwise wait indefinitely.
    func advertisedCondition(_ now: Nanoseconds) -> DiskCondition {
        let own = ownCondition(now)
        guard own == .healthy, !peerConditions.isEmpty else { return own }
        return groups.contains { $0.isLeader && neededFullVoter(of: $0) != nil } ? .fullMajority : own
    }

    /// Goes with `advertisedCondition`: a leader without a majority that has room names one of those that have none.
    func advertisedProblem(_ condition: DiskCondition, _ now: Nanoseconds) -> String {
        switch condition {
        case .healthy: ""
        case .slow, .full, .damaged: problem(now) ?? ""
        case .fullMajority:
            groups.lazy.filter(\.isLeader).compactMap { self.neededFullVoter(of: $0) }.first
                .flatMap { problem(of: $0, now) } ?? ""
        }
    }

    /// Why no command for `group` is accepted; nil when the disks have room. Names the disk that lacks it.
    func fullDiskRefusal(of group: RaftGroup) -> CommandError? {
        guard let member = fullDisk(of: group) else { return nil }
        let problem =
            peerProblems[member] ?? self.problem(of: member, node.clock.now)
            ?? "the disks of a majority are \(DiskShortage.bytes.text): \(DiskShortage.bytes.remedy)"
        return .diskFull("\(problem), and writes resume automatically")
    }

    /// Why a call has had no answer from the group for as long as it may take. Names the disk that holds it up, if one does.
    func unansweredReason(_ group: RaftGroup, _ now: Nanoseconds) -> String {
        if isLeftBehind(in: group) || isWriteStalled(now), let problem = self.problem(now) { return problem }
        let leader = group.leader
        if leader == .none { return "the group has no leader" }
        let (silence, asked) =
            leader == node.id
            ? ("no answer from a majority of the voters", group.configuration.voters)
            : ("no answer from the leader, node \(leader)", [leader])
        let problem = asked.lazy.compactMap { self.problem(of: $0, now) }.first
        return problem.map { "\(silence): \($0)" } ?? silence
    }

    /// Called a few times a second.
    func watch(_ now: Nanoseconds) {
        for peer in peerConditions.keys where !peers.isMember(peer) {
            (peerConditions[peer], peerProblems[peer]) = (nil, nil)
        }
        let condition = ownCondition(now)
        if condition != reported { report(condition) }
        if now >= lookedForSpaceAt + .milliseconds(node.limits.node.fullDiskRetryMilliseconds) {
            lookedForSpaceAt = now
            durableLog.lookForSpace()
        }
        guard condition != .healthy else { return }
        for group in groups where group.isLeader {
            guard let successor = group.successor(where: { isHealthy($0) }) else { continue }
            group.core.transferLeadership(to: successor)
            node.requestTurn()
        }
    }

    private func report(_ condition: DiskCondition) {
        reported = condition
        switch condition {
        case .full, .fullMajority:
            node.log(
                .warning, "the disk is full: commands are refused until there is space again",
                ["reason": "\(problem(node.clock.now) ?? "")"])
        case .slow: node.log(.warning, "the disk is slow: this node leads nothing that another one can lead")
        case .damaged: return
        case .healthy: node.log(.notice, "the disk is in order again")
        }
    }
}

extension Range<Nanoseconds> {
    fileprivate var nanoseconds: Nanoseconds { upperBound - lowerBound }
}
