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
    private var lastWrite: Nanoseconds = 0
    /// Without a leader, peers are silent for whole rounds.
    private var slowPeerUntil: Nanoseconds = 0
    private static let slowPeerMemoryMilliseconds: UInt64 = 30_000
    private var lookedForSpaceAt: Nanoseconds = 0
    private var nextTickAt = Nanoseconds.max
    /// The last time in which the loop did not run.
    private var standstill: Range<Nanoseconds> = 0..<0
    /// Of peers whose disks are not healthy, and the problems in their words.
    private(set) var peerConditions: [NodeID: DiskCondition] = [:]
    private var peerProblems: [NodeID: String] = [:]
    /// Files beside the log that found no space, by what they are, and when their attempts in flight began.
    private var shortages: [String: (kind: DiskShortage, writingSince: () -> Nanoseconds?)] = [:]
    let reserve: DiskReserve
    /// Whose state stores are being replaced.
    var damagedGroups: Set<GroupID> = []
    /// Damage that no call has met, and that no peer can repair now.
    private var latentDamage: [GroupID: String] = [:]
    /// Of the peers that are replacing a store.
    private(set) var damagedSince: [NodeID: Nanoseconds] = [:]

    init(
        node: NodeContext, groups: [RaftGroup], peers: PeerTable, writes: WriteQueue, durableLog: DurableLog,
        reserve: DiskReserve
    ) {
        self.reserve = reserve
        self.node = node
        self.groups = groups
        self.peers = peers
        self.writes = writes
        self.durableLog = durableLog
    }

    /// When the write that is in flight began.
    var writingSince: Nanoseconds? { writes.writingSince }

    /// No new work is accepted until there is room again.
    var isFull: Bool { reserve.isReached || isExhausted }

    /// Even the reserve is gone.
    private var isExhausted: Bool { writes.isWaitingForSpace || durableLog.isShortOfSpace || !shortages.isEmpty }

    /// Something beside the log, such as a state store, found no room, or has found some again (nil).
    func recordSpace(for user: String, _ shortage: DiskShortage?, writingSince: @escaping () -> Nanoseconds?) {
        shortages[user] = shortage.map { ($0, writingSince) }
    }

    func recordLatentDamage(_ damage: StorageError?, of group: GroupID) {
        guard latentDamage[group] != damage?.finding else { return }
        latentDamage[group] = damage?.finding
        guard let damage else { return }
        node.log(.error, "a state store is damaged, and no other node can replace it", ["reason": "\(damage.finding)"])
    }

    private var name: String { "the disk of node \(node.id) with \(node.configuration.dataDirectory)" }

    /// The disk has no space for what is committed: this node falls behind, and no answer that waits for it comes.
    func isLeftBehind(in group: RaftGroup) -> Bool {
        writes.isWaitingForSpace || group.isAheadOfStore && !shortages.isEmpty
    }

    /// What is wrong with this node's disk, with the directory on it; nil when it is healthy.
    func problem(_ now: Nanoseconds) -> String? {
        switch ownCondition(now) {
        case .healthy:
            return latentDamage.values.min().map { "\(name) has a state store that no other node can replace: \($0)" }
        case .slow: return "\(name) is slow"
        case .damaged: return "\(name) has a damaged state store: the node is fetching a new one"
        case .full, .fullMajority:
            let isLog = writes.isWaitingForSpace || durableLog.isShortOfSpace
            let shortage = isLog ? durableLog.shortage : shortages.min { $0.key < $1.key }?.value.kind ?? .bytes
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
        if !damagedGroups.isEmpty { return .damaged }
        if isFull { return isHung(now) ? .slow : .full }
        if isWriteStalled(now) { return .slow }
        if let last = lastSlowWrite, now < last + .milliseconds(node.limits.node.slowDiskMemoryMilliseconds) {
            return .slow
        }
        return .healthy
    }

    private func isWriteStalled(_ now: Nanoseconds) -> Bool {
        writes.writingSince.map { isSlow(now - min(now, $0), now) } ?? false
    }

    /// Then nobody knows whether the disk is still full, and free space would not help.
    private func isHung(_ now: Nanoseconds) -> Bool {
        let since = ([writes.writingSince] + shortages.values.map { $0.writingSince() }).compactMap { $0 }.min() ?? now
        return diskTime(of: now - min(now, since), now) >= .milliseconds(CommitPace.stalledCommitMilliseconds)
    }

    func recordWrite(took time: Nanoseconds) {
        let now = node.clock.now
        if isSlow(time, now) { lastSlowWrite = now }
        lastWrite = diskTime(of: time, now)
        for group in groups { group.pace.delays.record(lastWrite, now: now) }
    }

    func forElections(_ now: Nanoseconds) -> ElectionPace.Disks {
        let inFlight = writes.writingSince.map { diskTime(of: now - min(now, $0), now) }
        return .init(
            ownWrite: max(lastWrite, inFlight ?? 0), isWriting: inFlight != nil, hasSlowPeer: now < slowPeerUntil)
    }

    /// The group has a leader, which is this node, and commits nothing. A full disk has its own report, unless it hangs.
    func stalls(_ group: RaftGroup) -> Bool {
        guard group.isLeader else { return false }
        // Commands are refused then, so no entry has to be waiting.
        return fullDisk(of: group).map { $0 == node.id && isHung(node.clock.now) } ?? group.pace.isStalled
    }

    private func isSlow(_ write: Nanoseconds, _ now: Nanoseconds) -> Bool {
        diskTime(of: write, now) >= .milliseconds(node.limits.node.slowWriteMilliseconds)
    }

    /// The end of a write is seen by the loop: the time in which that stood still is no fault of the disk.
    private func diskTime(of write: Nanoseconds, _ now: Nanoseconds) -> Nanoseconds {
        let begin = now - min(now, write)
        let standstills = [standstill, nextTickAt..<max(now, nextTickAt)]
        let stood = standstills.reduce(0) { $0 + $1.clamped(to: begin..<now).nanoseconds }
        return write - min(write, stood)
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
            (peerProblems[peer], damagedSince[peer]) = (nil, nil)
        } else if peers.isMember(peer) {
            peerConditions[peer] = condition
            if condition == .slow { slowPeerUntil = node.clock.now + .milliseconds(Self.slowPeerMemoryMilliseconds) }
            damagedSince[peer] = condition == .damaged ? damagedSince[peer] ?? node.clock.now : nil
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

    /// As `fullDiskRefusal`, and also if commands of this size would take a part of the leader's reserve.
    func refusal(ofByteCount byteCount: Int, in group: RaftGroup) -> CommandError? {
        if let refusal = fullDiskRefusal(of: group) { return refusal }
        guard group.isLeader, !reserve.hasSpace(for: byteCount) else { return nil }
        let shortage = DiskShortage.bytes
        return .diskFull("\(name) \(shortage.text): \(shortage.remedy), and writes resume automatically")
    }

    /// Whether a command is accepted in spite of a `refusal`. A follower leaves the last word to its leader.
    func mayUseReserve(_ payload: ArraySlice<UInt8>, in group: RaftGroup) -> Bool {
        !isExhausted
            && (VerifyMark(payload) != nil || FenceEntry(payload) != nil || group.machine.mayUseReserve(payload))
            && !group.injectedBugs.contains(.neverUsesReserve)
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
        // A follower hears no more from a leader that has handed over, so it would never learn of its recovery.
        for peer in peerConditions.keys where !peers.isMember(peer) || !peers.isAlive(peer, now) {
            (peerConditions[peer], peerProblems[peer], damagedSince[peer]) = (nil, nil, nil)
        }
        let condition = ownCondition(now)
        let isNew = condition != reported
        if isNew { report(condition) }
        if now >= lookedForSpaceAt + .milliseconds(node.limits.node.fullDiskRetryMilliseconds) {
            lookedForSpaceAt = now
            durableLog.lookForSpace()
            reserve.measure()
        }
        // Peers with equally slow disks say so a moment later.
        guard condition != .healthy, condition != .slow || !isNew else { return }
        for group in groups where group.isLeader {
            // Where several disks are slow, one that seems healthy may only have been idle, and an election takes long.
            let needsProof = condition == .slow && now < slowPeerUntil
            var successor = group.successor {
                isHealthy($0) && (!needsProof || group.progress(of: $0)?.match ?? 0 > group.log.lastIndex)
            }
            // A slow or full leader is better than one that applies nothing.
            if successor == nil, group.damage != nil { successor = group.successor { damagedSince[$0] == nil } }
            guard let successor else { continue }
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
