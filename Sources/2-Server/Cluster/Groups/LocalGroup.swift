import RaftoralBase
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage

/// This node's way into one group: admits proposals and reads, or refuses them with the reason.
final class LocalGroup: Group, RoutedGroup {
    let raft: RaftGroup
    let node: NodeContext
    private let peers: PeerTable
    private let disk: DiskMonitor
    private let time: ClusterTime
    let store: GroupStore?
    let timeWaits: TimeWaits
    /// The membership has none.
    var fence: Fence?
    /// The membership has none.
    var admission: Admission?
    /// The node is spare, has this replica only for a split, or does not know the membership yet.
    var isGuest = false
    /// The newest split of this group that group 0 has committed.
    var newestCommittedPlan: GroupID?
    private var deferred: [() -> Void] = []
    private var isRunningDeferred = false
    private var lastSpell = ServiceSpell()

    init(
        _ raft: RaftGroup, node: NodeContext, peers: PeerTable, disk: DiskMonitor, time: ClusterTime, store: GroupStore?
    ) {
        self.raft = raft
        self.node = node
        self.peers = peers
        self.disk = disk
        self.time = time
        self.store = store
        timeWaits = TimeWaits(node: node, time: time)
    }

    var id: GroupID { raft.id }
    var leader: NodeID { raft.leader }
    var isLeader: Bool { raft.isLeader }
    var clusterID: String { node.clusterID }
    var leaderAddress: HostPort? { leader == .none || leader == node.id ? nil : peers.address(of: leader) }
    var term: Term { raft.core.term }
    var leadingSince: Nanoseconds { raft.leadingSince }
    var milliseconds: Int64 { time.milliseconds(for: raft) }
    var logMilliseconds: Int64 { max(time.estimate(for: raft).log, newestMilliseconds) }
    var leadMilliseconds: Int64 { raft.newestTime.log &- raft.newestTime.workflows }
    /// Until then, `logMilliseconds` comes from this node's time of day.
    var knowsTime: Bool { time.clock.isKnown }
    var appliedIndex: LogIndex { raft.appliedIndex }
    var newestMilliseconds: Int64 { max(raft.newestTime.log, raft.machine.logMilliseconds) }
    var protocolLevel: UInt32 { peers.membership.state.protocolLevel }
    /// Whether calls may be answered from this replica. One that has missed a committed split still has namespaces that are gone.
    var servesOwnGroup: Bool {
        guard let newestCommittedPlan else { return !isGuest }
        return !isGuest && raft.machine.split?.plan ?? 0 >= newestCommittedPlan
    }
    var takesCommands: Bool {
        raft.damage == nil && servesOwnGroup && disk.fullDisk(of: raft) == nil && fence?.mayServe != false
            && !isBelowFloor
    }
    var isSlow: Bool { raft.pace.widestSlack(at: node.clock.now) > 0 }
    var slack: Nanoseconds { raft.pace.slack(at: node.clock.now) }
    var isBehindClocks: Bool { time.isBehindClocks }
    /// The time of the workflows, also on a follower.
    var estimatedMilliseconds: Int64 { time.estimate(for: raft).workflows }
    var spell: ServiceSpell? {
        followSpell()
        return isLeader ? lastSpell : nil
    }

    func followSpell() { lastSpell.follow(self) }

    var attempts: AttemptGate? { fence?.attempts }
    var storeByteCount: UInt64 { disk.reserve.storeByteCount }
    var diskProblem: String? { disk.problem(node.clock.now) }
    var proposalCount: Int { raft.proposals.count + deferred.count }
    var membership: MembershipState { peers.membership.state }
    var members: [NodeID] { membership.members(of: id).map(\.nodeID) }
    var isRemoved: Bool { peers.membership.isRemoved(node.id) }
    var isRunning: Bool { node.phase == .running }

    func isMember(_ member: NodeID) -> Bool { peers.isMember(member) }

    func makeRequestID() -> String { node.makeRequestID() }

    /// A member whose loop is blocked by a step writes nothing either, but gives signs of life and has a healthy disk.
    func failureTime(of member: NodeID) -> Nanoseconds {
        if member == node.id { return 0 }
        let now = node.clock.now
        let silence = now - max(peers.lastHeard[member] ?? 0, raft.leadingSince)
        if let since = disk.damagedSince[member] { return max(silence, now - max(since, raft.leadingSince)) }
        let standstill = disk.isHealthy(member) ? 0 : raft.standstill(of: member, now)
        return max(silence, standstill - min(standstill, slack))
    }

    // MARK: - Proposals

    func replicate(
        _ payload: [UInt8], _ proposal: AnyObject?, byteCountMax: Int,
        completion answer: @escaping CallerAnswer.Completion
    ) {
        let completion = measured(commandByteCount: payload.count, answer)
        if let error = obstacle(toProposing: payload, byteCountMax) { return completion(.failure(error)) }
        if !isHeldUp(payload, completion) { add(payload, proposal, completion: completion) }
    }

    /// Adds an entry that changes nothing but the time.
    func replicateTime(notBefore: Int64, completion: @escaping CallerAnswer.Completion) {
        let payload = raft.machine.payload(for: .time)
        if let error = obstacle(toProposing: payload, .max) { return completion(.failure(error)) }
        if !isHeldUp(payload, completion) { add(payload, nil, notBefore: notBefore, completion: completion) }
    }

    /// Only the simulator has an observer.
    private func isHeldUp(_ payload: [UInt8], _ answer: @escaping CallerAnswer.Completion) -> Bool {
        guard let observer = raft.observer, id != .membership else { return false }
        return observer.holdsUp(payload, node: node.id) {
            answer(.failure(.outcomeUnknown("the command is held up on its way to the log")))
        } send: { [weak self] in
            if self?.obstacle(toProposing: payload, .max) == nil { self?.add(payload, nil) { _ in } }
        }
    }

    /// For the few entries that calls or other groups wait for. They need no lease, and neither load, the floor nor the disk's reserve
    /// stops them.
    func proposeUrgently(_ payload: [UInt8], completion: @escaping CallerAnswer.Completion) {
        if node.phase == .stopped { return completion(.failure(.shuttingDown)) }
        if let error = sequenceRefusal { return completion(.failure(error)) }
        if !isHeldUp(payload, completion) { add(payload, nil, completion: completion) }
    }

    private func add(
        _ payload: [UInt8], _ proposal: AnyObject?, notBefore: Int64 = 0, completion: @escaping CallerAnswer.Completion
    ) {
        if let proposal { raft.machine.anticipate(proposal) }
        node.proposalSequence += 1
        let origin = ProposalID(node: node.id, incarnation: node.incarnation, sequence: node.proposalSequence)
        raft.proposals.add(
            origin.sequence, ProposalEnvelope.encode(payload: payload, origin: origin, notBefore: notBefore), proposal,
            expires: deadline,
            completion: completion)
        if !isRunningDeferred { node.requestTurn() }
    }

    func beforeProposing(_ body: @escaping () -> Void) {
        deferred.append(body)
        node.requestTurn()
    }

    /// The turn calls this just before it hands the proposals to Raft. The end of a write brings another turn.
    func runDeferred(isWriting: Bool) {
        guard !deferred.isEmpty, !isWriting || raft.proposals.hasUnproposed else { return }
        let bodies = deferred
        (deferred, isRunningDeferred) = ([], true)
        for body in bodies { body() }
        isRunningDeferred = false
    }

    func amendProposals(_ amend: (_ proposal: AnyObject, _ byteCount: Int) -> [UInt8]?) {
        let machine = raft.machine
        raft.proposals.amendUnsent { proposal, byteCount in
            let payload = amend(proposal, byteCount)
            if payload != nil { machine.anticipate(proposal) }
            return payload
        }
    }

    private func obstacle(toProposing payload: [UInt8], _ byteCountMax: Int) -> CommandError? {
        let byteCount = payload.count
        if node.phase == .stopped { return .shuttingDown }
        // Appended, it could never be replicated, and nothing behind it either.
        if byteCount > byteCountMax { return .tooLarge(byteCount: byteCount, byteCountMax: byteCountMax) }
        if raft.isDamaged { return .notConfirmed(raft.damageReason) }
        if let reason = floor(against: payload[...]) { return .notConfirmed(reason) }
        if let refusal = disk.refusal(ofByteCount: byteCount, in: raft), !disk.mayUseReserve(payload[...], in: raft) {
            return refusal
        }
        // These entries are few, and a busy node must keep its lease.
        if FenceEntry(payload[...]) != nil { return nil }
        guard servesOwnGroup else { return .notConfirmed("node \(node.id) serves no workflow group at the moment") }
        if let problem = fence?.problem, VerifyMark(payload[...]) == nil { return .notConfirmed(problem) }
        guard raft.proposals.count < node.limits.node.pendingProposalCountMax,
            raft.proposals.byteCount + byteCount <= node.limits.node.pendingProposalByteCountMax,
            raft.observer?.isOverloaded(node: node.id) != true
        else { return .overloaded("node \(node.id) has \(raft.proposals.count) commands waiting: try again later") }
        if let sequenceRefusal { return sequenceRefusal }
        guard !raft.isAheadOfStore else {
            return .overloaded("node \(node.id) waits for its disk to take what was applied: try again later")
        }
        return nil
    }

    private var sequenceRefusal: CommandError? {
        if raft.proposals.distance(to: node.proposalSequence + 1) < raft.machine.recognisedProposalCount { return nil }
        return .overloaded("node \(node.id) waits for the fate of an older command: try again later")
    }

    // MARK: - Reads

    func readBarrier(completion answer: @escaping CallerAnswer.Completion) {
        let completion = measured(commandByteCount: nil, answer)
        guard node.phase != .stopped else { return completion(.failure(.shuttingDown)) }
        if raft.isDamaged { return completion(.failure(.notConfirmed(raft.damageReason))) }
        if raft.injectedBugs.contains(.readsWithoutBarrier) { return completion(.success(())) }
        guard raft.reads.count < node.limits.node.pendingReadCountMax else {
            let reason = "node \(node.id) has \(raft.reads.count) reads waiting: try again later"
            return completion(.failure(.overloaded(reason)))
        }
        raft.reads.add(expires: deadline, completion: completion)
        node.requestTurn()
    }

    func reach(_ milliseconds: Int64, completion: @escaping CallerAnswer.Completion) {
        timeWaits.add(milliseconds, in: self, completion: completion)
    }

    func readStore<Output: Sendable>(
        after index: LogIndex, until cancellation: Cancellation?,
        _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, StorageError>) -> Void
    ) {
        guard let store else { return completion(.failure(.closed)) }
        if let damage = raft.damage {
            // Not at once, because callers try again.
            _ = node.clock.schedule(after: .milliseconds(node.limits.raft.tickMilliseconds)) { [raft] in
                completion(.failure(raft.damage == nil ? .closed : damage))
            }
            return
        }
        store.read(after: index, until: cancellation, query, completion: completion)
        if store.isAwaited { node.requestTurn() }
    }

    private var deadline: Nanoseconds { node.clock.now + .milliseconds(node.limits.node.proposalTimeoutMilliseconds) }

    /// Counts the work for its caller's namespace until it ends, and records its time and outcome before `completion` runs.
    /// - Parameter commandByteCount: nil for a read.
    private func measured(commandByteCount: Int?, _ completion: @escaping CallerAnswer.Completion)
        -> CallerAnswer.Completion
    {
        let (ticket, isCommand) = (admission?.begin(byteCount: commandByteCount ?? 0), commandByteCount != nil)
        return { [node, admission, start = node.clock.now] result in
            let succeeded = if case .success = result { true } else { false }
            let now = node.clock.now
            if isCommand {
                node.metrics.proposalEnded(after: now - start, succeeded: succeeded)
            } else {
                node.metrics.readEnded(after: now - start, succeeded: succeeded)
            }
            guard let ticket, let admission else { return completion(result) }
            admission.end(ticket, isCommand: isCommand, time: succeeded ? (start, now) : nil)
            if isCommand { completion(result) } else { admission.resume(ticket) { completion(result) } }
        }
    }

    // MARK: - Waiting calls

    func admitWaitingCalls(now: Nanoseconds) {
        if admission?.advance(now: now, logMilliseconds: raft.newestTime.workflows, intake) == true {
            node.requestTurn()
        }
    }

    private var intake: Admission.Intake {
        guard leader != .none, takesCommands, isRunning else { return .broken }
        return raft.isNearStoreLimit ? .storeIsBehind : .open
    }
}
