import RaftoralAccess
import RaftoralBase
import RaftoralRuntime
import RaftoralTelemetry

/// Runs `body` with a node in this process. The node has a thread of its own, and shuts down when `body` returns or throws.
///
/// ```swift
/// try await withNode(configuration, workflows: BuyOrder(shop: Shop()), Shipment()) { node in
///     print(try await node.start(BuyOrder.self, order).result())
/// }
/// ```
///
/// - Parameters:
///   - workflows: those that this node can execute. It gets runs of no others.
///   - app: names the application, if its workflows declare limits, rates or schedules.
///   - codec: for the workflows, and for the calls of the node.
///   - store: keeps their values over 128 KiB.
///   - middleware: wraps the attempts of all steps.
///   - adminAddress: where to serve metrics, health and state over HTTP/1.1; nil: nowhere.
///   - log: takes the lines of the node and of `WorkflowContext.log`.
@_disfavoredOverload
public func withNode<Output>(
    _ configuration: NodeConfiguration, workflows: any Workflow..., app: String? = nil,
    codec: (any PayloadCodec)? = nil,
    store: (any PayloadStore)? = nil, middleware: [any StepMiddleware] = [],
    adminAddress: HostPort? = nil, security: SecurityFiles = SecurityFiles(),
    log: RaftoralLogger = .standard(), body: (_ node: RunningNode) async throws -> Output
) async throws -> Output {
    try await runNode(
        configuration, workflows: workflows, app: app, codec: codec, store: store, middleware: middleware,
        adminAddress: adminAddress, security: security, log: log,
        body: body)
}

/// `withNode` for an array, because one overload cannot pass its variadic arguments to another.
func runNode<Output>(
    _ configuration: NodeConfiguration, workflows: [any Workflow], app: String?, codec: (any PayloadCodec)?,
    store: (any PayloadStore)?, middleware: [any StepMiddleware], adminAddress: HostPort?,
    security: SecurityFiles, log: RaftoralLogger, body: (_ node: RunningNode) async throws -> Output
) async throws -> Output {
    try await withLoopThread(name: "raftoral", limits: configuration.limits.reactor) { loop in
        let node = try await RunningNode.start(
            configuration, on: loop, adminAddress: adminAddress, security: security, log: log
        ) { registry in
            registry.app = app
            registry.codec = codec
            registry.store = store
            registry.middleware = middleware
            for workflow in workflows { registry.register(workflow) }
        }
        let outcome: Result<Output, any Error>
        do { outcome = .success(try await body(node)) } catch { outcome = .failure(error) }
        await node.shutdown(grace: .milliseconds(configuration.limits.node.shutdownGraceMilliseconds))
        return try outcome.get()
    }
}
