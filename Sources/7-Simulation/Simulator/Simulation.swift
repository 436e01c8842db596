import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode
import RaftoralRaft
import RaftoralRuntime

extension RegisterOperation {
    /// What the operation writes; nil when it writes nothing.
    fileprivate var value: String? {
        switch action {
        case .put(let value), .compareAndSwap(_, let value): value
        case .get, .delete: nil
        }
    }
}

/// A cluster, its clients and its faults, over virtual time.
package final class Simulation {
    let options: SimulationOptions
    let profile: FaultProfile
    package let world: SimulatedWorld
    let network: SimulatedNetwork
    let checker: InvariantChecker
    let effects: SideEffects
    let registry: WorkflowRegistry
    let schedule: [Fault]
    package let archive: SimulatedArchive?
    let coldBucket: SimulatedBucket
    /// With these, every machine is a standby before it runs a node.
    var standbys: Standbys?
    /// After a planned switch, the clients also call this cluster.
    weak var successor: Simulation?
    package private(set) var members: [SimulatedMember] = []
    private(set) var clients: [SimulatedClient] = []
    private var workers: WorkerLoad?
    /// A promotion takes them to the next cluster.
    package var owners: RemoteOwners?
    private var scenarios: Scenarios?
    private(set) lazy var operators = OperatorMachine(self)
    private(set) lazy var backups = Backups(self)
    private(set) lazy var disasters = Disasters(self)
    private(set) lazy var fullDisks = FullDisks(self)
    private(set) lazy var moves = AddressMoves(self)
    package private(set) lazy var groups = SimulatedGroups(self)
    var statistics = SimulationStatistics()
    /// Outside the cluster, by their hosts.
    package var servers: [String: SimulatedHTTPClient.Server] = [:]
    /// Faults continue, or have ended.
    var isRough = false
    private var usedIDs: [NodeID: Int] = [:]
    /// Who is being removed from the cluster, and since when. One at a time.
    var leaving: (member: SimulatedMember, since: Nanoseconds)? { didSet { disturb() } }
    var damage: Damage? { didSet { disturb() } }
    var diskCopy: DiskCopy? { didSet { disturb() } }
    /// When the last fault or change of the cluster is over.
    package var disturbedUntil: Nanoseconds = 0
    /// Runs from `diskCopy`, beside the original.
    var copiedMachine: CopiedMachine?
    /// No other faults, for the sake of `diskCopy` or `fullDisks`.
    var isCalmed = false
    /// Until when whoever begins to lead is cut off.
    var deposesUntil: Nanoseconds = 0
    var random: SeededRandom

    /// - Parameter other: a cluster with which this one shares its world, its network and its bucket.
    init(_ options: SimulationOptions, beside other: Simulation? = nil) {
        self.options = options
        world = other?.world ?? SimulatedWorld(seed: options.seed)
        effects = other?.effects ?? SideEffects()
        world.traceSink = options.traceSink
        var draw = world.random("profile")
        var drawn = options.isChurning ? FaultProfile.churn(drawnFrom: &draw) : FaultProfile(drawnFrom: &draw)
        if options.usesWorkers, !options.isChurning { drawn.drawOperations(world.random("operations")) }
        if options.hasGroups { drawn.adaptToGroups(withShards: options.usesShards) }
        var profile = options.profile ?? drawn
        profile.weights = options.weights ?? profile.weights
        if options.hasGroups { profile.weights[.allDisksFull] = 0 }
        if let scenarios = options.onlyScenarios {
            profile.workerThinkMilliseconds = nil
            (profile.scenarios, profile.scenarioPauseMilliseconds) = (scenarios, 500)
        }
        self.profile = profile
        var faults = world.random(other == nil ? "schedule" : "second schedule")
        schedule = Fault.schedule(profile, seconds: options.faultSeconds, &faults)
        network = other?.network ?? SimulatedNetwork(world: world)
        network.latencyRange = profile.latency
        network.lossPerMille = profile.lossPerMille
        network.chunkPerMille = profile.chunkPerMille
        checker = InvariantChecker(world: world)
        checker.checksGroups = options.hasGroups
        if options.usesArchive, other == nil {
            var stream = world.random("archive profile")
            let archiving = options.archiveProfile ?? ArchiveProfile(drawnFrom: &stream)
            archive = SimulatedArchive(archiving, bugs: options.bugs, world, checker)
        } else {
            archive = other?.archive
        }
        coldBucket = if let other { other.coldBucket } else { SimulatedBucket(world) }
        random = world.random("driver")
        var registry = WorkflowRegistry()
        SimulatedWorkflow.register(in: &registry, effects)
        options.register?(&registry, effects)
        self.registry = registry
        checker.onLeader = { [unowned self] in
            disturb()
            owners?.count(.elections)
            depose($0)
        }
        effects.trueTime = { [unowned world] in world.now }
        effects.onWaited = { [unowned checker] in checker.waited($0, since: $1, askedMilliseconds: $2) }
    }

    // MARK: - The run

    func run() -> SimulationOutcome {
        begin()
        if let story = options.groupStory, let groups { story.play(in: self, groups) } else { inflictFaults() }
        recover()
        endTogether()
        checkEnd()
        if checker.violation == nil { checkVariables() }
        surviveOutage()
        restoreBackup()
        return finish()
    }

    /// Forms the cluster, and starts the workloads.
    func begin() {
        form()
        groups?.begin()
        beginOwners()
        clients = (0..<options.clientCount).map { SimulatedClient(number: $0, simulation: self) }
        for client in clients { client.begin() }
        workers = WorkerLoad(self)
        workers?.begin()
        scenarios = Scenarios(self)
        scenarios?.begin()
    }

    func finish() -> SimulationOutcome {
        archive?.count(into: &statistics)
        groups?.count(into: &statistics)
        statistics.calls = world.callCount
        statistics.entries = checker.entryCount
        statistics.leaders = checker.leaderCount
        statistics.installedSnapshots = checker.installedSnapshotCount
        statistics.workerLives = workers?.lifeCount ?? 0
        owners?.count(into: &statistics)
        if options.recordsCommands { recordJoinedHandOuts() }
        var tails = members.map { ($0.host, $0.log.tail) }
        tails += clients.map { ($0.host, $0.log.tail) }
        tails += (workers?.tails ?? []) + (owners?.tails ?? [])
        tails += scenarios?.tails ?? []
        tails.append(("ops", operators.log.tail))
        let outcome = SimulationOutcome(
            seed: options.seed, violation: checker.violation, traceHash: world.traceHash, stepCount: world.stepCount,
            virtualTime: world.now, statistics: statistics, schedule: schedule, tails: tails)
        dismantle()
        return outcome
    }

    /// Lets time pass until `condition` holds, which is looked at now and then; false when it did not in time.
    @discardableResult
    package func pass(_ time: Nanoseconds, until condition: () -> Bool = { false }) -> Bool {
        let end = world.now + time
        while checker.violation == nil {
            if condition() { return true }
            let pause = min(end, world.now + .milliseconds(50))
            while checker.violation == nil, world.step(until: pause) {}
            if world.now >= end { return condition() }
        }
        return false
    }

    private func form() {
        for _ in 0..<options.nodeCount { addMember() }
        members[0].start()
        pass(.seconds(10)) { members[0].state == .running }
        for member in members.dropFirst() { member.start() }
        let isFormed = pass(.seconds(60)) {
            members.allSatisfy { $0.state == .running } && members.allSatisfy(isVoterEverywhere)
        }
        if !isFormed, checker.violation == nil { checker.fail("liveness", "the cluster does not form") }
    }

    private func isVoterEverywhere(_ member: SimulatedMember) -> Bool {
        guard let node = member.node else { return false }
        return node.observedGroups.allSatisfy { $0.configuration.voters.contains(node.id) }
    }

    func scheduleFaults() {
        isRough = true
        for (index, fault) in schedule.enumerated() where !options.leftOut.contains(index) {
            world.schedule(after: fault.at) { [unowned self] in
                guard isRough, !isCalmed else { return }
                statistics.faults += 1
                inflict(fault)
            }
        }
    }

    private func inflictFaults() {
        scheduleFaults()
        if options.movesAllNodes { moves.scheduleMoveOfAll() }
        archive?.beginFaults(with: self)
        owners?.inflictTroubles()
        let begin = world.now
        let end = begin + .seconds(options.faultSeconds)
        var compareAt = begin
        while world.now < end, checker.violation == nil {
            pass(min(.seconds(3), end - world.now))
            switchOffRemoved()
            replaceDamaged()
            archive?.inspect(self)
            guard world.now >= compareAt else { continue }
            checker.compareStates(members.compactMap(\.node))
            if options.usesWorkers { checker.checkDerivedTables(of: members.compactMap(\.node)) }
            compareAt = world.now + .seconds(profile.compareSeconds)
        }
        isRough = false
    }

    func stopAsking() {
        for client in clients { client.stopAsking() }
        workers?.stopAsking()
        scenarios?.stopAsking()
        groups?.stopAsking()
    }

    var areClientsIdle: Bool { clients.allSatisfy(\.isIdle) && workers?.isIdle != false }

    /// All faults end, and everything starts again.
    func recover() {
        endFaults()
        stopAsking()
        awaitRecovery()
        guard let scenarios, profile.lossPerMille == 0, checker.violation == nil else { return }
        disturbedUntil = min(disturbedUntil, world.now)
        scenarios.beginLast()
        awaitRecovery(ofArchive: false)
    }

    func awaitRecovery(ofArchive: Bool = true) {
        let hasRecovered = pass(.seconds(options.recoverySeconds)) {
            switchOffRemoved()
            replaceDamaged()
            return operators.releaseRestoredWork() && areClientsIdle && diskCopy == nil && isDamageDealtWith
                && !fullDisks.isUnderWay && !backups.isFetching && scenarios?.isIdle != false && hasOneLeaderPerGroup
                && allAppliedTheSame && groups?.goal == nil
                && (!options.isChurning || hasSettled) && (!ofArchive || archive?.hasCaughtUp(with: self) ?? true)
        }
        guard !hasRecovered, checker.violation == nil else { return }
        if let index = archive?.awaitedIndex {
            return checker.fail(SimulatedArchive.catchUpRule, "it lacks entry \(index); \(whatIsMissing)")
        }
        checker.fail(
            (hasOneLeaderPerGroup ? (groups?.goal ?? fullDisks.goal ?? scenarios?.goal)?.rule : nil) ?? "liveness",
            whatIsMissing)
    }

    package var active: [SimulatedMember] { members.filter { $0.state != .empty && $0.state != .removed } }
    /// Where clients and workers send their calls.
    var addresses: [HostPort] { active.map(\.address) + (successor?.addresses ?? []) }

    private var replicasByGroup: [GroupID: [GroupObservation]] {
        Dictionary(grouping: active.compactMap(\.node).flatMap(\.observedGroups), by: \.id)
    }

    private var hasOneLeaderPerGroup: Bool {
        active.first?.node != nil && replicasByGroup.values.allSatisfy { $0.count { $0.role == .leader } == 1 }
    }

    /// A node counts an image as applied before that has become its store. Until then the checks cannot read its runs.
    private var allAppliedTheSame: Bool {
        replicasByGroup.values.allSatisfy { replicas in
            replicas.allSatisfy { $0.appliedIndex == replicas[0].appliedIndex && $0.appliedIndex == $0.lastIndex }
        } && active.allSatisfy { $0.node != nil && ($0.workflowGroup == nil || $0.node?.isReplacingStore == false) }
    }

    var whatIsMissing: String {
        let nodes = active.map { member in
            guard let node = member.node else { return "\(member.host) is \(member.state)" }
            let groups = node.observedGroups.map {
                "\($0.id): \($0.role) term \($0.term) leader \($0.leader) applied \($0.appliedIndex) "
                    + "commit \($0.commitIndex) last \($0.lastIndex) voters \($0.configuration.voters)"
            }
            return "\(member.host) is node \(node.id) [\(groups.joined(separator: "; "))]"
        }
        let waiting =
            clients.compactMap(\.waitingFor)
            + [workers?.waitingFor, scenarios?.goal?.detail, fullDisks.goal?.detail, groups?.goal?.detail].compactMap {
                $0
            }
        return "no recovery within \(options.recoverySeconds) s: " + (nodes + waiting).joined(separator: ", ")
    }

    func endTogether() {
        guard checker.violation == nil else { return }
        checker.compareStates(members.compactMap(\.node), whole: true)
        compareChecksums()
        checker.checkDerivedTables(of: members.compactMap(\.node), whole: true)
    }

    private func checkEnd() {
        guard checker.violation == nil else { return }
        // A page with a flipped byte cannot be read, although its node may not have come across it yet.
        guard let shards = DefaultShards(active.filter { $0 !== damage?.member }) else {
            return checker.fail("liveness", "no node has the default namespace")
        }
        checkWorkloads(on: shards)
    }

    func checkWorkloads(on shards: DefaultShards) {
        checker.compareRecords(with: shards)
        for client in clients { client.checkWorkflows(shards) }
        workers?.check(shards)
        if let problem = options.endProblem?(effects) { checker.fail("the outside world is right at the end", problem) }
    }

    /// An operation whose outcome is unknown may never have taken effect. Most histories can be explained without those
    /// that nobody saw anything of, which is quick to find out; only the others need the whole search.
    func checkVariables() {
        let history = clients.flatMap(\.history).filter { $0.action != .get || $0.outcome != nil }
        let seen = Set(
            history.compactMap { operation -> String? in
                guard case .read(let value?, _) = operation.outcome else { return nil }
                return value
            })
        let seenOnly = history.filter { $0.outcome != nil || $0.value.map(seen.contains) == true }
        let withDeletes = history.filter { $0.outcome != nil || $0.value.map(seen.contains) != false }
        var search = LinearizabilityChecker()
        search.stepCountMax = 100_000
        for attempt in [seenOnly, withDeletes] where search.check(attempt) == .linearizable { return }
        search.stepCountMax = 400_000
        switch search.check(history) {
        case .linearizable: break
        case .undecided: statistics.undecidedHistories += 1
        case .violated(let key, let stuckAt): checker.fail("linearizability", "variable \(key): \(stuckAt)")
        }
    }

    /// All machines lose power and come back: what was acknowledged is there.
    private func surviveOutage() {
        guard checker.violation == nil else { return }
        for member in active { member.end(silently: true, losesUnsynced: true) }
        for member in active { member.start() }
        let hasRecovered = pass(.seconds(options.recoverySeconds)) {
            active.allSatisfy { $0.state == .running } && hasOneLeaderPerGroup && allAppliedTheSame
        }
        if !hasRecovered, checker.violation == nil { checker.fail("liveness", whatIsMissing) }
        endTogether()
        checkEnd()
    }

    /// A new cluster begins with the newest backup. The workers keep running, and the workflows that were open then end again.
    private func restoreBackup() {
        // A restore repeats steps, which the outside systems of a program's own workflows need not expect.
        guard checker.violation == nil, options.register == nil,
            let parts = groups?.disasters.newest?.parts ?? backups.newest.map({ [GroupID.firstWorkflows: $0] })
        else { return }
        damage = nil
        workers?.willRestore()
        if let backup = backups.newest { disasters.restore(backup) } else { groups?.disasters.restore() }
        pass(.seconds(options.recoverySeconds)) {
            !disasters.isUnderWay && DefaultShards(active) != nil
        }
        guard let shards = DefaultShards(active) else { return checker.fail("liveness", whatIsMissing) }
        groups?.families?.resumeAfterRestore { shards[$0].observedExecution(workflowID: $0) != nil }
        for client in clients { client.resume(afterRestoreOf: parts, shards) }
        workers?.resume(afterRestoreOf: parts, shards)
        awaitRecovery()
        endTogether()
        checkEnd()
    }

    private func dismantle() {
        for member in members { member.end(silently: true, losesUnsynced: false) }
        copiedMachine?.end()
        for client in clients { client.end() }
        workers?.end()
        owners?.end()
        scenarios?.end()
        operators.end()
    }

    // MARK: - Members

    @discardableResult
    package func addMember(to group: GroupID? = nil) -> SimulatedMember {
        let member = SimulatedMember(slot: members.count, simulation: self)
        member.joinedGroup = group
        members.append(member)
        return member
    }

    /// No machine is being removed, repaired or copied.
    var areMembersSteady: Bool { leaving == nil && damage == nil && diskCopy == nil && !options.isChurning }

    /// The new cluster cannot know the ids that the old one gave out after the state from which it continues.
    func forgetCluster(succeededBy first: NodeID) {
        usedIDs = usedIDs.filter { $0.key < first }
        checker.forgetCluster()
    }

    func configuration(of member: SimulatedMember) -> NodeConfiguration {
        let others = members.filter { $0 !== member && $0.nodeID != nil && $0.state != .removed }
        let isRepairing = isRepairing(member)
        let isFirst = member.slot == 0 && !isRepairing && standbys == nil
        var configuration = NodeConfiguration(
            address: member.address, dataDirectory: SimulatedMember.dataDirectory, bootstrap: isFirst,
            peers: isFirst ? [] : others.map(\.address), discoveryTimeoutSeconds: 10, hostName: member.host,
            limits: limits(of: member.slot))
        (configuration.repairsFromPeers, configuration.listensBeforeBootstrap) = (isRepairing, false)
        configuration.protocolLevel = options.protocolLevel
        moves.configure(&configuration, of: member)
        configuration.isNonVoter = member.isNonVoter
        if member.joinedGroup == .spare {
            configuration.isSpare = true
        } else {
            configuration.group = member.joinedGroup
        }
        if options.hasGroups, options.seed % 2 == 0 { configuration.zone = "zone-\(member.slot % 3)" }
        configuration.servesHTTP = options.usesWorkers && profile.scenarios.contains(.completion)
        configuration.allowedURLs = SimulatedHTTPClient.allowedURLs
        // What an older copy says to be durable is less than the node has promised.
        configuration.observer = isStartingCopy(member) && !isRepairing ? nil : checker
        configuration.injectedBugs = options.bugs
        archive?.configure(&configuration)
        return configuration
    }

    func startLater(_ member: SimulatedMember) {
        world.schedule(after: .milliseconds(random.draw(200...2_000))) { [unowned self] in
            if member.state == .down, checker.violation == nil { member.start() }
        }
    }

    func joined(_ member: SimulatedMember, as id: NodeID, before: NodeID?) {
        statistics.lives += 1
        disturb()
        checkCopyStarted(member, as: id)
        startedUnharmed(member)
        if id != damage?.id { startedRepaired(member) }
        if let before, before != id {
            checker.fail("a node keeps its id", "\(member.host) was node \(before) and is node \(id)")
        }
        if let owner = usedIDs.updateValue(member.slot, forKey: id), owner != member.slot {
            checker.fail("node ids are never used twice", "node id \(id): \(members[owner].host) and \(member.host)")
        }
    }
}

/// Runs one seed.
public func simulate(_ options: SimulationOptions) -> SimulationOutcome {
    if let plan = options.plan { return Examination(plan, options).run() }
    if let story = options.onlyFounding { return EqualNodes(options).run(story) }
    if let story = options.onlyFailover { return Failover(story, options).run() }
    var outcome = Simulation(options).run()
    guard outcome.isPassed, let story = options.laterFailover else { return outcome }
    let failover = Failover(story, options).run()
    guard failover.isPassed else { return failover }
    outcome.traceHash ^= failover.traceHash
    outcome.stepCount += failover.stepCount
    outcome.virtualTime += failover.virtualTime
    outcome.statistics.calls += failover.statistics.calls
    outcome.statistics.failover = failover.statistics.failover
    return outcome
}
