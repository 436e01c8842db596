import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralRemoteRuntime
import RaftoralRuntime
import RaftoralTemporalMessages

/// The Swift workers of a simulation, and the operator who looks after them. They outlast restores and promotions.
package final class RemoteOwners {
    /// Whose nodes the workers find by their name for the cluster. A promotion replaces it.
    unowned var cluster: Simulation { didSet { watchCluster() } }
    private(set) var machines: [RemoteOwner] = []
    /// What a process gets when it starts.
    private(set) var build: UInt32 = 1
    private var isOver = false
    private(set) var counts: [OwnerEvent: Int] = [:]
    private(set) lazy var checker = OwnerChecker(self)
    private let setup: OwnerSetup
    private var random: SeededRandom
    /// The groups that splits have made before the first worker, and at all. A restore may undo them.
    private var earlierSplits: [GroupID] = []
    private var servedSplits: Set<GroupID> = []

    private static let clusterName = HostPort(host: "cluster", port: 7000)

    init(_ setup: OwnerSetup, _ cluster: Simulation) {
        self.setup = setup
        self.cluster = cluster
        random = cluster.world.random("owners")
        cluster.network.names[Self.clusterName] = { [unowned self] in self.cluster.addresses }
        cluster.effects.onAttempt = { [unowned self] in checker.willAttempt($0, isSingle: $1, on: current) }
        cluster.effects.onFailedAttempt = { [unowned self] in checker.willFail($0) }
        cluster.effects.trap = { [unowned self] runUUID in
            checker.willTrap(in: runUUID, on: current)
            current?.trap()
        }
        cluster.effects.onQueuedAttempt = { [unowned self] in checker.limits.note($0, isOpen: $1) }
        earlierSplits = splitGroups
        watchCluster()
        resumeLater()
    }

    private func watchCluster() {
        checker.forgetRuns()
        cluster.checker.owners = checker
    }

    /// The worker whose code runs at the moment. Nil on a node.
    private var current: RemoteOwner? { machines.first { $0.life != nil && $0.life?.loop === cluster.world.current } }

    func count(_ event: OwnerEvent) { counts[event, default: 0] += 1 }

    func makeRuntime(for machine: RemoteOwner, _ environment: Environment) -> RemoteRuntime {
        var registry = cluster.registry
        if machine.namespace == Errand.namespace { Errand.register(in: &registry, build: build, cluster.effects) }
        var limits = Limits()
        limits.client.resolveMilliseconds = 2_000
        // A worker with little room parks the runs that wait.
        var options = WorkerOptions()
        if cluster.options.plan?.has(["drill"]) != true {
            limits.workflow.executingRunCountMax = random.pick([2, 8, 1_000]) ?? 1
            // Every third life is a rollback, whose runs stop storing their attempts.
            if machine.lives.count % 3 == 2 { options.protocolLevel = Version.contractLevel }
        }
        options.identity = "\(machine.host)-\(machine.lives.count + 1)"
        return RemoteRuntime(
            peers: [Self.clusterName], namespace: machine.namespace, registry: registry, environment: environment,
            logger: machine.log.logger, limits: limits, options: options)
    }

    /// Starts the workers of a namespace, and lets time pass until the cluster knows their code.
    package func serve(_ namespace: String, shardCount: Int = 1) {
        let added = (1...setup.workerCount).map { RemoteOwner("o\(machines.count + $0)", in: namespace, self) }
        machines += added
        for machine in added { machine.start() }
        if cluster.pass(
            .seconds(60), until: { added.allSatisfy { $0.life?.runtime.ownerIDs.count ?? 0 >= shardCount } })
        {
            return
        }
        cluster.checker.fail("liveness", "the workers of \(namespace) get no sessions; \(cluster.whatIsMissing)")
    }

    package func retire(_ namespace: String) {
        for machine in machines where machine.namespace == namespace { machine.retire() }
    }

    /// - Parameter choice: selects a worker. Nil: all suffer.
    package func inflict(_ trouble: RemoteOwner.Trouble, for duration: Nanoseconds, choice: UInt64?) {
        var random = SeededRandom(seed: choice ?? 0)
        let running = machines.filter { $0.life?.loop.phase == .running }
        let victims = choice == nil ? running : [random.pick(running)].compactMap { $0 }
        for victim in victims { victim.suffer(trouble, for: duration) }
    }

    /// Replaces one process after the other.
    func deploy(_ build: UInt32) {
        self.build = build
        count(.deployed)
        for (place, machine) in machines.enumerated() {
            let former = machine.life
            func replace() {
                guard !isOver, machine.life != nil, machine.life === former else { return }
                machine.suffer(.stopped, for: .milliseconds(50))
                // It may be frozen.
                cluster.world.schedule(after: .seconds(1), replace)
            }
            cluster.world.schedule(after: .milliseconds(UInt64(400 * place)), replace)
        }
    }

    /// The troubles of a run without a plan. They end with those of the nodes.
    func inflictTroubles() {
        cluster.world.schedule(after: .milliseconds(random.draw(1...6_000))) { [self] in
            guard !isOver, cluster.isRough else { return }
            inflictTroubles()
            guard !cluster.isCalmed, let trouble = random.pick(RemoteOwner.Trouble.allCases) else { return }
            let duration = Nanoseconds.milliseconds(random.drawLogarithmic(100...15_000))
            cluster.disturb(for: duration + OwnerChecker.lossTime)
            if random.chance(perMille: 100) { return deploy(Errand.newBuild) }
            inflict(trouble, for: duration, choice: random.chance(perMille: 150) ? nil : random.next())
        }
    }

    /// The operator resumes the runs that faults have stalled.
    private func resumeLater() {
        cluster.world.schedule(after: .seconds(2)) { [self] in
            guard !isOver else { return }
            servedSplits.formUnion(splitGroups)
            for request in checker.resumptions {
                guard let address = random.pick(cluster.addresses) else { break }
                cluster.operators.call(
                    address, type(of: request).methodPath, request, Temporal.UnpauseWorkflowExecutionResponse.self)
            }
            resumeLater()
        }
    }

    private var splitGroups: [GroupID] {
        cluster.groups?.membership.groups.filter { $0.isSplit && $0.hasServed }.map(\.groupID) ?? []
    }

    func count(into statistics: inout SimulationStatistics) {
        statistics.ownerCounts = counts
        statistics.ownerCounts[.splits] = servedSplits.union(splitGroups).subtracting(earlierSplits).count
        statistics.ownerCounts[.restores] = statistics.restores
    }

    var tails: [(host: String, lines: [String])] {
        machines.map { machine in
            let state = machine.life.map {
                "is \($0.runtime.ownerIDs.map(\.ownerTitle)), with \($0.runtime.heldRunCount) runs"
            }
            return ("\(machine.host) in \(machine.namespace)", machine.log.tail + [state ?? "is down"])
        } + [("the open Swift runs", checker.openRuns)]
    }

    func end() {
        isOver = true
        for machine in machines { machine.retire() }
    }
}

extension Simulation {
    /// A plan starts the workers of its own namespaces.
    func beginOwners() {
        owners = options.owners.map { RemoteOwners($0, self) }
        if options.plan == nil { owners?.serve(defaultNamespace, shardCount: groups?.profile.firstShardCount ?? 1) }
    }

    func registry(of member: SimulatedMember) -> WorkflowRegistry {
        if options.owners?.givesCode(toSlot: member.slot, seed: options.seed) == false { return WorkflowRegistry() }
        var registry = registry
        if options.plan?.hasErrands == true { Errand.register(in: &registry, build: 1, effects) }
        return registry
    }
}
