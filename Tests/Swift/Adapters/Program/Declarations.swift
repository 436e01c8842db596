// Uses every public declaration that has a type of another package, also with the types inferred. It is compiled and never
// called.
import CoreMetrics
import Logging
import Raftoral
import RaftoralLifecycle
import RaftoralTracing
import ServiceLifecycle

// Names that a program may have declared itself.
struct Level {}
struct Record {}

extension WorkflowContext {
    var log: Logger { logger }
}

func useNodes(_ configuration: NodeConfiguration, _ loop: EventLoop, _ logger: Logger) async throws {
    try await withNode(configuration) { _ in }
    try await withNode(configuration, workflows: Talk(), Talk(), logger: .init(label: "a")) { _ in }
    _ = try await withNode(
        configuration, workflows: Talk(), codec: nil, adminAddress: nil, security: .init(), logger: logger,
        body: { $0.id })

    let services: [any Service] = [
        ClusterNode(configuration) { Talk() },
        ClusterNode(configuration, logger: .init(label: "a")) { if configuration.bootstrap { Talk() } },
        ClusterNode(configuration, adminAddress: nil, security: .init(), logger: logger, codec: nil) { Talk() },
    ]
    try await ServiceGroup(services: services, logger: logger).run()
    try await ClusterNode(configuration) { Talk() }.run()

    _ = try await RunningNode.start(configuration, on: loop) { $0.register(Talk()) }
    _ = try await RunningNode.start(configuration, on: loop, logger: .init(label: "a")) { _ in }
    _ = try await RunningNode.start(
        configuration, on: loop, disk: MemoryDisk(), adminAddress: nil, security: .init(), logger: logger,
        onStop: { _ in }, report: { _ in }, onAdminListening: { _ in }, workflows: { _ in })
}

func useNode(_ configuration: NodeConfiguration, _ environment: Environment, _ logger: Logger) async throws(NodeError) {
    _ = try await Node.start(configuration, environment: environment, registry: .init(), logger: .init(label: "a"))
    _ = try await Node.start(configuration, environment: environment, registry: .init(), logger: logger) { _ in }
}

func useParts(_ local: PeerAddress, _ loop: EventLoop, _ logger: Logger) {
    _ = ClusterTransport(local: local, on: loop)
    _ = ClusterTransport(local: local, on: loop, logger: .init(label: "a"))
    let makeTransport = ClusterTransport.init
    _ = makeTransport(local, "", [], loop, Limits(), logger)
}

func useTraces(_ context: WorkflowContext, _ trace: TraceContext) -> Logger.MetadataProvider {
    WorkflowTracing.bootstrap()
    var logger = context.log
    logger[metadataKey: "trace"] = .dictionary(trace.logMetadata)
    return .workflowTrace
}

func useMetrics() {
    let backend = SwiftMetricsBackend(MetricsRegistry())
    MetricsSystem.bootstrap(backend)
    backend.destroyCounter(backend.makeCounter(label: "a", dimensions: []))
    backend.destroyFloatingPointCounter(backend.makeFloatingPointCounter(label: "b", dimensions: []))
    backend.destroyMeter(backend.makeMeter(label: "c", dimensions: []))
    backend.destroyRecorder(backend.makeRecorder(label: "d", dimensions: [], aggregate: true))
    backend.destroyTimer(backend.makeTimer(label: "e", dimensions: []))
}

func useWorkers(_ configuration: WorkerConfiguration, _ logger: Logger) async throws {
    let services: [any Service] = [
        try WorkflowWorker(configuration) { Talk() },
        try WorkflowWorker(configuration, logger: .init(label: "a")) { Talk() },
        try WorkflowWorker(configuration, registry: .init()),
        try WorkflowWorker(configuration, registry: .init(), security: nil, logger: logger),
    ]
    try await ServiceGroup(services: services, logger: logger).run()
    try await withWorker(configuration, workflows: Talk()) { _ in }
    try await withWorker(configuration, workflows: Talk(), logger: logger) { _ in }
}
