import Logging
import RaftoralBase
import RaftoralRaft
import RaftoralMessages
import RaftoralWorkflow

// A full disk refuses commands and lets reads continue; a slow one makes everybody wait who waits for its node. Neither
// should lead while somebody else can. Both are sent to the peers with every message, and end by themselves.

/// What a node knows of its own disk and of those of its peers.
struct DiskWatch {
    /// Of the present node, as it was written to the log of events last.
    fileprivate var reported = DiskCondition.inOrder
    /// When the last slow write ended.
    fileprivate var lastSlowWrite: Nanoseconds?
    fileprivate var lookedForSpaceAt: Nanoseconds = 0
    /// The last time in which the loop did not run.
    fileprivate var standstill: Range<Nanoseconds> = 0..<0
    /// Of peers that are not in order, as they last said.
    var peers: [NodeID: DiskCondition] = [:]
    /// What is wrong with which disk, in their words.
    var peerProblems: [NodeID: String] = [:]
    /// Files beside the log that found no room, by what they are.
    fileprivate var full: [String: DiskShortage] = [:]
}

extension Node {
    /// Nothing more is accepted until there is room again.
    var isDiskFull: Bool { writes.isWaitingForSpace || durableLog.isShortOfSpace || !disk.full.isEmpty }

    /// Something beside the log, such as a state store, found no room, or has found some again (nil).
    func recordSpace(for user: String, _ shortage: DiskShortage?) { disk.full[user] = shortage }

    /// The disk has no space for what is committed: this node falls behind, and no answer that waits for it comes.
    func isLeftBehind(in group: RaftGroup) -> Bool {
        writes.isWaitingForSpace || group.isAheadOfStore && !disk.full.isEmpty
    }

    /// What is wrong with this node's disk, with the directory on it; nil when it is in order.
    func diskProblem(_ now: Nanoseconds) -> String? {
        let name = "the disk of node \(id) with \(configuration.dataDirectory)"
        switch diskCondition(now) {
        case .inOrder: return nil
        case .slow: return "\(name) is slow"
        case .full, .fullMajority:
            let isLog = writes.isWaitingForSpace || durableLog.isShortOfSpace
            let shortage = isLog ? durableLog.shortage : disk.full.min { $0.key < $1.key }?.value ?? .bytes
            return "\(name) \(shortage.text): \(shortage.remedy)"
        }
    }

    /// As `diskProblem`, of any member; nil also when nothing is known of it.
    func diskProblem(of node: NodeID, _ now: Nanoseconds) -> String? {
        if node == id { return diskProblem(now) }
        // A leader that speaks for others has none of its own.
        guard let condition = disk.peers[node], condition != .fullMajority else { return nil }
        let isFull = condition == .full
        return disk.peerProblems[node]
            ?? "the disk of node \(node) is \(isFull ? "full: \(DiskShortage.bytes.remedy)" : "slow")"
    }

    func diskCondition(_ now: Nanoseconds) -> DiskCondition {
        if isDiskFull { return .full }
        if isWriteStalled(now) { return .slow }
        if let last = disk.lastSlowWrite, now < last + .milliseconds(limits.node.slowDiskMemoryMilliseconds) {
            return .slow
        }
        return .inOrder
    }

    private func isWriteStalled(_ now: Nanoseconds) -> Bool {
        writes.writingSince.map { isSlow(now - min(now, $0), now) } ?? false
    }

    func recordWrite(took time: Nanoseconds) {
        let now = environment.clock.now
        if isSlow(time, now) { disk.lastSlowWrite = now }
    }

    /// The end of a write is seen by the loop: the time in which that stood still is no fault of the disk.
    private func isSlow(_ write: Nanoseconds, _ now: Nanoseconds) -> Bool {
        let begin = now - min(now, write)
        let standstills = [disk.standstill, nextTickAt..<max(now, nextTickAt)]
        let stood = standstills.reduce(0) { $0 + $1.clamped(to: begin..<now).nanoseconds }
        return write >= .milliseconds(limits.node.slowWriteMilliseconds) + stood
    }

    /// Between the time of a tick and its coming the loop was blocked, or the whole process stopped.
    func recordTick(_ now: Nanoseconds) {
        guard now > nextTickAt + .milliseconds(limits.raft.tickMilliseconds) else { return }
        disk.standstill = nextTickAt..<now
    }

    /// What a peer says of its disk. What this version does not know of is no reason to trust it with leading.
    func recordDisk(_ raw: UInt32, _ problem: String = "", of peer: NodeID) {
        let condition = DiskCondition(rawValue: raw) ?? .slow
        if condition == .inOrder {
            guard disk.peers[peer] != nil else { return }
            disk.peers[peer] = nil
            disk.peerProblems[peer] = nil
        } else if isMember(peer) {
            disk.peers[peer] = condition
            let text = problem.unicodeScalars.prefix(Self.problemLengthMax).filter { $0.value >= 32 }
            disk.peerProblems[peer] = text.isEmpty ? nil : String(String.UnicodeScalarView(text))
        }
    }

    private static let problemLengthMax = 1024

    /// Whether the peer's disk is in order, as far as is known.
    func isFit(_ peer: NodeID) -> Bool { disk.peers[peer] == nil }

    /// Whose full disk keeps a command for `group` from being accepted: this node's or that of the leader, or the first
    /// of those without which there is no majority.
    func fullDisk(of group: RaftGroup) -> NodeID? {
        // The leader would commit the command, and this node could not tell.
        if isLeftBehind(in: group) { return id }
        guard group.isLeader else {
            let condition = disk.peers[group.leader]
            return condition == .full || condition == .fullMajority ? group.leader : nil
        }
        return isDiskFull ? id : neededFullVoter(of: group)
    }

    /// A command that no majority has room for would only use up their reserves.
    private func neededFullVoter(of group: RaftGroup) -> NodeID? {
        guard !disk.peers.isEmpty else { return nil }
        let voters = group.configuration.voters
        let full = voters.filter { disk.peers[$0] == .full }
        return 2 * (voters.count - full.count) > voters.count ? nil : full.min()
    }

    /// What the peers learn: a leader without a majority that has room takes no commands either. Only a disk's own
    /// condition counts towards majorities: two leaders that hear of each other's would otherwise wait indefinitely.
    func toldDiskCondition(_ now: Nanoseconds) -> DiskCondition {
        let own = diskCondition(now)
        guard own == .inOrder, !disk.peers.isEmpty else { return own }
        return groups.contains { $0.isLeader && neededFullVoter(of: $0) != nil } ? .fullMajority : own
    }

    /// Goes with `toldDiskCondition`: a leader without a majority that has room names one of those that have none.
    func toldDiskProblem(_ condition: DiskCondition, _ now: Nanoseconds) -> String {
        switch condition {
        case .inOrder: ""
        case .slow, .full: diskProblem(now) ?? ""
        case .fullMajority:
            groups.lazy.filter(\.isLeader).compactMap { self.neededFullVoter(of: $0) }.first
                .flatMap { diskProblem(of: $0, now) } ?? ""
        }
    }

    /// Why no command for `group` is accepted; nil when the disks have room. Names the disk that lacks it.
    func fullDiskRefusal(of group: RaftGroup) -> CommandError? {
        guard let node = fullDisk(of: group) else { return nil }
        let problem =
            disk.peerProblems[node] ?? diskProblem(of: node, environment.clock.now)
            ?? "the disks of a majority are \(DiskShortage.bytes.text): \(DiskShortage.bytes.remedy)"
        return .diskFull("\(problem), and writes resume automatically")
    }

    /// Why a call has had no answer from the group for as long as it may take. Names the disk that holds it up, if one does.
    func unansweredReason(_ group: RaftGroup, _ now: Nanoseconds) -> String {
        if isLeftBehind(in: group) || isWriteStalled(now), let problem = diskProblem(now) { return problem }
        let leader = group.leader
        if leader == .none { return "the group has no leader" }
        let (silence, asked) =
            leader == id
            ? ("no answer from a majority of the voters", group.configuration.voters)
            : ("no answer from the leader, node \(leader)", [leader])
        let problem = asked.lazy.compactMap { self.diskProblem(of: $0, now) }.first
        return problem.map { "\(silence): \($0)" } ?? silence
    }

    /// Called a few times a second.
    func watchDisk(_ now: Nanoseconds) {
        let condition = diskCondition(now)
        if condition != disk.reported { report(condition) }
        if now >= disk.lookedForSpaceAt + .milliseconds(limits.node.fullDiskRetryMilliseconds) {
            disk.lookedForSpaceAt = now
            durableLog.lookForSpace()
        }
        guard condition != .inOrder else { return }
        for group in groups where group.isLeader {
            guard let successor = group.successor(where: { isFit($0) }) else { continue }
            group.core.transferLeadership(to: successor)
            requestTurn()
        }
    }

    private func report(_ condition: DiskCondition) {
        disk.reported = condition
        switch condition {
        case .full, .fullMajority:
            log(
                .warning, "the disk is full: commands are refused until there is space again",
                ["reason": "\(diskProblem(environment.clock.now) ?? "")"])
        case .slow: log(.warning, "the disk is slow: this node leads nothing that another one can lead")
        case .inOrder: log(.notice, "the disk is in order again")
        }
    }
}

extension Range<Nanoseconds> {
    fileprivate var nanoseconds: Nanoseconds { upperBound - lowerBound }
}
