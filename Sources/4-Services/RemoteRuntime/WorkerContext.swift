import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralRuntime
import RaftoralTelemetry

/// How a worker presents itself to a cluster, and how long it waits.
package struct WorkerOptions: Sendable {
    package var leaseMilliseconds: UInt32 = 4_000
    /// For how long a worker tries to reach the cluster at its start. Nil: for ever.
    package var startTimeout: Nanoseconds?
    package var shutdownGrace = Nanoseconds.seconds(5)
    package var identity = ""
    package var host = ""
    package var processID = ""
    /// The simulator lowers it, for a worker of the previous release.
    package var protocolLevel = Version.protocolLevel

    package init() {}
}

/// What the sessions of one worker share. Confined to the loop.
final class WorkerContext {
    /// Runs that a Swift worker can hold of one shard.
    static let heldRunCountMax = 65_536
    private static let secretWordCount = 4

    let namespace: String
    let registry: WorkflowRegistry
    let environment: Environment
    let limits: Limits
    let options: WorkerOptions
    let channel: ClusterChannel
    let log: RateLimitedLogger
    let secret: [UInt8]
    var random: SeededRandom
    /// The worker takes no further run, and hands on those that it has.
    var isStopping = false
    /// A shard has been halved, so a run that is new to one session may have executed in another, in the same epoch.
    var hasSeenHalving = false

    init(
        _ peers: [HostPort], _ namespace: String, _ registry: WorkflowRegistry, _ environment: Environment,
        _ logger: RaftoralLogger, _ limits: Limits, _ options: WorkerOptions
    ) {
        self.namespace = namespace
        self.registry = registry.logging(to: logger)
        self.environment = environment
        self.limits = limits
        self.options = options
        var channelLimits = limits
        // An answer may have a page of runs, and the largest value besides.
        channelLimits.wire = limits.peerWire
        channel = ClusterChannel(peers: peers, environment: environment, limits: channelLimits)
        log = RateLimitedLogger(logger, clock: environment.clock, limits: limits.telemetry)
        var random = SeededRandom(seed: environment.randomSeed)
        var writer = ByteWriter(capacity: 8 * Self.secretWordCount)
        for _ in 0..<Self.secretWordCount { writer.append(fixed: environment.secretWord?() ?? random.next()) }
        secret = writer.bytes
        self.random = random
    }

    var clock: any Clock { environment.clock }
    var runCountMax: Int { min(max(1, limits.workflow.executingRunCountMax), Self.heldRunCountMax) }
    var byteCountMax: Int { max(1, limits.workflow.cacheByteCountMax) }

    /// A node answers within a quarter of the lease. After a silent node, the rest of the lease is for reaching another.
    var callTimeout: Nanoseconds { .milliseconds(UInt64(options.leaseMilliseconds)) / 8 * 5 }

    func key(of shard: UInt64) -> SessionKey { SessionKey(secret: secret, shard: shard) }

    func opening(of shard: UInt64, holding held: [RunID]) -> OpenSessionRequest {
        OpenSessionRequest(
            namespace: namespace, key: key(of: shard), workflows: registry.codes,
            leaseMilliseconds: options.leaseMilliseconds, runCountMax: UInt32(runCountMax),
            byteCountMax: UInt64(byteCountMax), heldRunIDs: held, identity: options.identity, host: options.host,
            processID: options.processID, sdk: "raftoral-swift \(Version.text)", protocolLevel: options.protocolLevel)
    }
}
