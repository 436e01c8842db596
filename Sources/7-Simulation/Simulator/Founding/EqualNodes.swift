import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralMessages
@_spi(Simulation) import RaftoralNode
import RaftoralRaft

/// Machines with the same flags and no operator, a client that writes at each of them, and the rules that must hold.
final class EqualNodes {
    static let oneClusterRule = "equal nodes form one cluster"
    static let settlingRule = "equal nodes need no operator"
    static let nonVoterRule = "a non-voter never votes"
    static let guardRule = "a second cluster stops"
    static let lossRule = "nothing acknowledged is lost"
    static let copyRule = "a copy of a disk takes no part"
    static let commonName = "all"
    private static let port: UInt16 = 7000

    let options: SimulationOptions
    let world: SimulatedWorld
    let network: SimulatedNetwork
    let checker: InvariantChecker
    var random: SeededRandom
    var statistics = SimulationStatistics()
    /// The DNS that all machines share.
    var hosts: [String: String] = [:]
    var allowsSecondCluster = false
    private var all: [EqualMachine] = []
    private var clusterID: String?
    /// The keys whose writes were acknowledged, by cluster.
    private var acknowledged: [String: [String]] = [:]
    private var isWriting = true

    var machines: [EqualMachine] { all.filter { !$0.isSwitchedOff } }

    init(_ options: SimulationOptions) {
        self.options = options
        world = SimulatedWorld(seed: options.seed)
        world.traceSink = options.traceSink
        (network, checker, random) = (
            SimulatedNetwork(world: world), InvariantChecker(world: world), world.random("equal nodes")
        )
    }

    func run(_ story: FoundingStory) -> SimulationOutcome {
        write()
        story.play(in: self)
        let outcome = SimulationOutcome(
            seed: options.seed, violation: checker.violation, traceHash: world.traceHash, stepCount: world.stepCount,
            virtualTime: world.now, statistics: statistics, schedule: [], tails: all.map { ($0.host, $0.log.tail) })
        for machine in all {
            machine.crash(for: 0)
            (machine.onPromise, machine.onFirstTurn) = ({}, {})
        }
        return outcome
    }

    // MARK: - Machines

    static func address(_ name: String) -> HostPort { HostPort(host: name, port: port) }

    /// - Parameter name: passes to the new machine if another one has it.
    func addMachine(named name: String? = nil, expecting count: Int?, peers: [String] = [commonName]) -> EqualMachine {
        let (host, name) = ("m\(all.count + 1)", name ?? "node\(all.count + 1)")
        (hosts[host], hosts[name]) = (host, host)
        var limits = Limits()
        (limits.log.fillByteCount, limits.log.reserveByteCount) = (16 << 10, 16 << 10)
        limits.node.unseenMemberMilliseconds = (options.faultSeconds + 30) * 1_000
        // The first state must not depend on a node's limits.
        limits.workflow.endedByteCountMax += all.count
        var configuration = NodeConfiguration(
            address: Self.address(host), dataDirectory: SimulatedMember.dataDirectory, peers: peers.map(Self.address),
            advertisedAddress: Self.address(name), limits: limits)
        (configuration.bootstrapExpect, configuration.injectedBugs) = (count, options.bugs)
        let machine = EqualMachine(configuration, in: self)
        all.append(machine)
        return machine
    }

    func separate(_ some: [EqualMachine], from others: [EqualMachine]) {
        for one in some {
            for other in others where other !== one {
                network.block(one.host, other.host)
                network.block(other.host, one.host)
            }
        }
    }

    @discardableResult
    func pass(_ time: Nanoseconds, until condition: () -> Bool = { false }) -> Bool {
        let end = world.now + time
        while checker.violation == nil, world.now < end, !condition() {
            let pause = min(end, world.now + .milliseconds(50))
            while checker.violation == nil, world.step(until: pause) {}
        }
        return condition()
    }

    private func write() {
        world.schedule(after: .milliseconds(300)) { [unowned self] in write() }
        guard isWriting, let machine = random.pick(machines), let node = machine.node else { return }
        let key = "write-\(world.now)"
        machine.loop?.run { [self] in
            guard (try? await node.put(PutRequest(key: key, value: [1]))) != nil else { return }
            acknowledged[node.clusterID, default: []].append(key)
            statistics.variableOperations += 1
        }
    }

    // MARK: - Rules

    func didApply(_ entry: AppliedObservation, on machine: EqualMachine) {
        guard let id = machine.cluster?.node.clusterID else { return }
        if let clusterID, clusterID != id, !allowsSecondCluster {
            checker.fail(
                Self.oneClusterRule, "\(machine.host) has committed in cluster \(id), and others in \(clusterID)")
        }
        clusterID = id
        if machine.configuration.isNonVoter, entry.configuration.isVoter(entry.node) {
            checker.fail(Self.nonVoterRule, "\(machine.host) votes in group \(entry.group)")
        }
    }

    /// Every machine is a ready member, there is no other member, and as many vote as may.
    var hasSettled: Bool {
        let nodes = machines.compactMap(\.node)
        let ids = nodes.map(\.id).sorted()
        let voterCount = min(Limits().node.voterCountMax, machines.count { !$0.configuration.isNonVoter })
        return nodes.count == machines.count
            && nodes.allSatisfy { node in
                node.observedMembers == ids && node.unreadyReasons.isEmpty
                    && node.observedGroups.map(\.configuration).allSatisfy {
                        !$0.isJoint && $0.voters.count == voterCount && ($0.voters + $0.learners).sorted() == ids
                    }
            }
    }

    func settle(within time: Nanoseconds = .seconds(30)) {
        guard pass(time, until: { hasSettled }) else {
            let states = machines.map { machine in
                guard let node = machine.node else { return "\(machine.host) does not serve" }
                return "\(machine.host) is node \(node.id) of \(node.observedMembers) with voters "
                    + "\(node.observedGroups.map(\.configuration.voters)) \(node.unreadyReasons)"
            }
            return checker.fail(Self.settlingRule, states.joined(separator: "; "))
        }
        pass(.seconds(1))
        checkWrites(on: machines)
        checker.compareStates(machines.compactMap(\.node), whole: true)
    }

    func checkWrites(on machines: [EqualMachine]) {
        isWriting = false
        defer { isWriting = true }
        for machine in machines {
            let hasAll = pass(.seconds(20)) {
                guard let node = machine.node, !node.isReplacingStore else { return false }
                return acknowledged[node.clusterID, default: []].allSatisfy {
                    node.observedVariable($0, in: .firstWorkflows) != nil
                }
            }
            if !hasAll { checker.fail(Self.lossRule, "\(machine.host) lacks a variable") }
        }
    }
}
