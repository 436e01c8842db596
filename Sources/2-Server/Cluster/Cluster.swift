import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport

/// This node's part of a cluster: replicates the bytes of its groups, and knows nothing of what they mean. Confined to one loop:
/// callbacks fill the inboxes of its parts, and `turn` acts.
public final class Cluster {
    package let node: NodeContext
    package let router: Router
    package let fence: Fence
    package let memberList: MemberList
    /// Nil: this node has no archive.
    package let archiveSource: ArchiveSource?
    /// Called once when the node stops by itself: it was removed from the cluster, or its disk failed.
    package var onStop: (NodeError) -> Void = { _ in }
    /// Answers a peer's envelope that carries a command instead of a Raft message.
    package var onCommand: (any ServiceCall, RaftEnvelope) -> Void = { call, _ in
        call.fail(.unimplemented, "no commands")
    }

    let groups: [RaftGroup]
    let server: GRPCServer
    let listener: any Listener
    let durableLog: DurableLog
    let peers: PeerTable
    let admission: PeerAdmission
    let disk: DiskMonitor
    let snapshotSender: SnapshotSender
    let readiness: Readiness
    let health: HealthService
    let conditions = ConditionWaiters()
    let localGroup: LocalGroup
    private let knownGroups: KnownGroups
    let ports: NodePorts
    let turns: NodeTurns
    let writes: WriteQueue
    private let time: ClusterTime
    private let mailbox: Mailbox
    let stores: GroupStores
    let catchUps: CatchUpSender
    let snapshotReceiver: SnapshotReceiver
    let repairs: [StoreRepair]
    let backups: BackupServer
    let reconciler: MembershipReconciler
    private let watch: ClusterWatch
    private let search: MemberSearch
    private let rivals: RivalWatch
    private let fenceKeeper: FenceKeeper
    private let operators: ClusterService
    private let listing: GroupListing
    private let leaderSpread: LeaderSpread
    let replicas: ReplicaKeeper
    private let splits: SplitKeeper
    /// Nil once this cluster is closed.
    var recipe: ClusterRecipe?
    var regrouping: Regrouping?
    /// Of group 0, when the keepers last saw it.
    private var followedIndex: LogIndex = 0
    /// A split of this node's group is not over, so every turn may bring its next step.
    private var isSplitting = false

    /// Of `group`.
    private(set) var services: [any GroupService] = []
    var stopReason: NodeError?
    var answers = DoubleBuffer<CallerAnswer>()
    private var isStartingWrites = false
    var tickTimer: (any ScheduledTimer)?
    /// Nil once the data directory is free.
    var closeCompletions: [() -> Void]? = []

    init(_ opened: OpenedNode, _ starter: NodeStarter) {
        let (node, groups) = (opened.node, opened.groups)
        (self.node, self.groups, durableLog) = (node, groups, opened.durableLog)
        (server, listener, ports, turns) = (starter.server, starter.listener, starter.ports, starter.turns)
        recipe = ClusterRecipe(machines: starter.machines, logger: starter.logger, wire: starter.wire)
        memberList = starter.inheritance?.memberList ?? MemberList()
        if let history = starter.inheritance?.history { node.history = history }
        let greeting = PeerHandshake(
            clusterID: node.clusterID, nodeID: node.id, address: node.address, instance: opened.instance)
        let links = PeerLinks(
            environment: node.environment, limits: node.limits, logger: starter.logger, greeting: greeting)
        peers = PeerTable(node: node, groups: groups, membership: opened.membership, links: links)
        admission = PeerAdmission(
            node: node, groups: groups, peers: peers, instance: opened.instance, directory: opened.directory.path)
        writes = WriteQueue(
            log: durableLog, clock: node.clock, metrics: node.metrics, byteCountMax: node.limits.log.batchByteCountMax,
            fullDiskRetry: .milliseconds(node.limits.node.fullDiskRetryMilliseconds))
        disk = DiskMonitor(
            node: node, groups: groups, peers: peers, writes: writes, durableLog: durableLog,
            reserve: DiskReserve(node: node, group: groups[1], directory: opened.directory))
        time = ClusterTime(node: node, groups: groups, peers: peers, clock: starter.inheritance?.clock)
        mailbox = Mailbox(node: node, groups: groups, peers: peers, disk: disk, time: time)
        stores = GroupStores(opened, disk: disk)
        let membershipGroup = LocalGroup(groups[0], node: node, peers: peers, disk: disk, time: time, store: nil)
        localGroup = LocalGroup(
            groups[1], node: node, peers: peers, disk: disk, time: time, store: stores[groups[1].id])
        replicas = ReplicaKeeper(
            localGroup, membershipGroup: groups[0], peers: peers, stores: stores, starter.inheritance)
        splits = SplitKeeper(localGroup, membershipGroup: membershipGroup, peers: peers)
        archiveSource = ArchiveSource(localGroup, peers: peers, durableLog: durableLog, stores: stores)
        (mailbox.archive, stores.archive) = (archiveSource, archiveSource)
        fence = Fence(node: node, group: groups[1], membership: opened.membership)
        fenceKeeper = FenceKeeper(fence, localGroup, archiveSource)
        catchUps = CatchUpSender(node: node, groups: groups, durableLog: durableLog, peers: peers, mailbox: mailbox)
        snapshotSender = SnapshotSender(node: node, groups: groups, stores: stores, catchUps: catchUps)
        snapshotReceiver = SnapshotReceiver(node: node, groups: groups, stores: stores, peers: peers, mailbox: mailbox)
        repairs = groups.compactMap { [peers, disk, snapshotReceiver] group in
            opened.stores[group.id].map {
                StoreRepair(group, store: $0, node: node, peers: peers, disk: disk, receiver: snapshotReceiver)
            }
        }
        backups = BackupServer(
            node: node, stores: stores, group: localGroup, membershipGroup: membershipGroup,
            membership: opened.membership)
        reconciler = MembershipReconciler(node: node, groups: groups, membershipGroup: membershipGroup, peers: peers)
        watch = ClusterWatch(node: node, groups: groups, peers: peers)
        search = MemberSearch(node: node, groups: groups, peers: peers)
        rivals = RivalWatch(node: node, peers: peers, search: search)
        operators = ClusterService(
            node: node, groups: groups, membershipGroup: membershipGroup, peers: peers, disk: disk,
            reconciler: reconciler, survey: GroupSurvey(node: node, peers: peers))
        listing = GroupListing(cluster: operators, group: localGroup, images: snapshotSender)
        leaderSpread = LeaderSpread(node: node, group: groups[1], peers: peers, admission: admission, disk: disk)
        router = Router(server: server, group: localGroup, environment: node.environment, limits: node.limits)
        readiness = Readiness(
            localGroup, groups: groups, disk: disk, reconciler: reconciler, router: router, fence: fence)
        health = HealthService(node: node, readiness: readiness, server: server)
        knownGroups = KnownGroups(localGroup, membershipGroup: groups[0], peers: peers)
        knownGroups.serve(router, readiness)
        router.catchUpWithGroups = { [weak membershipGroup] call, body in
            membershipGroup?.readBarrier { if case .failure(let error) = $0 { call.fail(error) } else { body() } }
        }
        (localGroup.fence, localGroup.admission) = (fence, router.admission)
        router.answers.lease = fence
        fence.reportProblems()
        time.reportProblems()
    }

    // MARK: - For the wiring

    /// The group that is not the membership.
    package var group: any Group { localGroup }
    package var machine: any StateMachine { localGroup.raft.machine }
    package var membership: MembershipState { peers.membership.state }
    /// False on a node that only forwards: it is spare, or copies a group for a split.
    package var servesOwnGroup: Bool { localGroup.servesOwnGroup }
    package var status: ClusterStatusResponse { operators.status }
    package var role: NodeRole { groups[0].role }
    package var unreadyReasons: [String] { readiness.reasons }
    package var isCatchingUp: Bool { readiness.isCatchingUp }
    package var diskProblem: String? { disk.problem(node.clock.now) }

    /// For the simulator: what this node has computed for `raftoral cluster verify`.
    package var verifiedParts: [GetChecksumsResponse] { stores.verifier.results.map(\.checksums) }

    /// As `StateStore.inspect`.
    package func inspectStore<Output>(_ query: (StateDatabase) throws(StorageError) -> Output) throws(StorageError)
        -> Output?
    {
        try localGroup.store?.inspect(query)
    }

    package func add(_ service: any GroupService) { services.append(service) }

    /// From now on the listener accepts connections.
    package func admitClients() { ports.open(to: server) }

    /// Connects the parts, and starts the ticks. Work that is in flight when a node stops may end after the node is gone.
    func begin() {
        turns.cluster = self
        node.turn = turns.request
        node.onFailure = { [weak self] in self?.stop(because: $0) }
        writes.hints = node.environment.loadHints
        writes.onWritten = { [weak self] in self?.didWrite($0) }
        writes.onFailed = { [node] in node.stop(because: .storage($0)) }
        writes.onTimed = { [weak disk] in disk?.recordWrite(took: $0) }
        backups.onFailure = { [weak self] in _ = self?.beginRepair(for: $0) }
        archiveSource?.onFailure = backups.onFailure
        disk.reserve.measure()
        stores.neededIndex = { [weak snapshotSender] in snapshotSender?.oldestIndex(of: $0) }
        for group in groups {
            group.onSnapshotWanted = { [unowned snapshotSender] in snapshotSender.snapshot(of: $0) }
            group.servesMember = { [unowned catchUps] in catchUps.serve($0, $1, after: $2) }
        }
        readiness.onChange = { [unowned health] in health.changed() }
        readiness.onDismissal = { [weak self] in for service in self?.services ?? [] { service.endLongPolls() } }
        node.condition = { [weak self] in self.map { ($0.readiness.lastingReasons, $0.status.groups) } ?? ([], []) }
        watchLinks()
        registerServices()
        admission.begin()
        readiness.begin()
        scheduleTick()
        node.requestTurn()
    }

    private func watchLinks() {
        // Dropped proposals are repeated after their usual time; at once would only add to the backlog.
        peers.links.onDropped = { [unowned self] peer in
            node.metrics.droppedPeerMessageCount += 1
            for group in groups where group.isLeader { group.core.reportUnreachable(peer) }
        }
        peers.links.onUnreachable = { [unowned self] peer in
            node.metrics.unreachablePeerCount += 1
            for group in groups where group.isLeader { group.core.reportUnreachable(peer) }
            for group in groups where group.leader == peer { group.proposals.proposeAllAgain() }
            for group in groups { snapshotSender.giveUp(peer, group.id) }
        }
        peers.links.onHandshakeWanted = { [unowned admission] in admission.ask($0) }
        peers.links.onSnapshotSent = { [unowned snapshotSender] peer, group, succeeded in
            if !succeeded { snapshotSender.giveUp(peer, group) }
        }
    }

    private func registerServices() {
        let budget = SnapshotBudget(
            byteCountMax: UInt64(node.limits.node.snapshotPartByteCount), snapshotCountMax: UInt64(groups.count))
        let bootstrapGuard = BootstrapGuard(node: node, membership: peers.membership)
        RaftService(
            node: node, admission: admission, mailbox: mailbox,
            bootstrapGuard: bootstrapGuard, snapshotBudget: budget,
            propose: onCommand
        )
        .register(on: router)
        router.serve { [snapshotSender] call, request in snapshotSender.read(request) { call.complete($0) } }
        router.serve { [snapshotSender] call, request in call.complete(snapshotSender.offer(request)) }
        stores.verifier.register(on: router, localGroup)
        operators.register(on: router)
        listing.register(on: router)
        GroupChanges(cluster: operators).register(on: router)
        router.serve(MeetService(cluster: operators, readiness: readiness, bootstrapGuard: bootstrapGuard).meet)
        backups.register(on: router)
        fenceKeeper.register(on: router)
        ImageDemands(localGroup, archiveSource).register(on: router)
        health.register(on: router)
        ReflectionService.register(on: router, of: server)
        router.onRefusal = { [node] in node.logRefusal(of: $0, needing: $1, $2) }
        if !node.configuration.injectedBugs.contains(.takesStreamsOfFormer) {
            server.receiver = Receiver(clusterID: node.clusterID, node: node.id)
        }
        router.open(access: node.configuration.access)
    }

    // MARK: - The turn

    /// The way of the data: everything that came since the last turn, in a fixed order.
    func turn() {
        guard node.phase != .stopped else { return }
        let now = node.clock.now
        stepInbox()
        fence.follow()
        catchUps.advance()
        for group in groups {
            if group === localGroup.raft { localGroup.runDeferred(isWriting: writes.state == .writing) }
            group.submitProposals(now: now, time: time.stamp(for: group))
            group.askForReads(now: now)
        }
        for group in groups { group.takeTurn(now: now) { carryOut($0, of: group) } }
        if !disk.damagedGroups.isEmpty { replaceDamagedStores() }
        isStartingWrites = true
        writes.start()
        isStartingWrites = false
        answerCallers()
        localGroup.admitWaitingCalls(now: now)
        if node.phase != .stopped { for service in services { service.didTurn() } }
        if isSplitting {
            splits.advance(now: now)
            regroupIfNeeded()
        }
        stores.update()
        conditions.resume(now: now)
        if let regrouping, let recipe { regrouping.advance(self, recipe) }
    }

    private func followMembership() {
        guard groups[0].appliedIndex != followedIndex else { return }
        (followedIndex, isSplitting) = (groups[0].appliedIndex, !membership.groups.isEmpty)
        replicas.followMembership()
        knownGroups.update(router)
    }

    private func regroupIfNeeded() {
        guard replicas.advance() else { return }
        let inheritance = Inheritance(
            listener: listener, ports: ports, clock: time.clock, memberList: memberList, history: node.history)
        regrouping = Regrouping(self, inheritance)
    }

    private func stepInbox() {
        if mailbox.inbox.isEmpty { return }
        var messages = mailbox.inbox.take()
        defer { mailbox.inbox.release(&messages) }
        for (group, message) in messages {
            guard let group = groups[group], !group.isAbandoned else { continue }
            guard hasCapacity(for: message, in: group) else {
                if message.kind == .propose, group.damage == nil { stepIntoReserve(message.onlyFenceEntries, group) }
                continue
            }
            if message.kind == .propose,
                disk.refusal(ofByteCount: message.entries.reduce(0) { $0 + $1.data.count }, in: group) != nil
            {
                stepIntoReserve(message, group)
                continue
            }
            if message.kind == .snapshot, snapshotReceiver.takesCareOf(message, group) { continue }
            group.step(message) { time.stamp(for: group, notBefore: $0) }
        }
    }

    private func stepIntoReserve(_ proposals: Message, _ group: RaftGroup) {
        var message = proposals
        var byteCount = 0
        // A large command must not take the small ones of the same message with it.
        message.entries = proposals.entries.filter { entry in
            let isKept =
                disk.refusal(ofByteCount: byteCount + entry.data.count, in: group) == nil
                || disk.mayUseReserve(ProposalEnvelope.payload(of: entry.data), in: group)
            if isKept { byteCount += entry.data.count }
            return isKept
        }
        if !message.entries.isEmpty { group.step(message) { time.stamp(for: group, notBefore: $0) } }
    }

    /// A message that finds no capacity is dropped; Raft sends it again.
    private func hasCapacity(for message: Message, in group: RaftGroup) -> Bool {
        switch message.kind {
        case .propose: group.damage == nil && !group.isAheadOfStore
        case .timeoutNow: group.damage == nil
        case .snapshot: !group.hasReachedOwnPlan
        case .append: (!group.isAheadOfStore || group.damage != nil) && !group.isBehindLog
        default: true
        }
    }

    private func carryOut(_ output: RaftGroup.Output, of group: RaftGroup) {
        for message in output.messages { send(message, of: group) }
        if group.injectedBugs.contains(.respondsBeforeWritten) {
            for response in output.writes.flatMap(\.responses) where response.to != node.id {
                send(response, of: group)
            }
        }
        for message in output.writes {
            writes.add(message, group: group.id, changesOnlyCommit: group.changesOnlyCommit(message))
        }
        // Unless a disk knows that the new members count, the old ones may be gone, and no leader could be elected.
        // The map of the namespaces must not go back in an outage after which group 0 has no majority.
        if output.configurationChanged || group.id == .membership { writes.writeCommit(of: group.id) }
        if !output.answers.isEmpty { answers.append(contentsOf: output.answers) }
        guard group === localGroup.raft else { return followMembership() }
        fence.follow()
        router.follow(leader: group.leader)
        for service in services { service.didApply() }
    }

    private func send(_ message: Message, of group: RaftGroup) {
        if message.kind == .preVote, repairs.contains(where: { $0.group === group && !$0.mayCampaign }) { return }
        let isSent = mailbox.send(message, of: group.id)
        guard message.kind == .snapshot, let snapshot = message.snapshot else { return }
        // Unless its failure is reported, a snapshot counts as in flight indefinitely.
        guard isSent else { return group.core.reportSnapshot(message.to, succeeded: false) }
        snapshotSender.didSend(snapshot, to: message.to, group.id)
    }

    private func answerCallers() {
        // Answers may lead to new proposals, which join the next turn.
        if !answers.isEmpty {
            var ready = answers.take()
            for answer in ready { answer.complete() }
            answers.release(&ready)
        }
        if groups.contains(where: { $0.core.hasReady }) { node.requestTurn() }
    }

    private func didWrite(_ items: [WriteQueue.Item]) {
        guard node.phase != .stopped else { return }
        for item in items {
            guard let group = groups[item.group] else { continue }
            do {
                let incoming = group.incoming
                for response in try group.written(item.message) { mailbox.send(response, of: group.id) }
                guard item.message.snapshot != nil, let incoming else { continue }
                didInstall(incoming, in: group)
            } catch {
                return stop(because: error)
            }
        }
        // Within a turn, the rest of that turn does what follows.
        if !isStartingWrites { node.requestTurn() }
    }

    private func didInstall(_ state: IncomingState, in group: RaftGroup) {
        // From here on, what the services read comes from the new file.
        stores.adopt(state, in: group)
        // A replacement for a damaged store may have the same index.
        followedIndex = 0
        followMembership()
        fence.follow()
        for repair in repairs where repair.group === group { repair.didInstall() }
        if group === localGroup.raft { for service in services { service.didInstallSnapshot() } }
        node.reconcileSoon()
    }

    func beginRepair(for error: StorageError) -> Bool { repairs.contains { $0.takesCare(of: error) } }

    private func replaceDamagedStores() {
        // The services of a leader do not expect its state to be replaced, so it hands over first.
        for group in groups where group.damage != nil && !group.isLeader {
            guard let state = snapshotReceiver.takeReplacement(for: group) else { continue }
            group.take(state)
            group.observer?.installed(node: node.id, group: group.id, index: group.appliedIndex, digest: state.digest)
            didInstall(state, in: group)
            node.requestTurn()
        }
    }

    // MARK: - Ticks

    private func scheduleTick() {
        disk.recordTick(node.clock.now)
        tickTimer = node.clock.schedule(after: .milliseconds(node.limits.raft.tickMilliseconds)) { [unowned self] in
            guard node.phase != .stopped else { return }
            scheduleTick()
            tick()
        }
    }

    private func tick() {
        let now = node.clock.now
        for group in groups {
            answers.append(
                contentsOf: group.tick(now: now, disks: disk.forElections(now)) { disk.unansweredReason(group, now) })
            refuseUnreachableReads(of: group)
            node.metrics.sample(group)
        }
        localGroup.followSpell()
        replicas.tick()
        fenceKeeper.tick()
        fence.watch()
        knownGroups.update(router)
        router.tick()
        localGroup.timeWaits.advance(in: localGroup)
        readiness.tick()
        // Calls within the process have no connection from which they could be sent away.
        if fence.isClosed { for service in services { service.drain() } }
        for service in services { service.tick() }
        snapshotSender.tick()
        catchUps.tick()
        for group in groups { stores.retainLog(of: group.id) }
        snapshotReceiver.tick()
        for repair in repairs { repair.tick() }
        if now >= node.reconcileAt {
            node.reconcileAt = now + .milliseconds(node.limits.node.reconcileMilliseconds)
            reconcile(now: now)
        }
        node.requestTurn()
    }

    /// The leader has confirmed these reads, but this node has no space for the entries that they must see.
    private func refuseUnreachableReads(of group: RaftGroup) {
        guard group.reads.hasConfirmed, disk.isLeftBehind(in: group), let refusal = disk.fullDiskRefusal(of: group)
        else { return }
        answers.append(contentsOf: group.reads.takeConfirmed().map { CallerAnswer($0, .failure(refusal)) })
    }

    private func reconcile(now: Nanoseconds) {
        reconciler.reconcile(now: now)
        guard node.phase != .stopped else { return }
        memberList.update(membership.members)
        peers.forgetFormerMembers()
        peers.forgetFoundAddresses(now)
        peers.watchLinks(now)
        disk.watch(now)
        time.watch()
        admission.tick(now: now)
        watch.watch(now)
        search.watch(now)
        rivals.watch(now)
        listing.sampleLoad(now: now)
        leaderSpread.reconcile(now: now)
        if localGroup.isLeader {
            localGroup.raft.watchLogs(now)
            // A poll that a cut-off node has forwarded would take a task, which then waits for its timeout.
            if membership.members.contains(where: { !peers.isFresh($0.nodeID, now) }) { server.probeCallers() }
        }
        for service in services { service.reconcile(now: now) }
        guard !membership.groups.isEmpty, node.phase == .running else { return }
        isSplitting = membership.plan(from: group.id) != nil || machine.split?.phase == .frozen
        splits.reconcile(now: now)
        replicas.reconcile(now: now)
        regroupIfNeeded()
    }
}
