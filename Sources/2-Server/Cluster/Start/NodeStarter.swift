import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralStorage
import RaftoralTelemetry
import RaftoralTransport

extension Cluster {
    /// Resumes what the data directory holds, or bootstraps, or joins. Call it on the loop. Returns once the node serves.
    /// - Parameter wire: adds services and handlers, before the first turn.
    package static func start(
        _ configuration: NodeConfiguration, environment: Environment, machines: StateMachines, logger: RaftoralLogger,
        report: @escaping (StartEvent) -> Void, wire: @escaping (Cluster) -> Void
    ) async throws(NodeError) -> Cluster {
        do { try configuration.limits.validate() } catch { throw .invalidLimits(error) }
        if let problem = configuration.membershipProblem {
            throw .explained(
                problem, remedies: ["docs/operating/membership.md describes how nodes find their cluster."])
        }
        let starter = try NodeStarter(
            configuration, environment: environment, machines: machines, logger: logger, report: report, wire: wire)
        do { return try await starter.start() } catch {
            starter.abandon()
            throw error
        }
    }
}

/// Walks through the start of one node.
final class NodeStarter {
    let configuration: NodeConfiguration
    let environment: Environment
    let machines: StateMachines
    let logger: RaftoralLogger
    let report: (StartEvent) -> Void
    let wire: (Cluster) -> Void
    let dataDirectory: DataDirectory
    let server: GRPCServer
    let listener: any Listener
    let ports: NodePorts
    /// Nil unless the node changes its group.
    let inheritance: Inheritance?
    let turns: NodeTurns
    /// The members that `--peers` has led to. They may have moved since the data directory was written.
    var foundMembers: [MembershipRecord] = []
    var openedLog: DurableLog?
    var openedStores: [GroupID: StateStore] = [:]
    private(set) lazy var log = RateLimitedLogger(
        logger, clock: environment.clock, limits: configuration.limits.telemetry)
    var random: SeededRandom

    init(
        _ configuration: NodeConfiguration, environment: Environment, machines: StateMachines, logger: RaftoralLogger,
        report: @escaping (StartEvent) -> Void, wire: @escaping (Cluster) -> Void, inheritance: Inheritance? = nil
    ) throws(NodeError) {
        let ports = inheritance?.ports ?? NodePorts()
        (self.ports, self.inheritance) = (ports, inheritance)
        self.configuration = configuration
        self.environment = environment
        self.machines = machines
        self.wire = wire
        self.logger = logger
        self.report = report
        random = SeededRandom(seed: environment.randomSeed)
        let mayBeNew = configuration.bootstrap || !configuration.peers.isEmpty
        // Opening would leave a directory and its lock behind.
        guard mayBeNew || Self.mayHoldData(configuration.dataDirectory, environment.disk) else { throw .nothingToDo }
        do {
            dataDirectory = try DataDirectory.open(
                configuration.dataDirectory, disk: environment.disk,
                takesDamagedIdentity: configuration.repairsFromPeers)
        } catch {
            throw .storage(error)
        }
        guard dataDirectory.holdsNode || mayBeNew else {
            dataDirectory.close()
            throw .nothingToDo
        }
        turns = NodeTurns(environment.turns)
        server = GRPCServer(clock: environment.clock, turns: environment.turns, limits: configuration.limits.wire)
        server.sourceFilter = configuration.sourceFilter(clock: environment.clock, logger: logger)
        if let inheritance {
            listener = inheritance.listener
            return
        }
        do throws(NetworkError) {
            listener = try environment.network.listen(on: configuration.address, accept: ports.accept)
        } catch {
            dataDirectory.close()
            throw .cannotBind(error)
        }
    }

    /// True also when the directory cannot be read: opening it reports why.
    private static func mayHoldData(_ directory: String, _ disk: any Disk) -> Bool {
        do { return try !disk.list(directory).isEmpty } catch { return error.kind != .notFound }
    }

    func abandon() {
        turns.end()
        openedLog?.close()
        closeStores()
        if inheritance == nil { listener.close() }
        dataDirectory.close()
    }

    func closeStores() {
        for (_, store) in openedStores.ordered(by: { $0.key < $1.key }) { store.close() }
        openedStores = [:]
    }

    func start() async throws(NodeError) -> Cluster {
        let advertised = configuration.advertised(bound: listener.address)
        try await refuseOutsideMembers(advertised)
        if let address = configuration.clientAddress {
            do {
                ports.clientPort = try ClientPort(address, network: environment.network, clock: environment.clock)
            } catch {
                throw .cannotBind(error)
            }
        }
        // A repair was interrupted after the cluster had let the node go.
        if dataDirectory.isRetired {
            guard !configuration.peers.isEmpty else {
                throw .joinRefused(
                    reason: "\(configuration.dataDirectory) is that of a node that its cluster has let go, and goes on "
                        + "as another member of it: name others by --peers, or give a new --data-dir")
            }
            try onStorage { () throws(StorageError) in try dataDirectory.dropData() }
        }
        if let damage = dataDirectory.identityDamage { return try await repair(.storage(damage), of: nil, advertised) }
        if configuration.bootstrapExpect != nil { try await dropRemovedMember() }
        if let identity = dataDirectory.identity, dataDirectory.holdsNode {
            do throws(NodeError) {
                return try await resume(identity, advertised)
            } catch {
                guard configuration.repairsFromPeers, error.isDamage else { throw error }
                return try await repair(error, of: identity, advertised)
            }
        }
        if let count = configuration.bootstrapExpect {
            return try await ClusterSearch(self, at: advertised, founderCount: count).start()
        }
        if configuration.bootstrap { return try await bootstrap(advertised) }
        report(.starting(address: listener.address, mode: .join))
        return try await join(advertised, as: configuration.nodeID)
    }

    func resume(_ identity: NodeIdentity, _ advertised: HostPort) async throws(NodeError) -> Cluster {
        let mode = StartMode.resume(bootstrapFlagIgnored: configuration.bootstrap)
        report(.starting(address: listener.address, mode: mode))
        try BootstrapGuard.refuseIfClaimed(configuration, environment)
        let discovery = Discovery(environment: environment, limits: configuration.limits)
        let request = DiscoveryRequest(listsContacts: true)
        let claims = MetPeers(of: identity.clusterID, configuration, environment).claims(by: advertised) { _ in true }
        let found = await completed {
            PeerClusters.ask(
                configuration.peers, request, claiming: claims, discovery, on: environment.network, completion: $0)
        }
        try RivalWatch.refuseForeignPeers(found, of: identity, configuration, environment)
        if !configuration.injectedBugs.contains(.shakesHandsAtOldAddresses) {
            foundMembers = found.flatMap(\.answers).filter { $0.clusterID == identity.clusterID }
                .flatMap(\.memberAddresses).map { MembershipRecord(nodeID: $0, address: $1.description) }
        }
        report(.nodeID(identity.nodeID, assigned: .own))
        return try await serve(identity, advertised, try openStorage(), members: nil)
    }

    /// A cluster that shrinks and grows again starts nodes on the disks of removed members.
    private func dropRemovedMember() async throws(NodeError) {
        guard let identity = dataDirectory.identity, dataDirectory.holdsNode else { return }
        let groups = identity.groups.contains(.firstWorkflows) ? [] : identity.groups
        let round = await PeerRound.ask(
            configuration.peers, MeetRequest(clusterID: identity.clusterID, nodeID: identity.nodeID, groupIDs: groups),
            Discovery(environment: environment, limits: configuration.limits), on: environment.network)
        guard round.answers.contains(where: \.isCallerReleased) else { return }
        log(.warning, "deleting the data of a removed member, to join again", ["node": "\(identity.nodeID)"])
        try onStorage { () throws(StorageError) in try dataDirectory.retire() }
    }

    // MARK: - Storage

    struct OpenedStorage {
        var log: DurableLog
        var recovered: [GroupID: RecoveredGroup]
    }

    func openStorage() throws(NodeError) -> OpenedStorage {
        let archived = dataDirectory.identity?.groups.first { $0 != .membership } ?? .firstWorkflows
        do {
            let (log, recovered) = try DurableLog.open(
                directory: dataDirectory.logPath, disk: environment.disk, work: environment.work,
                limits: configuration.limits.log, retaining: configuration.archive == nil ? nil : archived)
            openedLog = log
            return OpenedStorage(log: log, recovered: recovered)
        } catch {
            throw .storage(error)
        }
    }

    func save(_ identity: NodeIdentity) throws(NodeError) {
        try onStorage { () throws(StorageError) in try dataDirectory.saveIdentity(identity) }
    }
}

extension DataDirectory {
    /// A bootstrap that did not come to its end has left an identity without groups.
    fileprivate var holdsNode: Bool { identity?.groups.isEmpty == false }
}
