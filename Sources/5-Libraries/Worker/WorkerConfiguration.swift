import RaftoralBase
import RaftoralClient
import RaftoralCredentials
import RaftoralLibC
import RaftoralRemoteRuntime
import RaftoralRuntime

/// Where a `WorkflowWorker` works, and how long it waits.
public struct WorkerConfiguration: Sendable {
    /// The shortest lease of a Swift worker.
    private static let leaseSecondsMin = 1
    /// The longest lease of a Swift worker.
    private static let leaseSecondsMax = 60

    /// Names or addresses of some nodes, at least one. A name may stand for several nodes.
    public var peers: [HostPort]
    /// It has to exist. The worker gets runs of no other namespace, and its calls go there unless they name another.
    public var namespace: String
    /// How `raftoral worker list` names the worker. Empty: `PID@HOST`.
    public var identity = ""
    /// For how long the worker keeps its runs without contact, from 1 to 60 s. The runs of a killed worker wait that long.
    public var lease = Duration.seconds(4)
    /// For how long the worker tries to reach the cluster at its start. Nil: for ever, as it does once it has started.
    public var startTimeout: Duration? = .seconds(60)
    /// The longest time that a stop takes. Steps that still run a second before its end are cancelled, and repeated elsewhere.
    public var shutdownGrace = Duration.seconds(25)
    /// The worker holds `workflow.executingRunCountMax` runs and `workflow.cacheByteCountMax` bytes of each shard. The cluster's
    /// limits of values and histories apply.
    public var limits = Limits()
    private var environment: EnvironmentSettings?

    public init(peers: [HostPort], namespace: String = defaultNamespace) {
        self.peers = peers
        self.namespace = namespace
    }

    package init(_ environment: EnvironmentSettings) {
        self.init(peers: environment.peers, namespace: environment.namespace)
        self.environment = environment
    }

    /// For the cluster and the namespace that the environment names: `RAFTORAL_ADDRESS`, `RAFTORAL_NAMESPACE`, and the variables
    /// of TLS and tokens, which count unless the worker gets `security`. Throws for a wrong address.
    public static func fromEnvironment() throws -> WorkerConfiguration {
        WorkerConfiguration(try EnvironmentSettings())
    }

    func securityOfEnvironment() throws(WorkerError) -> ClientSecurityFiles? {
        guard let environment else { return nil }
        guard environment.security.token == nil || peers.allSatisfy(environment.peers.contains) else {
            throw .invalid(
                "the token of the environment is only for RAFTORAL_ADDRESS: keep `peers`, or give `security`")
        }
        return environment.security
    }

    /// Throws unless a worker can start with this configuration and these workflows.
    func options(for registry: WorkflowRegistry) throws(WorkerError) -> WorkerOptions {
        if let conflict = registry.conflict { throw .invalid(conflict) }
        if registry.types.isEmpty { throw .invalid("it has no workflow. To only call a cluster, use a RaftoralClient") }
        if peers.isEmpty { throw .invalid("`peers` is empty: give it the address of at least one node") }
        guard lease >= .seconds(Self.leaseSecondsMin), lease <= .seconds(Self.leaseSecondsMax) else {
            throw .invalid(
                "its lease is \(lease): choose one from \(Self.leaseSecondsMin) to \(Self.leaseSecondsMax) seconds")
        }
        do { try limits.validate() } catch { throw .invalid(error.description) }
        var options = WorkerOptions()
        options.leaseMilliseconds = UInt32(lease.nanoseconds / .milliseconds(1))
        options.startTimeout = startTimeout?.nanoseconds
        options.shutdownGrace = shutdownGrace.nanoseconds
        options.host = Self.hostName
        options.processID = "\(getpid())"
        options.identity = identity.isEmpty ? "\(options.processID)@\(options.host)" : identity
        return options
    }

    private static var hostName: String {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0 else { return "unknown" }
        return String(decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
