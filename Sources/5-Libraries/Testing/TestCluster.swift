import Raftoral
import RaftoralBase
import RaftoralCluster
import RaftoralReactor
import RaftoralStorage
import RaftoralTelemetry

/// Runs `body` with a cluster of one node in this process, which keeps nothing, and whose time the test advances.
///
/// ```swift
/// try await withTestCluster(BuyOrder(shop: Shop())) { cluster, time in
///     let run = try await cluster.start(BuyOrder.self, order)
///     try await time.advance(by: .seconds(7 * 86_400))        // takes milliseconds
///     #expect(try await run.steps.contains("remind"))
/// }
/// ```
///
/// The bodies of steps run as they do anywhere: give workflows stand-ins for what they call.
///
/// The cluster replays each run after every step, and continues from that replay. If the code then differs, as `Date()`, `UUID()` or a
/// loop over a `Dictionary` make it, the cluster stops, and this function throws `ReplayDiverged`.
///
/// - Parameters:
///   - steps: run in place of the bodies of the steps with these names. If one is never used while another step runs for real, this
///     function throws `UnusedReplacements`.
///   - allowsPauses: lets steps pause. Otherwise the first pause stops the cluster, and this function throws `StepPaused`.
public func withTestCluster<Output: Sendable>(
    _ workflows: any Workflow..., codec: (any PayloadCodec)? = nil, store: (any PayloadStore)? = nil,
    middleware: [any StepMiddleware] = [], steps: [String: StepReplacement] = [:], allowsPauses: Bool = false,
    body: (_ cluster: RunningNode, _ time: TestTime) async throws -> Output
) async throws -> Output {
    let attempted = AttemptedSteps()
    let output = try await withTestCluster(
        registering: { registry in
            registry.codec = codec
            registry.store = store
            registry.middleware = steps.isEmpty ? middleware : middleware + [attempted]
            registry.replacements = steps
            for workflow in workflows { registry.register(workflow) }
        }, allowsPauses: allowsPauses, body: body)
    try attempted.check(replaced: Set(steps.keys))
    return output
}

/// As `withTestCluster(_:codec:store:middleware:steps:allowsPauses:body:)`, for workflows that are functions.
public func withTestCluster<Output: Sendable>(
    registering register: (inout WorkflowRegistry) throws -> Void, allowsPauses: Bool = false,
    body: (_ cluster: RunningNode, _ time: TestTime) async throws -> Output
) async throws -> Output {
    let thread = try LoopThread(name: "test cluster")
    let time = TestTime(on: thread.loop)
    let outcome: Result<Output, any Error>
    do {
        let logger = RaftoralLogger.standard(label: "raftoral.test", level: .warning)
        let node = try await RunningNode.start(
            NodeConfiguration(address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: "/test", bootstrap: true),
            on: thread.loop, disk: MemoryDisk(), logger: logger, adjusting: { time.control(&$0) },
            workflows: { registry in
                try register(&registry)
                if registry.needsApp { registry.app = "test" }
            })
        time.begin(with: node)
        outcome = await ReplayVerdict(of: node).judge(allowsPauses: allowsPauses) {
            try await node.awaitDeclarations()
            return try await body(node, time)
        }
    } catch {
        await thread.end()
        throw error
    }
    await thread.end()
    return try outcome.get()
}

extension RunningNode {
    /// Returns when the cluster has the limits, rates and schedules of the workflows. Throws if it refuses one.
    fileprivate func awaitDeclarations() async throws {
        while try await call({ $0.workflows.declarers?.ofDefaultNamespace?.admitsRuns == false }) {
            try await Task.sleep(for: .milliseconds(1))
        }
        if let refusal = try await call({ $0.workflows.declarers?.ofDefaultNamespace?.refusal }) {
            throw NodeError.conflictingWorkflows("the cluster refuses a declaration: \(refusal)")
        }
    }
}

/// The time of a test cluster. It passes like that of the machine, and leaps when the test says so.
public final class TestTime: Sendable {
    private let clock: LoopBound<WorkflowClock>
    private let lock = Lock()
    nonisolated(unsafe) private var node: RunningNode?

    init(on loop: EventLoop) { clock = LoopBound(WorkflowClock(loop.clock), to: loop) }

    func control(_ environment: inout Environment) { clock.value.control(&environment) }

    func begin(with node: RunningNode) { lock.withLock { self.node = node } }

    /// Lets time pass for all workflows: each does what it would have done, at its time, before later things happen. Returns when
    /// all of them wait again.
    ///
    /// - Parameter patience: for which steps and calls may take, by the clock on the wall, until workflows wait again.
    public func advance(by duration: Duration, patience: Duration = .seconds(30)) async throws {
        guard let node = lock.withLock({ node }) else { return }
        let clock = clock
        var rest = duration.nanoseconds
        repeat {
            try await waitUntilAllRest(node, patience)
            let remaining = rest
            rest -= try await node.call { node in
                let leap = min(remaining, node.workflows.timeToNextDeadline(by: clock.value) ?? .max)
                node.workflows.leap(leap, on: clock.value)
                return leap
            }
        } while rest > 0
        try await waitUntilAllRest(node, patience)
    }

    private func waitUntilAllRest(_ node: RunningNode, _ patience: Duration) async throws {
        let end = ContinuousClock.now + patience
        while try await !node.call({ $0.workflows.isAtRest }) {
            guard ContinuousClock.now < end else { throw TestClusterBusy(patience: patience) }
            try await Task.sleep(for: .milliseconds(1))
        }
    }
}

/// Time cannot pass, because a workflow does something that does not end.
public struct TestClusterBusy: Error, CustomStringConvertible {
    public var patience: Duration
    public var description: String {
        "workflows were still at work after \(patience): a step that does not return, or code that waits for something else than its "
            + "context; give advance(by:patience:) more time if they need it"
    }
}
