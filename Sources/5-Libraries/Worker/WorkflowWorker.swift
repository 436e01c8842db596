import RaftoralBase
import RaftoralClient
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralCredentials
import RaftoralLibC
import RaftoralReactor
import RaftoralRemoteRuntime
import RaftoralRuntime
import RaftoralTelemetry
import Synchronization

/// Executes workflows for a cluster that runs elsewhere. It needs no disk and no address, and runs from `serve` to `stop`.
///
/// ```swift
/// let worker = try WorkflowWorker(WorkerConfiguration(peers: [HostPort(host: "raftoral.example", port: 5001)])) {
///     BuyOrder(shop: Shop())
///     Shipment()
/// }
/// try await worker.serveUntilTerminated()
/// ```
///
/// It is a `WorkflowClient` of its namespace, also before and after `serve`. `import RaftoralWorkerLifecycle` makes it a `Service` of
/// swift-service-lifecycle.
public final class WorkflowWorker: Sendable {
    public let configuration: WorkerConfiguration
    /// It has a thread of its own, so it also works while workflow code blocks that of the worker.
    let cluster: RaftoralClient
    private let registry: WorkflowRegistry
    private let options: WorkerOptions
    private let security: ClientSecurityFiles?
    private let logger: RaftoralLogger
    private let hasServed = Atomic(false)
    /// Whether the cluster has accepted the worker.
    let start = Promise<Bool>()
    private let end = Promise<WorkerError?>()

    /// Throws a `WorkerError` for a wrong configuration, and a `SecurityFailure` for files that it cannot use.
    ///
    /// - Parameters:
    ///   - security: the files of TLS and credentials, which need the role `worker`; nil: cleartext.
    ///   - log: takes the lines of the worker and of `WorkflowContext.log`.
    ///   - app: names the application, if its workflows declare limits, rates or schedules.
    ///   - codec: for the workflows, and for the calls of the worker.
    ///   - store: keeps their values over 128 KiB.
    ///   - middleware: wraps the attempts of all steps.
    ///   - workflows: those that this worker can execute. It gets runs of no others.
    @_disfavoredOverload
    public convenience init(
        _ configuration: WorkerConfiguration, security: ClientSecurityFiles? = nil, log: RaftoralLogger = .standard(),
        app: String? = nil, codec: (any PayloadCodec)? = nil, store: (any PayloadStore)? = nil,
        middleware: [any StepMiddleware] = [],
        @WorkflowList workflows: () -> [any Workflow]
    ) throws {
        var registry = WorkflowRegistry()
        registry.app = app
        registry.codec = codec
        registry.store = store
        registry.middleware = middleware
        for workflow in workflows() { registry.register(workflow) }
        try self.init(configuration, registry: registry, security: security, log: log)
    }

    /// As above, for a registry: it also takes workflows that are functions.
    @_disfavoredOverload
    public init(
        _ configuration: WorkerConfiguration, registry: WorkflowRegistry, security: ClientSecurityFiles? = nil,
        log: RaftoralLogger = .standard()
    ) throws {
        options = try configuration.options(for: registry)
        var security = try security ?? configuration.securityOfEnvironment()
        // Well within a lease, so that a token that expires costs the worker no run.
        security?.tokenRenewal = configuration.lease.nanoseconds / 4
        cluster = try RaftoralClient(
            peers: configuration.peers, limits: configuration.limits, security: security, codec: registry.codec,
            store: registry.store)
        self.configuration = configuration
        self.registry = registry
        self.security = security?.securing(configuration.peers)
        logger = log
    }

    /// Executes runs until `stop` is called or the task is cancelled. Then it lets open steps finish, and hands its runs on.
    /// Throws a `WorkerError` when the cluster does not accept it at its start. To be called once.
    public func serve() async throws { try await serve(until: []) }

    /// As `serve`, and SIGTERM or SIGINT stops the worker, too. For a program that handles no signals itself.
    public func serveUntilTerminated() async throws { try await serve(until: [SIGTERM, SIGINT]) }

    /// Lets `serve` end.
    public func stop() { end.fulfill(nil) }

    private func serve(until signals: [Int32]) async throws {
        guard !hasServed.exchange(true, ordering: .relaxed) else {
            throw WorkerError.invalid("it has served before: make a new one")
        }
        defer { start.fulfill(false) }
        FatalRuns.watchTraps()
        try await withLoopThread(name: "raftoral", limits: configuration.limits.reactor) { loop in
            let begun = Promise<Result<(LoopOwned<RemoteRuntime>, RemoteRuntime.Presence), any Error>>()
            loop.submit { [self] in
                if !signals.isEmpty { _ = loop.onSignal(signals) { [end] _ in end.fulfill(nil) } }
                begun.fulfill(Result { try begin(on: loop) }.map { (LoopOwned($0, by: loop), $0.presence) })
            }
            let (runtime, presence) = try await begun.wait().get()
            let watch = LoopWatch(
                { presence.loopOccupant }, silence: configuration.lease / 8, limits: configuration.limits,
                logger: logger
            ) { [self] in await sendSignsOfLife(presence, while: $0) }
            defer { watch.end() }
            let failure = await withTaskCancellationHandler {
                await end.wait()
            } onCancel: {
                stop()
            }
            let stopped = Promise<Void>()
            loop.submit { runtime.value.stop { stopped.fulfill(()) } }
            await stopped.wait()
            if let failure { throw failure }
        }
    }

    /// Called on the loop.
    private func begin(on loop: EventLoop) throws -> RemoteRuntime {
        let plain = loop.environment(disk: FileDisk(), randomSeed: .random(in: 0 ... .max))
        let runtime = RemoteRuntime(
            peers: configuration.peers, namespace: configuration.namespace, registry: registry,
            environment: try security?.applied(to: plain) ?? plain, logger: logger, limits: configuration.limits,
            options: options)
        runtime.start { [start, end] failure in
            if let failure { end.fulfill(failure) } else { start.fulfill(true) }
        }
        return runtime
    }

    /// Silent, the worker would lose its runs to others, and the same step would block them, too. But a loop that never continues is a
    /// lost worker.
    private func sendSignsOfLife(_ presence: RemoteRuntime.Presence, while isNeeded: @Sendable () -> Bool) async {
        let end = ContinuousClock.now + .milliseconds(configuration.limits.node.blockedOwnerMilliseconds)
        await withDiscardingTaskGroup { group in
            while isNeeded(), ContinuousClock.now < end {
                for sign in presence.signsOfLife {
                    group.addTask { [cluster] in
                        _ = try? await cluster.call(
                            OwnerServicePath.exchangeRuns, sign, ExchangeRunsResponse.self, kind: .read)
                    }
                }
                try? await Task.sleep(for: configuration.lease / 4)
            }
            group.cancelAll()
        }
    }
}
