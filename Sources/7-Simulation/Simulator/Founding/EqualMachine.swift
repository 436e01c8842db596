import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode
import RaftoralRuntime
import RaftoralStorageTesting

/// A machine whose supervisor starts its node again and again with the same flags. Others reach it by a name, as they do a pod.
final class EqualMachine: @unchecked Sendable {
    // Sendable, because a simulation has one thread.
    let host: String
    let log: EventLog
    var configuration: NodeConfiguration
    /// The machines that the common name stands for in this machine's DNS.
    var view: [String] = []
    var onPromise: () -> Void = {}
    var onFirstTurn: () -> Void = {}
    var isSwitchedOff = false
    private(set) var loop: SimulatedLoop?
    /// Set before the node's start returns, which may take until there is a leader.
    private(set) var cluster: Cluster?
    private(set) var node: Node?
    private(set) var disk: FaultDisk
    private var machineDisk: MachineDisk?
    private unowned let site: EqualNodes

    var name: String { configuration.advertisedAddress?.host ?? host }

    init(_ configuration: NodeConfiguration, in site: EqualNodes) {
        (self.configuration, self.site, host) = (configuration, site, configuration.address.host)
        (log, disk) = (EventLog(world: site.world), FaultDisk(seed: site.random.next()))
    }

    func start() {
        guard loop == nil, !isSwitchedOff else { return }
        log.record("starts as \(name)")
        site.statistics.lives += 1
        let loop = SimulatedLoop(
            world: site.world, host: host, wallOffsetMilliseconds: Int64(site.random.draw(0...500)))
        let machineDisk = MachineDisk(disk, liesAboutSync: false)
        (self.loop, self.machineDisk) = (loop, machineDisk)
        let network = ResolvingNetwork(site.network.interface(of: loop), on: loop) { [unowned self] in
            $0 == EqualNodes.commonName ? view : site.hosts[$0].map { [$0] } ?? []
        }
        site.network.hostUp(host)
        let environment = loop.environment(network: network, disk: machineDisk, randomSeed: site.random.next())
        loop.run { await self.run(on: loop, environment) }
    }

    private func run(on loop: SimulatedLoop, _ environment: Environment) async {
        var configuration = configuration
        configuration.observer = self
        let logger = log.logger
        let wire: (Cluster) -> Void = { [self] in
            guard self.loop === loop else { return }
            cluster = $0
            log.record("is node \($0.node.id) of cluster \($0.node.clusterID)")
            site.world.schedule(after: 1, onFirstTurn)
        }
        do throws(NodeError) {
            let started = try await Node.start(
                configuration, environment: environment, registry: WorkflowRegistry(), logger: logger, report: { _ in },
                wire: wire)
            guard self.loop === loop else { return started.abandon() }
            node = started
            started.onStop = { [unowned self] in exit(loop, $0) }
        } catch {
            exit(loop, error)
        }
    }

    private func exit(_ loop: SimulatedLoop, _ error: NodeError) {
        guard self.loop === loop else { return }
        log.record("exits: \(error.summary)")
        site.world.schedule(after: 1) { [self] in if self.loop === loop { crash(for: .seconds(1)) } }
    }

    func crash(for time: Nanoseconds, losesPower: Bool = false) {
        guard let loop = loop.take(), let machineDisk = machineDisk.take() else { return }
        log.record(losesPower ? "loses power" : "ends")
        loop.keepsAbandonedTimers = node == nil
        site.network.hostDown(loop, silently: losesPower)
        loop.crash { bodies in
            machineDisk.isGone = true
            for body in bodies { body() }
            if losesPower { disk.crash() } else { disk.killProcess() }
            disk.removeFaults()
        } lastRites: {
            node?.onStop = { _ in }
            cluster?.close()
        }
        (node, cluster) = (nil, nil)
        site.world.schedule(after: time) { [weak self] in self?.start() }
    }

    /// Precondition: this machine has not started yet.
    func takeDisk(_ copy: FaultDisk) { disk = copy }

    func loseDisk(for time: Nanoseconds, mayLosePower: Bool = true) {
        crash(for: time, losesPower: mayLosePower && site.random.chance(perMille: 300))
        log.record("loses its disk")
        site.statistics.replacedMachines += 1
        disk = FaultDisk(seed: site.random.next())
    }
}

extension EqualMachine: NodeObserver {
    func applied(_ entry: AppliedObservation) { site.didApply(entry, on: self) }
    func promisedToFound() { site.world.schedule(after: 1, onPromise) }
    func durable(node: NodeID, group: GroupID, index: LogIndex, term: Term) {}
    func installed(node: NodeID, group: GroupID, index: LogIndex, digest: UInt64) {}
    func guessedTime(node: NodeID) {}
    func promotes(_ node: NodeID, in group: GroupID, firstIndex: LogIndex) {}
}

/// Adds a DNS to the network of one machine. Open connections stay when a name moves.
private final class ResolvingNetwork: Network {
    private let network: any Network
    private let loop: SimulatedLoop
    private let hosts: (String) -> [String]

    init(_ network: any Network, on loop: SimulatedLoop, hosts: @escaping (String) -> [String]) {
        (self.network, self.loop, self.hosts) = (network, loop, hosts)
    }

    func listen(on address: HostPort, accept: @escaping (any Connection) -> Void) throws(NetworkError) -> any Listener {
        try network.listen(on: address, accept: accept)
    }

    func resolve(_ address: HostPort, completion: @escaping (Result<[HostPort], NetworkError>) -> Void) {
        let found = hosts(address.host).map { HostPort(host: $0, port: address.port) }
        loop.deliver {
            completion(found.isEmpty ? .failure(.cannotResolve(address.host, reason: "no such name")) : .success(found))
        }
    }

    func connect(
        to address: HostPort, timeout: Nanoseconds, completion: @escaping (Result<any Connection, NetworkError>) -> Void
    ) {
        resolve(address) { [network] result in
            switch result {
            case .success(let found): network.connect(to: found[0], timeout: timeout, completion: completion)
            case .failure(let error): completion(.failure(error))
            }
        }
    }
}
