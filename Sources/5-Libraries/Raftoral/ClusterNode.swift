import RaftoralAccess
import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralRuntime
import RaftoralTelemetry
import RaftoralTransport

/// A node as a service: it has a thread of its own, and runs from `serve` to `stop`.
///
/// ```swift
/// let node = ClusterNode(configuration) {
///     BuyOrder(shop: Shop())
///     Shipment()
/// }
/// try await ServiceGroup(services: [node, web], gracefulShutdownSignals: [.sigterm], logger: logger).run()
/// ```
///
/// It is a `WorkflowClient` from the beginning: calls wait until the node serves. `import RaftoralLifecycle` makes it a `Service` of
/// swift-service-lifecycle; other programs call `serve` in a task of theirs.
public final class ClusterNode: WorkflowClient {
    public let codec: (any PayloadCodec)?
    public let store: (any PayloadStore)?
    private let configuration: NodeConfiguration
    private let security: SecurityFiles
    private let adminAddress: HostPort?
    private let logger: RaftoralLogger
    private let register: @Sendable (inout WorkflowRegistry) -> Void
    private let node: Promise<Result<RunningNode, WorkflowCallError>>
    /// A task, because many may wait for it.
    private let start: Task<Result<RunningNode, WorkflowCallError>, Never>
    private let end = Promise<NodeError?>()

    /// - Parameters:
    ///   - adminAddress: where to serve metrics, health and state over HTTP/1.1; nil: nowhere.
    ///   - log: takes the lines of the node and of `WorkflowContext.log`.
    ///   - app: names the application, if its workflows declare limits, rates or schedules.
    ///   - codec: for the workflows, and for the calls of the node.
    ///   - store: keeps their values over 128 KiB.
    ///   - middleware: wraps the attempts of all steps.
    ///   - workflows: those that this node can execute. It gets runs of no others.
    @_disfavoredOverload
    public init(
        _ configuration: NodeConfiguration, adminAddress: HostPort? = nil, security: SecurityFiles = SecurityFiles(),
        log: RaftoralLogger = .standard(), app: String? = nil, codec: (any PayloadCodec)? = nil,
        store: (any PayloadStore)? = nil,
        middleware: [any StepMiddleware] = [],
        @WorkflowList workflows: () -> [any Workflow]
    ) {
        self.configuration = configuration
        self.codec = codec
        self.store = store
        self.adminAddress = adminAddress
        self.security = security
        logger = log
        let node = Promise<Result<RunningNode, WorkflowCallError>>()
        self.node = node
        start = Task { await node.wait() }
        let workflows = workflows()
        register = { registry in
            registry.app = app
            registry.codec = codec
            registry.store = store
            registry.middleware = middleware
            for workflow in workflows { registry.register(workflow) }
        }
    }

    /// Starts the node and runs it until `stop` is called or the task is cancelled; then it leaves in order. Throws when it cannot
    /// start, or stops by itself. To be called once.
    public func serve() async throws {
        let thread = try LoopThread(limits: configuration.limits.reactor)
        let started: RunningNode
        do {
            started = try await RunningNode.start(
                configuration, on: thread.loop, adminAddress: adminAddress, security: security, log: logger,
                onStop: { [end] in end.fulfill($0) }, workflows: register)
        } catch {
            node.fulfill(.failure(.call(GRPCStatus(code: .unavailable, message: "the node did not start: \(error)"))))
            await thread.end()
            throw error
        }
        node.fulfill(.success(started))
        let reason = await withTaskCancellationHandler {
            await end.wait()
        } onCancel: {
            stop()
        }
        await started.shutdown(grace: .milliseconds(configuration.limits.node.shutdownGraceMilliseconds))
        await thread.end()
        if let reason { throw reason }
    }

    /// Lets `serve` end. Calls under way finish first.
    public func stop() { end.fulfill(nil) }

    /// The node, once it serves: for all that is no workflow.
    public var running: RunningNode {
        get async throws(WorkflowCallError) { try await start.value.get() }
    }
}

extension ClusterNode {
    public func startWorkflow(
        _ request: StartWorkflowRequest
    ) async throws(WorkflowCallError) -> StartWorkflowResponse { try await running.startWorkflow(request) }

    public func workflowResult(
        _ request: GetWorkflowResultRequest, timeout: Duration?
    ) async throws(WorkflowCallError) -> GetWorkflowResultResponse {
        try await running.workflowResult(request, timeout: timeout)
    }

    public func describeWorkflow(
        _ request: DescribeWorkflowRequest
    ) async throws(WorkflowCallError) -> DescribeWorkflowResponse { try await running.describeWorkflow(request) }

    public func listWorkflows(
        _ request: ListWorkflowsRequest
    ) async throws(WorkflowCallError) -> ListWorkflowsResponse { try await running.listWorkflows(request) }

    public func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(WorkflowCallError) -> TerminateWorkflowResponse { try await running.terminateWorkflow(request) }

    public func deleteWorkflow(
        _ request: DeleteWorkflowRequest
    ) async throws(WorkflowCallError) -> DeleteWorkflowResponse {
        try await running.deleteWorkflow(request)
    }

    public func signalWorkflow(
        _ request: SignalWorkflowRequest
    ) async throws(WorkflowCallError) -> SignalWorkflowResponse { try await running.signalWorkflow(request) }

    public func cancelWorkflow(
        _ request: CancelWorkflowRequest
    ) async throws(WorkflowCallError) -> CancelWorkflowResponse { try await running.cancelWorkflow(request) }

    public func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(WorkflowCallError) -> GetWorkflowProgressResponse { try await running.workflowProgress(request) }

    public func queryWorkflow(_ request: QueryWorkflowRequest) async throws(WorkflowCallError) -> QueryWorkflowResponse
    {
        try await running.queryWorkflow(request)
    }

    public func updateWorkflow(
        _ request: UpdateWorkflowRequest
    ) async throws(WorkflowCallError) -> UpdateWorkflowResponse { try await running.updateWorkflow(request) }
}
