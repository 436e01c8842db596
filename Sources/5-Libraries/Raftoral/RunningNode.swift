import RaftoralAccess
import RaftoralArchive
import RaftoralAudit
import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralModel
import RaftoralNode
import RaftoralReactor
import RaftoralRuntime
import RaftoralTelemetry
import RaftoralTransport
import RaftoralWeb
import RaftoralWorker
import Synchronization

/// A node that runs inside this program. Sendable: its calls hop to its loop, without going over the network.
///
/// ```swift
/// let node = try await RunningNode.start(configuration, on: loop) { workflows in
///     workflows.register("greet") { (context, name: String) in
///         try await context.step("compose") { "Hello, \(name)!" }
///     }
/// }
/// let greeting: String = try await node.run("greet", input: "Ada")
/// await node.shutdown()
/// ```
public final class RunningNode: WorkflowClient {
    public let id: NodeID
    public let clusterID: String
    /// Where the other nodes and clients reach it.
    public let address: HostPort
    /// Where it listens for clients only, if it does (`NodeConfiguration.clientAddress`).
    public let clientAddress: HostPort?
    /// That of its workflows.
    public let codec: (any PayloadCodec)?
    public let store: (any PayloadStore)?
    private let loop: EventLoop
    /// Where metrics, health and state are served, if they are.
    public let adminAddress: HostPort?
    private let bound: LoopOwned<Node>
    private let admin: LoopOwned<AdminServer?>
    private let security: LoopOwned<Security>
    private let watch: LoopWatch
    private let isShutDown = Atomic<Bool>(false)

    private init(
        _ node: Node, _ admin: AdminServer?, _ security: Security, _ files: SecurityFiles, _ loop: EventLoop,
        _ logger: RaftoralLogger, _ workflows: WorkflowRegistry
    ) {
        codec = workflows.codec
        store = workflows.store
        id = node.id
        clusterID = node.clusterID
        address = node.advertisedAddress
        clientAddress = node.clientAddress
        self.loop = loop
        bound = LoopOwned(node, by: loop)
        adminAddress = admin?.address
        self.admin = LoopOwned(admin, by: loop)
        self.security = LoopOwned(security, by: loop)
        let limits = node.configuration.limits
        let signs = SignsOfLife(
            node: node.id, clusterID: node.clusterID, members: node.memberList, security: files, limits: limits)
        // In time for the first sign to arrive before the others give the node up.
        let silence = Duration.milliseconds(Int64(clamping: limits.node.ownerFailureMilliseconds)) / 4
        watch = LoopWatch(node.loopOccupant, silence: silence, limits: limits, logger: logger) {
            await signs.send(while: $0)
        }
    }

    /// Starts a node on a loop that runs: resumes what the data directory holds, or bootstraps, or joins. Returns once
    /// it serves.
    ///
    /// - Parameters:
    ///   - disk: `MemoryDisk()` keeps nothing.
    ///   - adminAddress: where to serve metrics, health and state over HTTP/1.1; nil: nowhere.
    ///   - files: of TLS and access; none: cleartext, and everybody may do everything. Changes of the files count
    ///     within seconds.
    ///   - log: takes the lines of the node and of `WorkflowContext.log`.
    ///   - register: puts in the workflows that this node can execute. It gets runs of no others.
    ///   - onStop: called on the loop when the node stops by itself: removed from the cluster, or its disk failed.
    ///   - report: called on the loop with what happens while the node starts.
    ///   - onAdminListening: called on the loop with the address of the admin server, which answers while the node starts.
    @_disfavoredOverload
    public static func start(
        _ configuration: NodeConfiguration, on loop: EventLoop, disk: any Disk = FileDisk(),
        adminAddress: HostPort? = nil, security files: SecurityFiles = SecurityFiles(),
        log: RaftoralLogger = .standard(),
        onStop: @escaping @Sendable (NodeError) -> Void = { _ in },
        report: @escaping @Sendable (StartEvent) -> Void = { _ in },
        onAdminListening: @escaping @Sendable (HostPort) -> Void = { _ in },
        workflows register: (inout WorkflowRegistry) throws -> Void
    ) async throws -> RunningNode {
        try await start(
            configuration, on: loop, disk: disk, adminAddress: adminAddress, security: files, logger: log,
            onStop: onStop, report: report, onAdminListening: onAdminListening, adjusting: { _ in }, workflows: register
        )
    }

    /// - Parameter adjust: called on the loop, with what the node will run in.
    package static func start(
        _ configuration: NodeConfiguration, on loop: EventLoop, disk: any Disk, adminAddress: HostPort? = nil,
        security files: SecurityFiles = SecurityFiles(), logger: RaftoralLogger,
        onStop: @escaping @Sendable (NodeError) -> Void = { _ in },
        report: @escaping @Sendable (StartEvent) -> Void = { _ in },
        onAdminListening: @escaping @Sendable (HostPort) -> Void = { _ in },
        adjusting adjust: @escaping @Sendable (inout Environment) -> Void,
        workflows register: (inout WorkflowRegistry) throws -> Void
    ) async throws -> RunningNode {
        var registry = WorkflowRegistry()
        try register(&registry)
        registry.fatalRuns = FatalRuns(disk: disk, directory: configuration.dataDirectory)
        let workflows = registry
        try configuration.prepareOutsideCalls()
        if let warning = MemoryLimit.ofProcess.warning(about: configuration.limits) {
            logger(.warning, warning.text, warning.details)
        }
        let archive = try await ArchiveSetup.open(for: configuration, on: loop, disk: disk, logger: logger)
        let coldStores = try await loop.hop { () -> Result<LoopOwned<ColdPlaces>, any Error> in
            Result {
                LoopOwned(
                    try configuration.openColdStorage(on: loop, awaitsCredentials: configuration.hasData(on: disk)),
                    by: loop)
            }
        }.get()
        let auditLog = try configuration.openAuditLog()
        var isStarted = false
        defer { if !isStarted { auditLog?.close() } }
        let started = try await loop.hop { () -> Result<RunningNode, NodeError> in
            var generator = SystemRandomNumberGenerator()
            var configuration = configuration
            configuration.limits.wire = configuration.limits.wire.fittingDescriptors(configuration.limits.reactor)
            if let archive {
                configuration.obstacleToFounding = { [weak archive] in await archive?.value.obstacleToFounding() }
            }
            var plain = loop.environment(disk: disk, randomSeed: generator.next())
            let client = configuration.allowedURLs.isEmpty ? nil : CurlClient(on: loop, caFile: configuration.urlCAFile)
            plain.httpClient = client
            var isRunning = false
            defer { if !isRunning { client?.close() } }
            adjust(&plain)
            let security: Security
            do throws(SecurityFailure) {
                security = try Security(
                    files, environment: plain, files: FileDisk(), limits: configuration.limits,
                    metrics: configuration.metrics, log: logger)
                try security.supplyKeys(
                    on: loop, directory: configuration.dataDirectory, metrics: configuration.metrics)
            } catch {
                return .failure(.cannotSecure(error.explanation))
            }
            if !files.isEmpty { configuration.access = security.access }
            var openWarning: String?
            do throws(NodeError) {
                try configuration.limitNetworks(by: files, adminAddress: adminAddress) { openWarning = $0 }
            } catch {
                security.close()
                return .failure(error)
            }
            let admin: AdminServer?
            do throws(NetworkError) {
                admin = try adminAddress.map { address throws(NetworkError) in
                    try AdminServer(on: loop, address: address, for: configuration, logger: logger)
                }
            } catch {
                security.close()
                return .failure(.cannotBindAdmin(error))
            }
            if let admin { onAdminListening(admin.address) }
            do throws(NodeError) {
                var trail: AuditTrail?
                let node = try await Node.start(
                    configuration, environment: security.environment, registry: workflows, logger: logger,
                    report: report, coldStores: coldStores.value
                ) {
                    WebServer.start(in: $0)
                    archive?.value.start(in: $0)
                    trail = AuditTrail.start(in: $0, output: auditLog, logger: logger, continuing: trail)
                    security.start(in: $0)
                    $0.node.residentByteCount = { ProcessMetrics.byteCounts?.resident ?? 0 }
                }
                node.onStop = { [auditor = node.auditor] error in auditor?.close { onStop(error) } }
                admin?.node = node
                security.allowSavingKeys(true)
                if let openWarning { logger(.warning, openWarning) }
                security.warnIfOpen(configuration.address)
                if let address = configuration.clientAddress { security.warnIfOpen(address) }
                isRunning = true
                return .success(RunningNode(node, admin, security, files, loop, logger, workflows))
            } catch {
                admin?.close()
                security.close()
                return .failure(error)
            }
        }
        let running = try started.get()
        isStarted = true
        if disk is FileDisk, configuration.development == nil,
            let warning = Confinement.warning(aboutDataIn: configuration.dataDirectory)
        {
            logger(.warning, warning.text, warning.details)
        }
        return running
    }

    /// Leaves in order: no new calls, leadership handed over, calls under way finished, then everything closed. What is
    /// left after `grace` is cut. The node's data stays; starting with the same data directory resumes it.
    ///
    /// The loop has to be stopped after this, not before: when it has ended, so has the node, and this returns at once.
    /// Calls that come later fail with `UNAVAILABLE`.
    public func shutdown(grace: Duration = .seconds(5)) async {
        isShutDown.store(true, ordering: .relaxed)
        defer { watch.end() }
        let grace = grace.nanoseconds
        try? await loop.hop { [bound, admin, security] in
            security.value.allowSavingKeys(false)
            await bound.value.shutdown(grace: grace)
            if let auditor = bound.value.auditor { await completed { done in auditor.close { done(()) } } }
            admin.value?.close()
            security.value.close()
            (security.value.environment.httpClient as? CurlClient)?.close()
        }
    }

    /// Reads the files of TLS and access again now. A file that cannot be used is logged and changes nothing.
    public func reloadSecurityFiles() { loop.start { [security] in security.value.reload() } }

    // MARK: - Everything else

    /// Any call of `Node`, on its loop: the workflow and variable services, the status, the membership.
    public func call<Output: Sendable>(
        _ body: @escaping @Sendable (Node) async throws(GRPCStatus) -> Output
    ) async throws(WorkflowCallError) -> Output {
        guard !isShutDown.load(ordering: .relaxed) else {
            throw .call(GRPCStatus(code: .unavailable, message: "node \(id) is shut down"))
        }
        return try await loop.call(with: bound, body)
    }
}

extension RunningNode {
    public func startWorkflow(
        _ request: StartWorkflowRequest
    ) async throws(WorkflowCallError) -> StartWorkflowResponse {
        try await call { node throws(GRPCStatus) in try await node.startWorkflow(request) }
    }

    public func workflowResult(
        _ request: GetWorkflowResultRequest, timeout: Duration?
    ) async throws(WorkflowCallError) -> GetWorkflowResultResponse {
        let nanoseconds = timeout?.nanoseconds
        return try await call { node throws(GRPCStatus) in
            try await node.workflowResult(request, timeout: nanoseconds)
        }
    }

    public func describeWorkflow(
        _ request: DescribeWorkflowRequest
    ) async throws(WorkflowCallError) -> DescribeWorkflowResponse {
        try await DescribeWorkflowResponse.read(request) { page throws(WorkflowCallError) in
            try await call { node throws(GRPCStatus) in try await node.describeWorkflow(page) }
        }
    }

    public func signalWorkflow(
        _ request: SignalWorkflowRequest
    ) async throws(WorkflowCallError) -> SignalWorkflowResponse {
        try await call { node throws(GRPCStatus) in try await node.signalWorkflow(request) }
    }

    public func cancelWorkflow(
        _ request: CancelWorkflowRequest
    ) async throws(WorkflowCallError) -> CancelWorkflowResponse {
        try await call { node throws(GRPCStatus) in try await node.cancelWorkflow(request) }
    }

    public func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(WorkflowCallError) -> TerminateWorkflowResponse {
        try await call { node throws(GRPCStatus) in try await node.terminateWorkflow(request) }
    }

    public func deleteWorkflow(
        _ request: DeleteWorkflowRequest
    ) async throws(WorkflowCallError) -> DeleteWorkflowResponse {
        try await call { node throws(GRPCStatus) in try await node.deleteWorkflow(request) }
    }

    public func listWorkflows(
        _ request: ListWorkflowsRequest
    ) async throws(WorkflowCallError) -> ListWorkflowsResponse {
        try await call { node throws(GRPCStatus) in try await node.listWorkflows(request) }
    }

    public func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(WorkflowCallError) -> GetWorkflowProgressResponse {
        try await call { node throws(GRPCStatus) in try await node.workflowProgress(request) }
    }

    public func queryWorkflow(_ request: QueryWorkflowRequest) async throws(WorkflowCallError) -> QueryWorkflowResponse
    {
        try await call { node throws(GRPCStatus) in try await node.queryWorkflow(request) }
    }

    public func updateWorkflow(
        _ request: UpdateWorkflowRequest
    ) async throws(WorkflowCallError) -> UpdateWorkflowResponse {
        try await call { node throws(GRPCStatus) in try await node.updateWorkflow(request) }
    }
}
