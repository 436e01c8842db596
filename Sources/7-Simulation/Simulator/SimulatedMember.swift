import RaftoralArchive
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode
import RaftoralRouter
import RaftoralStorageTesting
import RaftoralTelemetry
import RaftoralWeb

/// One machine that may run a node: its disk, which outlives crashes, and the node's present life.
package final class SimulatedMember {
    static let dataDirectory = "/data"

    let slot: Int
    package let host: String
    let disk: FaultDisk
    let syncDelay: SyncDelay
    let log: EventLog
    private let simulation: Simulation
    private var random: SeededRandom

    package private(set) var state = State.empty
    package private(set) var loop: SimulatedLoop?
    package private(set) var node: Node?
    package private(set) var nodeID: NodeID?
    package private(set) weak var cluster: Cluster?
    private var machineDisk: MachineDisk?
    private var store: SimulatedBucket.Client?
    private var coldStores: [SimulatedBucket.Client] = []
    private var life = 0
    private let driftPartsPerMillion: Int64
    private var wallOffsetMilliseconds: Int64

    package enum State: Equatable {
        /// Has never been started.
        case empty
        case starting
        case running
        case down
        /// Left the cluster for good.
        case removed
    }

    init(slot: Int, simulation: Simulation) {
        self.slot = slot
        self.simulation = simulation
        let prefix = simulation.standbys == nil ? simulation.options.hostPrefix : "s"
        host = "\(prefix)\(slot + 1)"
        log = EventLog(world: simulation.world)
        random = simulation.world.random("\(["n": "member", "s": "standby"][prefix] ?? prefix) \(slot)")
        disk = FaultDisk(seed: random.next())
        syncDelay = SyncDelay(simulation.world)
        let drift = Int64(simulation.profile.driftPartsPerMillionMax)
        driftPartsPerMillion = drift == 0 ? 0 : Int64.random(in: -drift...drift, using: &random)
        wallOffsetMilliseconds = simulation.world.skippedMilliseconds + Int64.random(in: -500...500, using: &random)
    }

    /// The group that its flags name.
    var joinedGroup: GroupID?
    package var isNonVoter = false
    private var port: UInt16 = 7000
    /// The machine is gone for good.
    private(set) var isLost = false
    /// Nothing starts the machine while this is set.
    var isSwitchedOff = false

    package var address: HostPort { HostPort(host: host, port: port) }
    package var isUp: Bool { state == .running || state == .starting }
    /// Nil on a spare node.
    package var workflowGroup: GroupObservation? { node?.observedGroups.first { $0.id != .membership } }
    var appliedEntryCount: Int { node?.observedGroups.reduce(0) { $0 + Int($1.appliedIndex.rawValue) } ?? 0 }

    // MARK: - Life

    package func start() {
        guard !isLost, !isSwitchedOff, state == .empty || state == .down else { return }
        life += 1
        log.record("starts life \(life)")
        let world = simulation.world
        let loop = SimulatedLoop(
            world: world, host: host, driftPartsPerMillion: driftPartsPerMillion,
            wallOffsetMilliseconds: wallOffsetMilliseconds)
        loop.workLatency = simulation.profile.workLatency
        loop.promptTurnsPerMille = simulation.profile.promptTurnsPerMille
        let machineDisk = MachineDisk(disk, liesAboutSync: simulation.options.bugs.contains(.lyingDisk))
        (loop.syncDelay, machineDisk.syncDelay) = (syncDelay, syncDelay)
        self.loop = loop
        self.machineDisk = machineDisk
        coldStores = [SimulatedBucket.Client(simulation.coldBucket, on: loop)]
        store = simulation.archive.map { SimulatedBucket.Client($0.bucket, on: loop) }
        state = .starting
        if let nodeID { simulation.checker.lifeBegins(nodeID) }
        let interface = simulation.network.interface(of: loop)
        simulation.network.hostUp(host)
        var environment = loop.environment(network: interface, disk: machineDisk, randomSeed: random.next())
        environment.httpClient = SimulatedHTTPClient(simulation, loop)
        let configuration = simulation.configuration(of: self)
        let bound = LoopBound((member: self, environment: environment, life: life), to: loop)
        loop.start {
            let (member, environment, life) = bound.value
            await member.run(configuration, environment, life)
        }
    }

    /// Starts the node whose data directory a restore or a recovery has made.
    func start(as id: NodeID) {
        nodeID = id
        start()
    }

    private func run(_ configuration: NodeConfiguration, _ environment: Environment, _ life: Int) async {
        let logger = log.logger
        if let standbys = simulation.standbys {
            guard let store, await standbys.follow(on: self, configuration, environment, store) else { return }
        }
        let wire: (Cluster) -> Void = { [self, store] in
            cluster = $0
            SignInCalls.start(in: $0)
            $0.router.identify = { caller in
                caller.authorization.map { Principals.encode(type: "token", name: $0.text) } ?? []
            }
            WebServer.start(in: $0)
            if let store { simulation.archive?.startArchiver(in: $0, store: store, on: host) }
        }
        do throws(NodeError) {
            let started = try await Node.start(
                configuration, environment: environment, registry: simulation.registry(of: self), logger: logger,
                report: { _ in }, coldStores: ColdPlaces(coldStores), wire: wire)
            guard life == self.life, state == .starting else { return started.abandon() }
            state = .running
            node = started
            simulation.joined(self, as: started.id, before: nodeID)
            nodeID = started.id
            watch(started)
            log.record("serves as node \(started.id), incarnation \(started.incarnation)")
            started.onStop = { [unowned self] error in
                if life == self.life { stopped(because: error) }
            }
        } catch {
            if life == self.life, state == .starting { failedToStart(error) }
        }
    }

    /// A node that changes its group gets new replicas and a new incarnation.
    private func watch(_ node: Node) {
        simulation.probe(node)
        let (checker, incarnation) = (simulation.checker, node.incarnation)
        let replicas = checker.watch(node)
        loop?.onTurn = { [unowned self] in
            guard node.incarnation != incarnation else { return checker.observe(node, replicas) }
            simulation.disturb()
            checker.lifeBegins(node.id)
            watch(node)
        }
    }

    private func failedToStart(_ error: NodeError) {
        log.record("does not start: \(error.summary)")
        end(silently: false, losesUnsynced: false)
        simulation.judgeStart(of: self, error)
        simulation.startLater(self)
    }

    private func stopped(because error: NodeError) {
        log.record("stops: \(error.summary)")
        if case .removed = error {
            end(silently: false, losesUnsynced: false)
            state = .removed
            return
        }
        simulation.judgeStop(of: self, error)
        simulation.world.schedule(after: 1) { [self] in
            end(silently: false, losesUnsynced: false)
            simulation.startLater(self)
        }
    }

    /// The machine or its process ends without warning.
    /// - Parameters:
    ///   - silently: the other machines are not told that their connections have ended.
    ///   - losesUnsynced: what was not synchronized is lost in part, as when the power fails.
    package func end(silently: Bool, losesUnsynced: Bool) {
        guard isUp, let loop, let machineDisk else { return }
        log.record(losesUnsynced ? "loses power" : "ends")
        simulation.world.trace(UInt64(slot), "ends")
        if state == .starting || cluster?.isRegrouping == true { loop.keepsAbandonedTimers = true }
        state = .down
        let ended = node
        node = nil
        self.loop = nil
        self.machineDisk = nil
        simulation.network.hostDown(loop, silently: silently)
        wallOffsetMilliseconds = loop.wallOffsetMilliseconds
        loop.onTurn = {}
        loop.crash { bodies in
            for body in bodies { endWork(body, losesUnsynced: losesUnsynced, machineDisk) }
            if losesUnsynced { disk.crash() } else { disk.killProcess() }
            machineDisk.isGone = true
            disk.removeFaults()
        } lastRites: {
            ended?.onStop = { _ in }
            ended?.abandon()
            simulation.standbys?.stop(on: self)
            store.take()?.abandon()
            coldStores.popLast()?.abandon()
        }
    }

    /// A write under way may have reached the disk, in part or wholly, or not at all.
    private func endWork(_ body: () -> Void, losesUnsynced: Bool, _ machineDisk: MachineDisk) {
        switch random.draw(0...2) {
        case 0: body()
        case 1:
            disk.inject(.from(disk.operationCount + random.draw(1...3)))
            body()
            disk.removeFaults()
        default:
            machineDisk.isGone = true
            body()
            machineDisk.isGone = false
        }
    }

    func pause() {
        guard isUp, let loop, loop.phase == .running else { return }
        log.record("is paused")
        loop.pause()
    }

    func resume() {
        guard let loop, loop.phase == .paused else { return }
        log.record("goes on")
        loop.resume()
    }

    func jumpClock(by milliseconds: Int64) {
        log.record("clock jumps by \(milliseconds) ms")
        wallOffsetMilliseconds += milliseconds
        loop?.wallOffsetMilliseconds += milliseconds
    }

    func setWorkLatency(_ latency: ClosedRange<UInt64>) { loop?.workLatency = latency }

    package func shutDown() {
        guard state == .running, let node, let loop else { return }
        log.record("shuts down")
        let bound = LoopBound((member: self, node: node, life: life), to: loop)
        loop.start {
            let (member, node, life) = bound.value
            await node.shutdown()
            member.didShutDown(life)
        }
    }

    private func didShutDown(_ life: Int) {
        guard life == self.life, isUp else { return }
        simulation.world.schedule(after: 1) { [self] in
            guard life == self.life else { return }
            end(silently: false, losesUnsynced: false)
            simulation.startLater(self)
        }
    }

    /// From its next life on the node has another address.
    func move() {
        port += 1
        log.record("is at \(address) from now on")
    }

    func lose() {
        isLost = true
        log.record("is lost for good")
        end(silently: true, losesUnsynced: true)
    }

    func forgetCluster() { state = .removed }

    /// Its next life is that of another member.
    func forgetID() { nodeID = nil }
}

extension NodeError {
    var summary: String { String(description.prefix { $0 != "\n" }) }
}

/// The last things that happened to one node.
final class EventLog: @unchecked Sendable {
    // Sendable, because a simulation has one thread.
    private let world: SimulatedWorld
    private var lines: [String] = []
    private var next = 0
    static let lineCountMax = 40

    init(world: SimulatedWorld) { self.world = world }

    func record(_ text: String) {
        let line = "\(world.now / 1_000_000) ms  \(text)"
        if lines.count < Self.lineCountMax {
            lines.append(line)
        } else {
            lines[next % Self.lineCountMax] = line
        }
        next += 1
    }

    var tail: [String] {
        guard lines.count == Self.lineCountMax else { return lines }
        let start = next % Self.lineCountMax
        return Array(lines[start...] + lines[..<start])
    }

    var logger: RaftoralLogger {
        RaftoralLogger { [self] line in
            let details = line.metadata.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
            record("\(line.message) \(details.joined(separator: " "))")
        }
    }
}
