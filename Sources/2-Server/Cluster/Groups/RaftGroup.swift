import RaftoralBase
import RaftoralRaft
import RaftoralStorage

/// One Raft group on this node: the core, its log in memory, its machine, and who waits for them.
///
/// Does no I/O: the node collects what is to be sent and written from `takeTurn`, and tells when it is durable.
final class RaftGroup {
    let id: GroupID
    let core: RawNode
    let log: MemoryStorage
    let machine: any StateMachine
    private let node: NodeID
    private let incarnation: Incarnation
    let limits: Limits

    var proposals = PendingProposals()
    var reads = PendingReads()
    var pace = CommitPace()
    private var elections = ElectionPace()

    /// The context of a Raft message. No node sends nearly as much.
    private static let contextByteCountMax = 256

    /// The newest time in the log, as far as this node has it; 0 when there is none.
    private(set) var newestTime = EntryTime(workflows: 0, log: 0)

    /// For the simulator and its tests.
    var observer: (any NodeObserver)? {
        didSet {
            // What was found on disk may be more than an earlier life had heard of.
            guard let term = try? log.term(at: log.lastIndex), log.lastIndex > 0 else { return }
            observer?.durable(node: node, group: id, index: log.lastIndex, term: term)
        }
    }
    let injectedBugs: InjectedBugs
    var injectedClock: (any Clock)?

    private(set) var configuration: ConfState
    private(set) var appliedIndex: LogIndex
    private(set) var appliedTerm: Term
    /// Over index, term and data of all applied entries: equal on all nodes at the same applied index.
    private(set) var appliedDigest: UInt64
    /// Of what this turn applies.
    private var turnEntryCount: UInt64 = 0
    private var turnByteCount: UInt64 = 0
    /// Of the newest batch for the state store, written or under way.
    var storedIndex: LogIndex
    /// Data of the entries applied since.
    var unstoredByteCount: UInt64 = 0
    /// Since an entry was last applied.
    private(set) var quietTickCount = 0
    /// Since a leader has last sent entries or a heartbeat.
    private var unledTickCount = 0
    /// What the core has handed out to be applied, and the machine cannot take yet. The first may be applied in part.
    private(set) var unapplied: Deque<Message> = []
    /// Data of the entries in the log that are not applied, about.
    private(set) var unappliedByteCount: UInt64 = 0
    /// The last entry that the machine has been shown ahead.
    private var lookedAheadIndex: LogIndex = 0
    /// The end of the log that this life began with.
    let recoveredEnd: LogIndex
    /// The entries before the log that this life began with, until the archive has them.
    var entriesBeforeLog: [Entry]
    /// What the core has been told to take, until the log says that it restarts after it.
    private(set) var incoming: IncomingState?
    /// Of the state store. The machine gets no entry until an image has replaced its state.
    private(set) var damage: StorageError?
    /// No later entry is applied for now. With `damage`, the entries up to here are skipped, because an image has them.
    var applyEnd = LogIndex(.max)
    /// The entry that was applied last, if it waits for a batch.
    var mark: VerifyMark?
    /// No entry with a later time is applied for now. `isAtCut` is set when the next entry has one.
    var cutMilliseconds = Int64.max
    var isAtCut = false
    /// The split of this group whose new group this node is to found. It applies nothing after that.
    var ownPlan: GroupID?
    /// That split is aborted. The replica is about to be deleted, so it takes no message.
    var isAbandoned = false
    /// Makes the snapshot that a follower is sent; nil as long as there is none.
    var onSnapshotWanted: (RaftGroup) -> Snapshot? = { _ in nil }
    /// Whether a member that has everything up to an index needs no snapshot, though the log here begins later.
    var servesMember: (RaftGroup, NodeID, LogIndex) -> Bool = { _, _, _ in false }
    private(set) var leadingSince: Nanoseconds = 0
    /// Of a leader: members whose logs end before the commit index, and since when each ends where it does.
    var standstills = FlatMap<NodeID, (match: LogIndex, since: Nanoseconds)>()
    private var knownLeader: NodeID = .none
    private var knownTerm: Term = 0
    private var queuedVote = HardState()
    private var confChangeInFlight: (term: Term, index: LogIndex)?
    private var spareReady = Ready()
    private var spareOutput = Output()

    /// What the node is to do for this group.
    struct Output {
        var messages: [Message] = []
        var writes: [Message] = []
        var answers: [CallerAnswer] = []
        var configurationChanged = false

        /// Keeps the room of what is made anew in every turn.
        mutating func removeAll() {
            messages.removeAll(keepingCapacity: true)
            writes.removeAll(keepingCapacity: true)
            if !answers.isEmpty { answers.removeAll(keepingCapacity: true) }
            configurationChanged = false
        }
    }

    init(
        id: GroupID, node: NodeID, incarnation: Incarnation, recovered: GroupRecovery, machine: any StateMachine,
        limits: Limits, random: SeededRandom, injectedBugs: InjectedBugs = []
    ) throws(NodeError) {
        self.id = id
        self.injectedBugs = injectedBugs
        self.node = node
        self.incarnation = incarnation
        self.limits = limits
        self.machine = machine
        log = MemoryStorage()
        entriesBeforeLog = recovered.storedEntries
        configuration = recovered.head?.metadata.confState ?? ConfState()
        appliedIndex = recovered.head?.metadata.index ?? 0
        appliedTerm = recovered.head?.metadata.term ?? 0
        storedIndex = appliedIndex
        appliedDigest = recovered.head?.digest ?? 0
        do {
            if let head = recovered.head {
                try log.applySnapshot(Snapshot(metadata: head.metadata, data: []))
            }
            log.append(recovered.entries)
            recoveredEnd = log.lastIndex
            log.setHardState(recovered.hardState)
            queuedVote = recovered.hardState
            var configuration = RaftConfiguration(
                id: node, applied: appliedIndex, limits: limits.raft, random: random)
            configuration.injectedBugs = injectedBugs
            core = try RawNode(configuration, storage: log)
        } catch {
            throw .cannotRestore(group: id, reason: "\(error)")
        }
        log.snapshotSource = { [unowned self] in onSnapshotWanted(self) }
        log.servesFollower = { [unowned self] in servesMember(self, $0, $1) }
        newestTime = machine.newestTime
        recordTimes(of: recovered.entries)
    }

    var isLeader: Bool { core.role == .leader }
    var leader: NodeID { core.leader }
    var isVoter: Bool { configuration.isVoter(node) }
    /// A voter forgets a silent leader when it campaigns. A learner keeps it, also after that leader has removed it.
    var hearsLeader: Bool { leader != .none && (isVoter || unledTickCount < 2 * limits.raft.electionTicks) }
    var hasReachedOwnPlan: Bool {
        guard let ownPlan, !injectedBugs.contains(.foundsFromLateState) else { return false }
        return machine.split?.plan ?? 0 >= ownPlan
    }
    var members: [NodeID] {
        let all = configuration.voters + configuration.votersOutgoing + configuration.learners
        return Set(all + configuration.learnersNext).ordered()
    }

    // MARK: - In

    /// Returns what ends without an answer of the group, with the reason.
    func tick(now: Nanoseconds, disks: ElectionPace.Disks = .init(), unansweredReason: () -> String) -> [CallerAnswer] {
        let tick = Nanoseconds.milliseconds(limits.raft.tickMilliseconds)
        let timeout = tick * UInt64(limits.raft.electionTicks)
        if elections.passesTick(role: core.role, hasLeader: leader != .none, term: core.term, disks, timeout: timeout) {
            core.tick()
        }
        pace.tick(
            tick, term: leader == .none ? nil : core.term, last: core.lastIndex,
            done: min(core.commitIndex, log.lastIndex), now: now)
        let pacedNow = now - min(now, pace.slack(at: now))
        quietTickCount += 1
        unledTickCount += 1
        // A proposal that many later ones have overtaken is lost, and would soon hold up new ones.
        let isPassed = proposals.distance(to: proposals.latestSequence) > machine.recognisedProposalCount / 2
        let patience = Nanoseconds.milliseconds(limits.node.proposalRetryMilliseconds) / (isPassed ? 8 : 1)
        proposals.proposeAgain(
            proposedBefore: now &- min(now, patience + (isLeader ? now - pacedNow : 0)), countMax: 1024)
        let expiredProposals = proposals.expire(now: pacedNow)
        let expiredReads = reads.expire(now: pacedNow)
        if expiredProposals.isEmpty, expiredReads.isEmpty { return [] }
        let reason = unansweredReason()
        return expiredProposals.map { CallerAnswer($0, .failure(.outcomeUnknown(reason))) }
            + expiredReads.map { CallerAnswer($0, .failure(.notConfirmed(reason))) }
    }

    /// Hands waiting proposals to Raft, which appends them here or forwards them to the leader.
    func submitProposals(now: Nanoseconds, time: @autoclosure () -> EntryTime) {
        while proposals.hasUnproposed, leader != .none {
            let stamp = isLeader ? time() : nil
            let batch = proposals.nextBatch(byteCountMax: limits.raft.messageByteCountMax, now: now, stamp: stamp)
            guard !batch.isEmpty else { return }
            if let stamp { newestTime = stamp }
            do {
                try core.propose(batch.map { $0.data })
            } catch {
                // No leader after all, a transfer under way, or too much that is not committed: later.
                proposals.release(batch)
                return
            }
        }
    }

    func askForReads(now: Nanoseconds) {
        guard leader != .none else { return }
        let retryAfter = Nanoseconds.milliseconds(limits.node.readRetryMilliseconds)
        guard let sequence = reads.nextQuestion(now: now, retryAfter: retryAfter) else { return }
        var context = ByteWriter(capacity: 24)
        context.append(fixed: node.rawValue)
        context.append(fixed: incarnation.rawValue)
        context.append(fixed: sequence)
        core.readIndex(context: context.bytes)
    }

    /// A message from a peer. Anything in it may be wrong; the core refuses what it cannot use.
    func step(_ message: Message, time: (_ notBefore: Int64) -> EntryTime) {
        // The context of a read stays on the leader until the read is confirmed.
        guard message.context.count <= Self.contextByteCountMax else { return }
        var message = message
        if message.kind == .propose {
            // A forwarded proposal is for the leader; its sender proposes again when it hears of another one.
            guard isLeader, message.entries.allSatisfy(isProposable) else { return }
            newestTime = time(
                message.entries.reduce(0) { max($0, 0 &- (ProposalEnvelope.milliseconds(of: $1.data) ?? 0)) })
            for index in message.entries.indices {
                ProposalEnvelope.stamp(&message.entries[index].data, newestTime)
            }
        }
        if message.kind == .append { recordTimes(of: message.entries) }
        if message.kind == .append || message.kind == .heartbeat { unledTickCount = 0 }
        // A refusal (unknown peer, no leader, …) leaves the state as it was, and the protocol repeats what matters.
        try? core.stepFromPeer(message)
    }

    /// Times in a log never go back: the last one is the newest.
    private func recordTimes(of entries: [Entry]) {
        let last = entries.last { ProposalEnvelope.milliseconds(of: $0.data) != nil }
        if let last, let time = ProposalEnvelope.time(of: last.data) { newestTime.raise(to: time) }
    }

    /// What nodes forward are commands, no larger than they take them. Changes of the configuration are the leader's own.
    private func isProposable(_ entry: Entry) -> Bool {
        entry.kind == .normal
            && entry.data.count <= ProposalEnvelope.byteCount + ProposalEnvelope.suffixByteCount
                + limits.largeMessageByteCountMax
    }

    /// One change at a time: the core would turn a second one into an empty entry.
    func proposeConfChange(_ changes: [ConfChangeSingle]) throws(RaftError) {
        try core.proposeConfChange(ConfChange(changes: changes))
        confChangeInFlight = (core.term, core.lastIndex)
    }

    var hasConfChangeInFlight: Bool {
        guard let (term, index) = confChangeInFlight else { return false }
        return core.term == term && appliedIndex < index
    }

    // MARK: - Out

    /// The Readies of one turn. With more to apply than a turn may, the core has more of them for the next one.
    func takeTurn(now: Nanoseconds, _ carryOut: (Output) throws -> Void) rethrows {
        turnEntryCount = 0
        turnByteCount = 0
        var isFirst = true
        while core.hasReady || isFirst && !unapplied.isEmpty, !hasAppliedItsShare {
            isFirst = false
            // The spare values keep the capacity of their arrays.
            var (ready, output) = (Ready(), Output())
            swap(&ready, &spareReady)
            swap(&output, &spareOutput)
            collect(&ready, &output, now: now)
            try carryOut(output)
            ready.entries = []
            ready.committedEntries = []
            output.removeAll()
            swap(&ready, &spareReady)
            swap(&output, &spareOutput)
        }
    }

    private var hasAppliedItsShare: Bool {
        turnEntryCount >= limits.node.appliedEntryCountPerTurnMax
            || turnByteCount >= limits.node.appliedByteCountPerTurnMax
    }

    /// One Ready of the core. Committed entries are applied at once, as far as the machine has their state in memory.
    private func collect(_ ready: inout Ready, _ output: inout Output, now: Nanoseconds) {
        let hasReady = core.hasReady
        if hasReady { core.takeReady(into: &ready) }
        for state in ready.readStates where hasReady { confirmRead(state) }
        for index in ready.messages.indices where hasReady {
            // Moved out, not copied.
            var message = Message(kind: .hup)
            swap(&message, &ready.messages[index])
            switch message.to {
            case .localAppendThread: output.writes.append(consume message)
            case .localApplyThread: unapplied.append(consume message)
            default: output.messages.append(consume message)
            }
        }
        // A snapshot that the core has taken has replaced the configuration, and is about to replace these entries.
        while incoming == nil, let message = unapplied.first, apply(message, &output) { unapplied.removeFirst() }
        for completion in reads.takeReady(applied: isDamaged ? 0 : appliedIndex) {
            output.answers.append(CallerAnswer(completion, .success(())))
        }
        updateLeader(now: now)
    }

    /// Proposals may have been lost with the old leader, or with an old term of the same one.
    private func updateLeader(now: Nanoseconds) {
        guard core.leader != knownLeader || core.term != knownTerm else { return }
        if core.leader == node, knownLeader != node || core.term != knownTerm {
            leadingSince = now
            standstills = FlatMap()
        }
        knownLeader = core.leader
        knownTerm = core.term
        if knownLeader != .none {
            proposals.proposeAllAgain()
            reads.askAgain()
        }
    }

    private func confirmRead(_ state: ReadState) {
        var reader = ByteReader(state.context)
        guard let asker = try? reader.fixed64(), let life = try? reader.fixed64(), let sequence = try? reader.fixed64(),
            asker == node.rawValue, life == incarnation.rawValue
        else { return }
        reads.confirm(sequence, index: state.index)
    }

    /// False: the machine cannot take all of its entries yet.
    private func apply(_ message: Message, _ output: inout Output) -> Bool {
        for entry in message.entries where entry.index > appliedIndex {
            invariant(entry.index == appliedIndex + 1, "entries are applied in order, each once")
            guard entry.index <= applyEnd, !hasReachedOwnPlan else { return false }
            let before = observer == nil ? nil : configuration
            guard apply(entry, &output) else {
                lookAhead(after: entry.index)
                return false
            }
            (turnEntryCount, quietTickCount) = (turnEntryCount + 1, 0)
            unappliedByteCount =
                entry.index == log.lastIndex
                ? 0 : unappliedByteCount - min(unappliedByteCount, UInt64(entry.data.count))
            appliedIndex = entry.index
            appliedTerm = entry.term
            unstoredByteCount += UInt64(entry.data.count)
            turnByteCount += UInt64(entry.data.count)
            appliedDigest = AppliedDigest.extend(appliedDigest, with: entry)
            if let observer, let before, damage == nil {
                observer.applied(
                    AppliedObservation(
                        node: node, group: id, entry: entry, digest: appliedDigest,
                        configuration: before, machine: machine))
            }
        }
        do throws(RaftError) {
            try core.stepApplied(message)
        } catch {
            invariantBroken("the core takes what it handed out to be applied: \(error)")
        }
        return true
    }

    private func apply(_ entry: Entry, _ output: inout Output) -> Bool {
        guard entry.kind == .normal else {
            let change = (try? ConfChange(decoding: entry.data)) ?? ConfChange(changes: [])
            configuration = core.applyConfChange(change)
            output.configurationChanged = true
            return true
        }
        guard !isDamaged, let (payload, applied, isOwn) = open(entry) else { return true }
        guard applied.logMilliseconds <= cutMilliseconds else {
            isAtCut = true
            return false
        }
        let sequence = applied.origin.sequence
        if let found = VerifyMark(payload) {
            machine.skip(applied)
            // Nobody waits for the marks that a start finds in the log.
            if entry.index > recoveredEnd { (mark, applyEnd) = (found, entry.index) }
        } else if !machine.apply(payload, applied, proposal: isOwn ? proposals.proposal(sequence) : nil) {
            return false
        }
        if isOwn, let completion = proposals.complete(sequence) {
            output.answers.append(CallerAnswer(completion, .success(())))
        }
        return true
    }

    private func lookAhead(after index: LogIndex) {
        lookedAheadIndex = max(lookedAheadIndex, index)
        for message in unapplied where message.entries.last?.index ?? 0 > lookedAheadIndex {
            for entry in message.entries where entry.index > lookedAheadIndex {
                lookedAheadIndex = entry.index
                guard entry.kind == .normal, let (payload, applied, isOwn) = open(entry) else { continue }
                machine.lookAhead(payload, applied, proposal: isOwn ? proposals.proposal(applied.origin.sequence) : nil)
            }
        }
    }

    /// Nil for the first entry of a new leader, which is empty.
    private func open(_ entry: Entry) -> (payload: ArraySlice<UInt8>, AppliedEntry, isOwn: Bool)? {
        guard !entry.data.isEmpty, let envelope = try? ProposalEnvelope(decoding: entry.data) else { return nil }
        var applied = envelope.entry(at: entry.index)
        if let injectedClock { applied.timeMilliseconds = injectedClock.wallMilliseconds }
        return (envelope.payload, applied, envelope.origin.node == node && envelope.origin.incarnation == incarnation)
    }

    // MARK: - Durability

    /// A commit index alone is found again after a crash and needs no write of its own. Responses promise entries,
    /// terms and votes, and never a commit index.
    func changesOnlyCommit(_ message: Message) -> Bool {
        var isSame = true
        if let hardState = message.hardStateToWrite {
            isSame = hardState.term == queuedVote.term && hardState.vote == queuedVote.vote
            queuedVote = hardState
        }
        return isSame && message.entries.isEmpty && message.snapshot == nil
    }

    /// What the message asked to write is on disk: Raft may build on it, and the responses may leave.
    /// Returns those that go to other nodes.
    func written(_ message: Message) throws(NodeError) -> [Message] {
        if let snapshot = message.snapshot { try install(snapshot) }
        log.append(message.entries)
        for entry in message.entries { unappliedByteCount += UInt64(entry.data.count) }
        if let hardState = message.hardStateToWrite { log.setHardState(hardState) }
        if let observer {
            if let snapshot = message.snapshot?.metadata {
                observer.durable(node: node, group: id, index: snapshot.index, term: snapshot.term)
                observer.installed(node: node, group: id, index: snapshot.index, digest: appliedDigest)
            }
            if let last = message.entries.last {
                observer.durable(node: node, group: id, index: last.index, term: last.term)
            }
        }
        for response in message.responses where response.to == node { stepOwn(response) }
        return message.responses.filter { $0.to != node }
    }

    private func stepOwn(_ response: Message) {
        do throws(RaftError) {
            try core.step(response)
        } catch .unknownPeer {
            // This node is no longer in its own configuration: its acknowledgement counts for nothing.
        } catch {
            invariantBroken("the core takes its own responses: \(error)")
        }
    }

    /// Steps a snapshot whose state is here and durable. False when the core has no use for it.
    func step(_ message: Message, with state: IncomingState) -> Bool {
        incoming = state
        try? core.stepFromPeer(message)
        if core.isRestoring { return true }
        incoming = nil
        return false
    }

    private func install(_ snapshot: Snapshot) throws(NodeError) {
        guard let state = incoming, state.metadata == snapshot.metadata else {
            throw .cannotRestore(group: id, reason: "the state at index \(snapshot.metadata.index) is not here")
        }
        incoming = nil
        do {
            try log.applySnapshot(Snapshot(metadata: snapshot.metadata, data: []))
        } catch {
            throw .cannotRestore(group: id, reason: "\(error)")
        }
        take(state)
    }

    func suspend(for error: StorageError) { (damage, applyEnd, mark) = (error, appliedIndex, nil) }

    /// Precondition: the core has taken the state as a snapshot, or has handed out all entries up to its index.
    func take(_ state: IncomingState) {
        if !injectedBugs.contains(.skipsRestoringSnapshots) { machine.take(state.machine) }
        (damage, applyEnd, mark, lookedAheadIndex) = (nil, LogIndex(.max), nil, 0)
        newestTime.raise(to: machine.newestTime)
        appliedDigest = state.digest
        configuration = state.metadata.confState
        appliedIndex = state.metadata.index
        appliedTerm = state.metadata.term
        // Its file becomes the state store.
        storedIndex = appliedIndex
        unstoredByteCount = 0
        // The snapshot may hold what we proposed: the machine tells a repetition from the first time.
        proposals.proposeAllAgain()
    }
}
