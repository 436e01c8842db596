import RaftoralBase
import RaftoralCredentials
import RaftoralRuntime
import RaftoralTelemetry

/// Runs `body` with a worker in this process, once the cluster has accepted it. The worker stops when `body` returns or throws.
///
/// ```swift
/// try await withWorker(configuration, workflows: BuyOrder(shop: Shop()), Shipment()) { worker in
///     print(try await worker.start(BuyOrder.self, order).result())
/// }
/// ```
///
/// The parameters and the errors are those of `WorkflowWorker`.
@_disfavoredOverload
public func withWorker<Output>(
    _ configuration: WorkerConfiguration, workflows: any Workflow..., app: String? = nil,
    codec: (any PayloadCodec)? = nil,
    store: (any PayloadStore)? = nil, middleware: [any StepMiddleware] = [],
    security: ClientSecurityFiles? = nil, log: RaftoralLogger = .standard(),
    body: (_ worker: WorkflowWorker) async throws -> Output
) async throws -> Output {
    try await WorkflowWorker(
        configuration, security: security, log: log, app: app, codec: codec, store: store, middleware: middleware
    ) {
        for workflow in workflows { workflow }
    }.serve(during: body)
}

extension WorkflowWorker {
    package func serve<Output>(during body: (WorkflowWorker) async throws -> Output) async throws -> Output {
        let serving = Task.detached { try await self.serve() }
        let hasStarted = await withTaskCancellationHandler {
            await start.wait()
        } onCancel: {
            stop()
        }
        var outcome: Result<Output, any Error> = .failure(CancellationError())
        if hasStarted, !Task.isCancelled {
            do { outcome = .success(try await body(self)) } catch { outcome = .failure(error) }
        }
        stop()
        try await serving.value
        return try outcome.get()
    }
}
