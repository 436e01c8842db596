#if Logging
import Logging
import RaftoralClient
import RaftoralCredentials
import RaftoralRuntime
import RaftoralTelemetry

// Each declaration with a `log:` argument has an overload here whose `logger:` is of swift-log.

/// Runs `body` with a worker in this process, which writes to a logger of swift-log.
public func withWorker<Output>(
    _ configuration: WorkerConfiguration, workflows: any Workflow..., app: String? = nil,
    codec: (any PayloadCodec)? = nil,
    store: (any PayloadStore)? = nil, middleware: [any StepMiddleware] = [],
    security: ClientSecurityFiles? = nil, logger: Logger = Logger(label: "raftoral"),
    body: (_ worker: WorkflowWorker) async throws -> Output
) async throws -> Output {
    try await WorkflowWorker(
        configuration, security: security, logger: logger, app: app, codec: codec, store: store, middleware: middleware
    ) {
        for workflow in workflows { workflow }
    }.serve(during: body)
}

extension WorkflowWorker {
    /// A worker that writes to a logger of swift-log.
    public convenience init(
        _ configuration: WorkerConfiguration, security: ClientSecurityFiles? = nil,
        logger: Logger = Logger(label: "raftoral"), app: String? = nil, codec: (any PayloadCodec)? = nil,
        store: (any PayloadStore)? = nil,
        middleware: [any StepMiddleware] = [],
        @WorkflowList workflows: () -> [any Workflow]
    ) throws {
        try self.init(
            configuration, security: security, log: RaftoralLogger(logger), app: app, codec: codec, store: store,
            middleware: middleware, workflows: workflows)
    }

    /// A worker with a registry that writes to a logger of swift-log.
    public convenience init(
        _ configuration: WorkerConfiguration, registry: WorkflowRegistry, security: ClientSecurityFiles? = nil,
        logger: Logger = Logger(label: "raftoral")
    ) throws {
        try self.init(configuration, registry: registry, security: security, log: RaftoralLogger(logger))
    }
}
#endif
