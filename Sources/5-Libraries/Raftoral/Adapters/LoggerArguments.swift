#if Logging
import Logging
import RaftoralAccess
import RaftoralBase
import RaftoralCluster
import RaftoralNode
import RaftoralReactor
import RaftoralRuntime
import RaftoralTelemetry

// Each declaration with a `log:` argument has an overload here whose `logger:` is of swift-log. The others are disfavored, so
// a call that has neither label is not ambiguous.

/// Runs `body` with a node in this process, which writes to a logger of swift-log.
public func withNode<Output>(
    _ configuration: NodeConfiguration, workflows: any Workflow..., app: String? = nil,
    codec: (any PayloadCodec)? = nil,
    store: (any PayloadStore)? = nil, middleware: [any StepMiddleware] = [],
    adminAddress: HostPort? = nil, security: SecurityFiles = SecurityFiles(),
    logger: Logger = Logger(label: "raftoral"), body: (_ node: RunningNode) async throws -> Output
) async throws -> Output {
    try await runNode(
        configuration, workflows: workflows, app: app, codec: codec, store: store, middleware: middleware,
        adminAddress: adminAddress, security: security,
        log: RaftoralLogger(logger), body: body)
}

extension ClusterNode {
    /// A node that writes to a logger of swift-log.
    public convenience init(
        _ configuration: NodeConfiguration, adminAddress: HostPort? = nil, security: SecurityFiles = SecurityFiles(),
        logger: Logger = Logger(label: "raftoral"), app: String? = nil, codec: (any PayloadCodec)? = nil,
        store: (any PayloadStore)? = nil,
        middleware: [any StepMiddleware] = [],
        @WorkflowList workflows: () -> [any Workflow]
    ) {
        self.init(
            configuration, adminAddress: adminAddress, security: security, log: RaftoralLogger(logger), app: app,
            codec: codec,
            store: store, middleware: middleware,
            workflows: workflows)
    }
}

extension RunningNode {
    /// Starts a node that writes to a logger of swift-log.
    public static func start(
        _ configuration: NodeConfiguration, on loop: EventLoop, disk: any Disk = FileDisk(),
        adminAddress: HostPort? = nil, security files: SecurityFiles = SecurityFiles(),
        logger: Logger = Logger(label: "raftoral"),
        onStop: @escaping @Sendable (NodeError) -> Void = { _ in },
        report: @escaping @Sendable (StartEvent) -> Void = { _ in },
        onAdminListening: @escaping @Sendable (HostPort) -> Void = { _ in },
        workflows register: (inout WorkflowRegistry) throws -> Void
    ) async throws -> RunningNode {
        try await start(
            configuration, on: loop, disk: disk, adminAddress: adminAddress, security: files,
            log: RaftoralLogger(logger), onStop: onStop, report: report, onAdminListening: onAdminListening,
            workflows: register)
    }
}

extension Node {
    /// Starts a node that writes to a logger of swift-log. Call it on the loop.
    public static func start(
        _ configuration: NodeConfiguration, environment: Environment, registry: WorkflowRegistry, logger: Logger,
        report: @escaping (StartEvent) -> Void = { _ in }
    ) async throws(NodeError) -> Node {
        try await start(
            configuration, environment: environment, registry: registry, log: RaftoralLogger(logger), report: report)
    }
}

extension ClusterTransport {
    /// A transport that writes to a logger of swift-log.
    public convenience init(
        local: PeerAddress, clusterID: String = "", peers: [PeerAddress] = [], on loop: EventLoop,
        limits: Limits = Limits(), logger: Logger = Logger(label: "raftoral.transport")
    ) {
        self.init(
            local: local, clusterID: clusterID, peers: peers, on: loop, limits: limits, log: RaftoralLogger(logger))
    }
}
#endif
