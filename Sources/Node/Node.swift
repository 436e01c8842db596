import Logging
import RaftoralBackup
import RaftoralBase
import RaftoralRaft
import RaftoralSnapshots
import RaftoralStorage
import RaftoralMessages
import RaftoralTelemetry
import RaftoralTransport
import RaftoralWorkflow

/// One member of a cluster. Confined to one loop: callbacks fill its inboxes, `turn` acts.
public final class Node {
    public let configuration: NodeConfiguration
    public let id: NodeID
    public let clusterID: String
    public let incarnation: Incarnation
    /// With the ends of its logs at the start.
    private let instance: NodeInstance
    /// Where the other nodes reach this one.
    public let advertisedAddress: HostPort
    /// As the directory has it.
    private(set) lazy var advertisedText = advertisedAddress.description

    package let environment: Environment
    package let limits: Limits
    package let log: RateLimitedLogger
    let server: GRPCServer
    let listener: any Listener
    let gate: NodeStarter.Gate
    package let dataDirectory: DataDirectory
    let durableLog: DurableLog
    package let stores: FlatMap<GroupID, GroupStore>
    let writes: WriteQueue
    let links: PeerLinks
    let groups: [RaftGroup]
    let membership: MembershipMachine
    let registry: WorkflowRegistry
    var runtimes = FlatMap<GroupID, WorkflowRuntime>()

    private var inbox = DoubleBuffer<(group: GroupID, message: Message)>()
    private var answers = DoubleBuffer<CallerAnswer>()
    private var isStartingWrites = false
    private let turns: NodeTurns
    private var tickTimer: (any ScheduledTimer)?
    private(set) var nextTickAt: Nanoseconds = .max
    private var nextSequence: UInt64 = 1
    /// The newest stream from each peer.
    var inboundStreams = FlatMap<NodeID, ServerStream>()
    var conditionWaiters: [ConditionWaiter] = []
    /// For the snapshots that come in parts, on whichever streams.
    let snapshotBudget: SnapshotBudget
    /// Addresses that peers gave of themselves; used until the directory knows better.
    var greetedAddresses = FlatMap<NodeID, HostPort>()
    var lastHeard = FlatMap<NodeID, Nanoseconds>()
    var resultWaiters = ResultWaiters()
    var runWaiters = RunWaiters()
    private(set) lazy var leaderChannels = LeaderChannels(node: self)
    /// Of the group that has the runs of SDK workers.
    private(set) lazy var dispatcher = groups[.firstWorkflows].map { TaskDispatcher(node: self, group: $0) }
    var ownerLosses = OwnerLosses()
    package let memberList = MemberList()
    var reconcileAt: Nanoseconds = 0
    var leaderlessSince: Nanoseconds?
    var isToldRemoved = false
    /// A member told this node that the directory is without it: whoever stays has to lead.
    var isToldToHandOver = false
    /// Members that have never been there, and since when this leader waits for them.
    var unseenSince: [NodeID: Nanoseconds] = [:]
    var askedWhetherRemovedAt: Nanoseconds = 0
    /// Since when nobody needs this removed node.
    var unneededSince: Nanoseconds?
    let metrics: NodeMetrics
    private(set) lazy var readiness = Readiness(node: self)
    private(set) lazy var backups = BackupServer(node: self)
    private(set) lazy var images = SnapshotSender(node: self, groups: groups)
    private(set) lazy var fetches = SnapshotReceiver(node: self, groups: groups)
    private(set) lazy var catchUps = CatchUpSender(node: self)
    private(set) lazy var health = HealthService(node: self)
    private(set) lazy var handshakes = PeerAdmission(node: self, instance: instance)
    var disk = DiskWatch()
    var clusterClock: ClusterClock
    var cluster = ClusterWatch()
    package var random: SeededRandom
    var phase = Phase.running
    /// The data directory is free.
    private var isClosed = false
    private var closeCompletions: [() -> Void] = []
    /// Why the node stopped by itself.
    private(set) var stopReason: NodeError?

    enum Phase: Equatable { case running, draining, stopped }

    /// Called once when the node stops by itself: removed from the cluster, or its disk failed.
    public var onStop: (NodeError) -> Void = { _ in }

    init(
        _ starter: NodeStarter, identity: NodeIdentity, instance: NodeInstance, advertisedAddress: HostPort,
        durableLog: DurableLog, stores: FlatMap<GroupID, GroupStore>, groups: [RaftGroup], membership: MembershipMachine
    ) {
        configuration = starter.configuration
        limits = starter.configuration.limits
        environment = starter.environment
        log = RateLimitedLogger(
            starter.logger, clock: starter.environment.clock, limits: starter.configuration.limits.telemetry)
        id = identity.nodeID
        clusterID = identity.clusterID
        incarnation = identity.incarnation
        self.instance = instance
        self.advertisedAddress = advertisedAddress
        server = starter.server
        listener = starter.listener
        gate = starter.gate
        dataDirectory = starter.dataDirectory
        self.durableLog = durableLog
        self.stores = stores
        self.groups = groups
        self.membership = membership
        registry = starter.registry
        turns = starter.turns
        snapshotBudget = SnapshotBudget(
            byteCountMax: UInt64(limits.node.snapshotPartByteCount), snapshotCountMax: UInt64(groups.count))
        random = SeededRandom(seed: starter.environment.randomSeed)
        clusterClock = ClusterClock(slewPartsPerMillionMax: limits.node.clockSlewPartsPerMillionMax)
        metrics = NodeMetrics()
        writes = WriteQueue(
            log: durableLog, clock: environment.clock, metrics: metrics,
            byteCountMax: limits.log.batchByteCountMax,
            fullDiskRetry: .milliseconds(limits.node.fullDiskRetryMilliseconds))
        links = PeerLinks(
            environment: environment, limits: limits, logger: starter.logger,
            greeting: PeerHandshake(
                clusterID: clusterID, nodeID: id, address: advertisedAddress, instance: instance))
    }

    // MARK: - The turn

    /// The way of the data: everything that came since the last turn, in a fixed order.
    func turn() {
        guard phase != .stopped else { return }
        let now = environment.clock.now
        stepInbox()
        catchUps.advance()
        propose(now: now)
        collectReadies(now: now)
        isStartingWrites = true
        writes.start()
        isStartingWrites = false
        answerCallers()
        updateStores()
        resumeConditionWaiters(now: now)
    }

    private func stepInbox() {
        if inbox.isEmpty { return }
        var messages = inbox.take()
        defer { inbox.release(&messages) }
        for (group, message) in messages {
            guard let group = groups[group], hasCapacity(for: message, in: group) else { continue }
            if message.kind == .snapshot, fetches.takesCareOf(message, group) { continue }
            group.step(message, milliseconds: stampMilliseconds(for: group))
        }
    }

    /// Without, it counts as lost: proposals and entries are sent again, until another one leads or there is room.
    private func hasCapacity(for message: Message, in group: RaftGroup) -> Bool {
        switch message.kind {
        case .propose: fullDisk(of: group) == nil && !group.isAheadOfStore
        case .append: !group.isAheadOfStore
        default: true
        }
    }

    private func propose(now: Nanoseconds) {
        for group in groups {
            group.propose(now: now, milliseconds: stampMilliseconds(for: group))
            group.askForReads(now: now)
        }
    }

    private func collectReadies(now: Nanoseconds) {
        // What a group leaves for the next turn is asked for in `answerCallers`.
        for group in groups { group.takeTurn(now: now) { carryOut($0, of: group) } }
    }

    private func carryOut(_ output: RaftGroup.Output, of group: RaftGroup) {
        for message in output.messages { send(message, of: group.id) }
        if configuration.injectedBugs.contains(.respondsBeforeWritten) {
            for response in output.writes.flatMap(\.responses) where response.to != id { send(response, of: group.id) }
        }
        for message in output.writes {
            writes.add(message, group: group.id, changesOnlyCommit: group.changesOnlyCommit(message))
        }
        // When no disk knows that the new members count, the old ones may be gone, and nobody be elected.
        if output.configurationChanged { writes.writeCommit(of: group.id) }
        if !output.answers.isEmpty { answers.append(contentsOf: output.answers) }
        if !output.effects.isEmpty { perform(output.effects, of: group) }
        performExecutionEffects(of: group)
    }

    private func answerCallers() {
        // Answers may lead to new proposals, which join the next turn.
        if !answers.isEmpty {
            var ready = answers.take()
            for answer in ready { answer.complete() }
            answers.release(&ready)
        }
        if groups.contains(where: { $0.core.hasReady }) { requestTurn() }
    }

    package func requestTurn() { turns.request?.request() }

    // MARK: - Inboxes

    /// A message from a peer.
    func receive(_ message: Message, group: GroupID) {
        guard phase != .stopped, message.to == id else { return }
        didHear(message.from)
        metrics.received(message.kind)
        enqueue(message, group: group)
    }

    package func enqueue(_ message: Message, group: GroupID) {
        inbox.append((group, message))
        requestTurn()
    }

    func propose(
        _ command: ProposedCommand, to group: RaftGroup, completion: @escaping PendingProposals.Completion
    ) {
        propose(command.content.encoded(), command, to: group, completion: completion)
    }

    /// Proposes `payload` to the group; `completion` is called once, with what the machine answered.
    /// - Parameter command: what the payload says, for this node's own machine.
    func propose(
        _ payload: [UInt8], _ command: ProposedCommand? = nil, to group: RaftGroup,
        completion answer: @escaping PendingProposals.Completion
    ) {
        let completion = timed(answer) { $0.proposalEnded(after: $1, succeeded: $2) }
        if let error = obstacle(toProposing: payload, command, to: group) { return completion(.failure(error)) }
        let sequence = nextSequence
        nextSequence += 1
        let origin = ProposalID(node: id, incarnation: incarnation, sequence: sequence)
        let expires = environment.clock.now + .milliseconds(limits.node.proposalTimeoutMilliseconds)
        group.proposals.add(
            sequence, ProposalEnvelope.encode(payload: payload, origin: origin), command, expires: expires,
            completion: completion)
        requestTurn()
    }

    /// A function of its own, because the compiler copies `propose` for each caller.
    @inline(never)
    private func obstacle(toProposing payload: [UInt8], _ command: ProposedCommand?, to group: RaftGroup)
        -> CommandError?
    {
        if phase != .running, phase != .draining { return .shuttingDown }
        if payload.count > limits.node.commandByteCountMax, payload.count > byteCountMax(of: command) {
            // Appended, it could never be replicated, and nothing behind it either.
            return .tooLarge(byteCount: payload.count, byteCountMax: byteCountMax(of: command))
        }
        if let refusal = fullDiskRefusal(of: group) { return refusal }
        guard group.proposals.count < limits.node.pendingProposalCountMax,
            group.proposals.byteCount + payload.count <= limits.node.pendingProposalByteCountMax
        else { return .overloaded("node \(id) has \(group.proposals.count) commands waiting: try again later") }
        guard group.proposals.distance(to: nextSequence) < group.recognisedProposalCount else {
            return .overloaded("node \(id) waits for the fate of an older command: try again later")
        }
        guard !group.isAheadOfStore else {
            return .overloaded("node \(id) waits for its disk to take what was applied: try again later")
        }
        return nil
    }

    /// The leader has confirmed them, and this node has no space for what they have to see.
    private func refuseUnreachableReads(of group: RaftGroup) {
        guard group.reads.hasConfirmed, isLeftBehind(in: group), let refusal = fullDiskRefusal(of: group)
        else { return }
        answers.append(contentsOf: group.reads.takeConfirmed().map { .read($0, .failure(refusal)) })
    }

    /// Calls back once this node's state is at least as new as everything acknowledged anywhere before this call.
    func readBarrier(_ group: RaftGroup, completion answer: @escaping PendingReads.Completion) {
        let completion = timed(answer) { $0.readEnded(after: $1, succeeded: $2) }
        guard phase != .stopped else { return completion(.failure(.shuttingDown)) }
        if configuration.injectedBugs.contains(.readsWithoutBarrier) { return completion(.success(())) }
        guard group.reads.count < limits.node.pendingReadCountMax else {
            return completion(
                .failure(.overloaded("node \(id) has \(group.reads.count) reads waiting: try again later")))
        }
        let expires = environment.clock.now + .milliseconds(limits.node.proposalTimeoutMilliseconds)
        group.reads.add(expires: expires, completion: completion)
        requestTurn()
    }

    /// `completion`, after its time and outcome have been noted.
    private func timed<Output>(
        _ completion: @escaping (Result<Output, CommandError>) -> Void,
        record: @escaping (NodeMetrics, _ span: Nanoseconds, _ succeeded: Bool) -> Void
    ) -> (Result<Output, CommandError>) -> Void {
        let start = environment.clock.now
        return { [metrics, clock = environment.clock] result in
            let succeeded = if case .success = result { true } else { false }
            record(metrics, clock.now - start, succeeded)
            completion(result)
        }
    }

    // MARK: - Ticks

    func begin() {
        turns.node = self
        // Work that is under way when a node stops may end after the node is gone.
        writes.onWritten = { [weak self] in self?.didWrite($0) }
        writes.onFailed = { [weak self] in self?.stop(because: .storage($0)) }
        writes.onTimed = { [weak self] in self?.recordWrite(took: $0) }
        // Proposals that were dropped for lack of room have their time to be made again; at once would only add to it.
        links.onDropped = { [unowned self] peer in
            metrics.droppedPeerMessageCount += 1
            for group in groups where group.isLeader { group.core.reportUnreachable(peer) }
        }
        links.onUnreachable = { [unowned self] peer in
            metrics.unreachablePeerCount += 1
            for group in groups where group.isLeader { group.core.reportUnreachable(peer) }
            for group in groups where group.leader == peer { group.proposals.proposeAllAgain() }
            for group in groups { images.giveUp(peer, group.id) }
        }
        links.onHandshakeWanted = { [unowned self] in handshakes.ask($0) }
        links.onSnapshotSent = { [unowned self] peer, group, succeeded in
            if !succeeded { images.giveUp(peer, group) }
        }
        for group in groups {
            group.onSnapshotWanted = { [unowned self] in images.snapshot(of: $0) }
            group.servesMember = { [unowned self] in catchUps.serve($0, $1, after: $2) }
        }
        readiness.onChange = { [unowned self] in health.changed() }
        watchStores()
        handshakes.begin()
        scheduleTick()
        requestTurn()
    }

    private func scheduleTick() {
        let interval = Nanoseconds.milliseconds(limits.raft.tickMilliseconds)
        nextTickAt = environment.clock.now + interval
        tickTimer = environment.clock.schedule(after: interval) { [unowned self] in
            guard phase != .stopped else { return }
            recordTick(environment.clock.now)
            scheduleTick()
            tick()
        }
    }

    private func tick() {
        let now = environment.clock.now
        for group in groups {
            answers.append(contentsOf: group.tick(now: now) { unansweredReason(group, now) })
            refuseUnreachableReads(of: group)
            metrics.sample(group)
        }
        readiness.tick()
        fireTimers()
        for group in groups { advanceExecutions(of: group) }
        dispatcher?.tick()
        images.tick()
        catchUps.tick()
        fetches.tick()
        if now >= reconcileAt {
            reconcileAt = now + .milliseconds(limits.node.reconcileMilliseconds)
            reconcile(now: now)
        }
        requestTurn()
    }

    // MARK: - Writes

    private func didWrite(_ items: [WriteQueue.Item]) {
        guard phase != .stopped else { return }
        for item in items {
            guard let group = groups[item.group] else { continue }
            do {
                let incoming = group.incoming
                for response in try group.written(item.message) { send(response, of: group.id) }
                if item.message.snapshot != nil, let incoming {
                    didInstallSnapshot(of: group)
                    adopt(incoming, in: group)
                }
            } catch {
                return stop(because: error)
            }
        }
        // In the middle of a turn, its rest sees to what follows.
        if !isStartingWrites { requestTurn() }
    }

    // MARK: - Peers

    func send(_ message: Message, of group: GroupID) {
        guard phase != .stopped else { return }
        guard let address = address(of: message.to) else {
            // Unreported, a snapshot would count as under way indefinitely.
            if message.kind == .snapshot { groups[group]?.core.reportSnapshot(message.to, succeeded: false) }
            return
        }
        metrics.sent(message.kind)
        if let snapshot = message.snapshot {
            images.didSend(to: message.to, group)
            catchUps.sentImage(to: message.to, group, index: snapshot.metadata.index)
        }
        let condition = toldDiskCondition(environment.clock.now)
        links.send(
            message, group: group, to: message.to, at: address, disk: condition,
            clockMilliseconds: toldMilliseconds(with: message, of: group),
            diskProblem: condition == .inOrder ? "" : toldDiskProblem(condition, environment.clock.now))
    }

    func address(of node: NodeID) -> HostPort? {
        // A removed node has no address in the directory, and is spoken to until its groups are without it.
        // A node that was started with another address is heard from there before the directory knows.
        if inboundStreams[node] != nil, let greeted = greetedAddresses[node] { return greeted }
        return membership.address(of: node) ?? greetedAddresses[node] ?? links.address(of: node)
    }

    // MARK: - The end

    /// Stops at once. What was acknowledged is on disk.
    func stop(because error: NodeError) {
        guard phase != .stopped else { return }
        stopReason = error
        log(.error, "node stops", ["reason": "\(error)"])
        close()
        onStop(error)
    }

    /// `completion` runs when the log has ended its last write and the data directory is free.
    func close(completion: @escaping () -> Void = {}) {
        if isClosed { return completion() }
        closeCompletions.append(completion)
        guard phase != .stopped else { return }
        phase = .stopped
        tickTimer?.cancel()
        turns.end()
        writes.stop()
        for (_, runtime) in runtimes { runtime.stop() }
        // Results that were found in this turn and not yet told.
        for answer in answers.take() { answer.complete() }
        for group in groups {
            for completion in group.proposals.removeAll() { completion(.failure(.shuttingDown)) }
            for completion in group.reads.removeAll() { completion(.failure(.shuttingDown)) }
        }
        resultWaiters.failAll()
        backups.close()
        images.close()
        links.close()
        leaderChannels.close()
        listener.close()
        server.drain(grace: 0) {}
        durableLog.close { [self, dataDirectory] in
            fetches.close {
                self.closeStores {
                    self.handshakes.close {
                        dataDirectory.close()
                        self.closed()
                    }
                }
            }
        }
        resumeConditionWaiters(now: environment.clock.now)
    }

    private func closed() {
        isClosed = true
        let completions = closeCompletions
        closeCompletions = []
        for completion in completions { completion() }
    }
}

extension [RaftGroup] {
    subscript(_ id: GroupID) -> RaftGroup? { first { $0.id == id } }
}
