import RaftoralBase
@testable import RaftoralStorage
import RaftoralStorageTesting
import RaftoralMessages
import RaftoralTransport
import RaftoralModel
import RaftoralRuntime
import RaftoralWeb
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// A machine with one node, over virtual time.
final class TestMachine {
    private(set) var outcome: Result<Node, NodeError>?
    private(set) var stopReason: NodeError?
    let loop: SimulatedLoop
    let disk: FaultDisk
    private let world: SimulatedWorld
    private let network: SimulatedNetwork
    private let machineDisk: MachineDisk
    private let work: HeldWork

    /// - Parameter network: nil for one without other machines.
    init(disk: FaultDisk, network: SimulatedNetwork? = nil, host: String = "n1") {
        self.disk = disk
        let network = network ?? SimulatedNetwork(world: SimulatedWorld(seed: 7))
        self.network = network
        world = network.world
        loop = SimulatedLoop(world: world, host: host)
        machineDisk = MachineDisk(disk, liesAboutSync: false)
        work = HeldWork(loop, disk: machineDisk)
    }

    /// What is random in the node differs with it.
    var seed: UInt64 = 0

    /// Of the node, when it starts.
    var limits = TestMachine.limits
    var repairsFromPeers = false
    var isSpare = false
    var group: GroupID?
    var zone: String?
    var archive: ArchiveConfiguration?
    var abandonedArchiveIndex: UInt64?
    var protocolLevel = Version.protocolLevel

    /// The workflows that the node knows.
    var registry = WorkflowRegistry()

    /// The disk below the state stores stalls: what is written there does not end.
    var stallsStateStores: Bool {
        get { work.holds }
        set { work.holds = newValue }
    }

    /// Writes to the log do not end meanwhile.
    var stallsLog: Bool {
        get { work.holds }
        set { (work.folder, work.holds) = ("/log/", newValue) }
    }

    var node: Node? { try? outcome?.get() }
    var address: HostPort { HostPort(host: loop.host, port: 7000) }

    var outcomeText: String {
        switch outcome {
        case .success: "it starts"
        case .failure(let error): "\(error)"
        case nil: "it neither starts nor fails"
        }
    }

    static var limits: Limits {
        var limits = Limits()
        limits.log.segmentByteCount = 4 << 10
        limits.log.recordByteCountMax = 1 << 10
        limits.log.batchByteCountMax = 2 << 10
        limits.log.fillByteCount = 1 << 10
        limits.log.reserveByteCount = 1 << 10
        limits.log.segmentCountMax = 3
        limits.workflow.payloadByteCountMax = 512
        limits.workflow.variableValueByteCountMax = 512
        limits.workflow.historyByteCountPerRunMax = 64 << 10
        limits.workflow.endedByteCountMax = 4 << 20
        limits.workflow.endedCountMax = 2
        limits.workflow.cachedRunCountMax = 2
        limits.workflow.cachedHistoryByteCountMax = 1_000
        limits.workflow.stateByteCountMax = 8 << 20
        limits.log.snapshotByteCountMax = 16 << 20
        limits.node.storeEntryCount = 15
        limits.node.unstoredEntryCountMax = 50
        limits.node.keptEntryCount = 4
        limits.node.backupPieceByteCount = 4 << 10
        limits.node.backupBytesPerSecondMax = 64 << 10
        limits.node.imagePieceByteCount = 16 << 10
        return limits
    }

    var now: Nanoseconds { world.now }

    private var environment: Environment {
        var environment = loop.environment(
            network: network.interface(of: loop), disk: machineDisk,
            randomSeed: loop.host.utf8.reduce(seed) { $0 &* 31 &+ UInt64($1) })
        environment.work = work
        return environment
    }

    /// Runs a workflow to its end.
    func completePingPong(_ id: String) throws {
        let start = StartWorkflowRequest(
            workflowID: id, type: "ping_pong", input: Payload(data: Array(#"{"message":"ping"}"#.utf8)))
        let answer = ask { node throws(GRPCStatus) in
            _ = try await node.startWorkflow(start)
            return try await node.workflowResult(GetWorkflowResultRequest(workflowID: id))
        }
        XCTAssertEqual(try XCTUnwrap(answer).get().status, .completed)
    }

    /// Runs workflows to their ends, of which some leave memory.
    func completeAndEvict(_ ids: [String]) throws {
        for id in ids { try completePingPong(id) }
        storeAllRuns()
        pass { node?.workflows.engine.cache.count ?? .max < ids.count }
        XCTAssertLessThan(node?.workflows.engine.cache.count ?? .max, ids.count)
    }

    /// A run leaves memory only when the store has it, and the store is written after a number of entries.
    func storeAllRuns() {
        for _ in 0..<2 * Self.limits.node.storeEntryCount { XCTAssertTrue(put("filler", "")) }
    }

    /// Makes a new cluster out of what the stopped machine has, or else its group in the cluster of `peer`.
    func recover(seed: UInt64 = 2, joining peer: HostPort? = nil) -> Result<NodeIdentity, NodeError>? {
        let recovery: ClusterRecovery
        do throws(NodeError) {
            recovery = try ClusterRecovery(
                dataDirectory: "/data", machines: Node.machines(limits: Self.limits), disk: machineDisk,
                limits: Self.limits)
        } catch {
            return .failure(error)
        }
        defer { recovery.close() }
        if peer != nil { network.hostUp(loop.host) }
        let bound = LoopBound(recovery, to: loop)
        return offline { environment, address throws(NodeError) in
            let refounding = peer.map { Refounding(peers: [$0], environment: environment) }
            defer { refounding?.close() }
            return try await bound.value.carryOut(
                address: address, through: refounding, disk: environment.disk, work: environment.work, randomSeed: seed
            ).identity
        }
    }

    /// Makes a new cluster out of a backup.
    func restore(_ file: String, seed: UInt64 = 2) -> Result<ClusterRestore.Outcome, NodeError>? {
        let limits = Self.limits
        return offline { environment, address throws(NodeError) in
            try await ClusterRestore.restore(
                file, into: "/data", address: address, machines: Node.machines(limits: limits), disk: environment.disk,
                work: environment.work, randomSeed: seed,
                limits: limits)
        }
    }

    private func offline<Output>(
        _ body: @escaping @Sendable (Environment, HostPort) async throws(NodeError) -> Output
    ) -> Result<Output, NodeError>? {
        let ended = Answer<Output, NodeError>()
        let bound = LoopBound((environment: environment, address: address, ended: ended), to: loop)
        loop.start {
            let (environment, address, ended) = bound.value
            do throws(NodeError) {
                ended.result = .success(try await body(environment, address))
            } catch {
                ended.result = .failure(error)
            }
        }
        pass { ended.result != nil }
        return ended.result
    }

    /// Resumes, or joins `peers`, or bootstraps when there are none; nil when nothing comes of it.
    func start(peers: [HostPort] = [], untilItLeads: Bool = true) -> Result<Node, NodeError>? {
        let environment = environment
        network.hostUp(loop.host)
        var configuration = NodeConfiguration(
            address: address, dataDirectory: "/data", bootstrap: peers.isEmpty, peers: peers,
            discoveryTimeoutSeconds: 10, hostName: loop.host, limits: limits)
        configuration.repairsFromPeers = repairsFromPeers
        (configuration.isSpare, configuration.group, configuration.zone) = (isSpare, group, zone)
        (configuration.archive, configuration.abandonedArchiveIndex) = (archive, abandonedArchiveIndex)
        configuration.protocolLevel = protocolLevel
        let bound = LoopBound((test: self, environment: environment, registry: registry), to: loop)
        loop.start {
            let (test, environment, registry) = bound.value
            do throws(NodeError) {
                let node = try await Node.start(
                    configuration, environment: environment, registry: registry,
                    logger: .silent, report: { _ in }, wire: { SignInCalls.start(in: $0) })
                node.onStop = { [unowned test] in test.stopReason = $0 }
                test.outcome = .success(node)
            } catch {
                test.outcome = .failure(error)
            }
        }
        pass { outcome != nil }
        if let node, untilItLeads {
            pass { node.observedGroups.allSatisfy { $0.role == .leader && $0.appliedIndex == $0.lastIndex } }
        }
        return outcome
    }

    /// Lets time pass until the condition holds, for a minute at most.
    func pass(_ condition: () -> Bool) {
        let end = world.now + .seconds(60)
        while !condition(), stopReason == nil, world.now < end {
            for _ in 0..<20 where !condition() { _ = world.step(until: end) }
        }
    }

    /// True when the node acknowledges it.
    func put(_ key: String, _ value: String) -> Bool {
        guard case .success? = tryPut(key, value) else { return false }
        return true
    }

    /// What the node answers; nil when it does not.
    func tryPut(_ key: String, _ value: String) -> Result<Void, GRPCStatus>? {
        ask { node throws(GRPCStatus) in _ = try await node.put(PutRequest(key: key, value: Array(value.utf8))) }
    }

    /// A linearizable read.
    func tryGet(_ key: String) -> Result<Void, GRPCStatus>? {
        ask { node throws(GRPCStatus) in _ = try await node.get(GetRequest(key: key)) }
    }

    func ask<Output: Sendable>(
        _ call: @escaping @Sendable (Node) async throws(GRPCStatus) -> Output
    ) -> Result<Output, GRPCStatus>? {
        guard let node else { return nil }
        let answer = Answer<Output, GRPCStatus>()
        let bound = LoopBound((node: node, answer: answer), to: loop)
        loop.start {
            let (node, answer) = bound.value
            do throws(GRPCStatus) {
                answer.result = .success(try await call(node))
            } catch {
                answer.result = .failure(error)
            }
        }
        pass { answer.result != nil }
        return answer.result
    }

    private final class Answer<Output, Failure: Error> { var result: Result<Output, Failure>? }

    /// What the node has applied; nil when there is no such key.
    func value(of key: String) -> String? {
        node?.observedVariable(key, in: .firstWorkflows).map { String(decoding: $0.value, as: UTF8.self) }
    }

    func shutDown() {
        guard let node else { return }
        let answer = Answer<Void, GRPCStatus>()
        let bound = LoopBound((node: node, answer: answer), to: loop)
        loop.start {
            await bound.value.node.shutdown()
            bound.value.answer.result = .success(())
        }
        pass { answer.result != nil }
    }

    /// The process is gone.
    func end(losesPower: Bool = false) {
        if outcome == nil || node?.cluster.isRegrouping == true { loop.keepsAbandonedTimers = true }
        network.hostDown(loop, silently: false)
        let ended = node
        loop.crash { bodies in
            machineDisk.isGone = true
            for body in bodies { body() }
            if losesPower { disk.crash() } else { disk.killProcess() }
        } lastRites: {
            ended?.onStop = { _ in }
            ended?.abandon()
        }
        outcome = nil
    }
}

/// A loop's work. What has used a state store does not end while it is held.
private final class HeldWork: Work {
    private let loop: SimulatedLoop
    private let disk: MachineDisk
    private var held: [() -> Void] = []

    var folder = "/state/"
    var holds = false {
        didSet {
            guard !holds else { return }
            for completion in held { loop.perform({}, completion: completion) }
            held = []
        }
    }

    init(_ loop: SimulatedLoop, disk: MachineDisk) {
        self.loop = loop
        self.disk = disk
    }

    func perform<Output: Sendable>(
        _ body: @escaping @Sendable () -> Output, completion: @escaping (Output) -> Void
    ) {
        let disk = disk
        loop.perform { [disk, folder] in
            let output = body()
            return (output, disk.path.contains(folder))
        } completion: { [self] output, isInFolder in
            guard holds, isInFolder else { return completion(output) }
            held.append { completion(output) }
        }
    }
}

/// The workflow ids and statuses of the runs that a store has, sorted.
func storedRuns(in directory: String, on disk: FaultDisk) throws -> [String] {
    // An image may be about to take the place of the file.
    try StateStore(1, directory: directory, schema: Node.machines().schema, disk: disk, work: ManualWork()).close()
    let database = try StateDatabase("\(directory)/1.state", disk: disk, cacheByteCount: 1 << 20)
    defer { database.close() }
    var rows: [String] = []
    try database.each("SELECT workflow_id, status FROM run_states") { rows.append("\($0.text(0)) \($0.integer(1))") }
    return rows.sorted()
}
