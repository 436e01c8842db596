import RaftoralBase
import RaftoralClusterViews
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// What the busiest node does in a second, in a calm cluster whose groups all have the same load. Each group has 3 nodes,
/// 2 nodes are spare, and every call goes to a random node.
package struct ScaleMeasurement {
    package let nodeCount: Int
    /// Completed in the whole cluster.
    package let workflowCount: Int
    /// Applied, in both of the node's groups.
    package let entryCount: Int
    /// Writes to connections that the node has sent or received.
    package let messageCount: Int
    package let byteCount: Int
    package let outcome: SimulationOutcome

    /// Started in each group.
    package static let workflowsPerSecond: UInt64 = 100

    /// - Parameter isSpread: all groups share one namespace and one queue. Otherwise each has its own.
    /// - Parameter traceSink: gets the events of the measured time.
    package init(groupCount: Int, isSpread: Bool, seed: UInt64, seconds: UInt64, traceSink: ((String) -> Void)?) {
        var options = SimulationOptions(seed: seed)
        (options.clientCount, options.profile, options.groupProfile) = (0, .calm, GroupProfile())
        options.groupProfile?.ledgerPauseMilliseconds = nil
        options.profile?.tickMilliseconds = Limits().raft.tickMilliseconds
        // With equal latencies and caches, the largest of many groups is not larger by chance.
        options.profile?.latency = 250_000...250_000
        options.variesCaches = false
        let simulation = Simulation(options)
        guard let groups = simulation.groups else { invariantBroken("the options ask for groups") }
        simulation.begin()
        groups.addSpares(3 * groupCount - 1)
        for _ in 1..<groupCount { groups.add() }
        groups.settle()
        let load = SteadyLoad(simulation)
        let all = groups.membership.workflowGroups
        for owners in isSpread ? [all] : all.map({ [$0] }) {
            simulation.operators.loop.deliver { load.begin(in: owners) }
        }
        simulation.pass(.seconds(2))
        let (before, completed) = (simulation.active.map(Self.counts), load.completedCount)
        simulation.world.traceSink = traceSink
        simulation.pass(.seconds(seconds))
        let after = simulation.active.map(Self.counts)
        let most = (0..<3).map { kind in (zip(before, after).map { $1[kind] - $0[kind] }.max() ?? 0) / Int(seconds) }
        (entryCount, messageCount, byteCount) = (most[0], most[1], most[2])
        (nodeCount, workflowCount) = (after.count, (load.completedCount - completed) / Int(seconds))
        outcome = simulation.finish()
    }

    private static func counts(of member: SimulatedMember) -> [Int] {
        [member.appliedEntryCount, member.loop?.segmentCount ?? 0, member.loop?.carriedByteCount ?? 0]
    }
}

/// Starts workflows at a fixed rate, and completes each with its first task.
private final class SteadyLoad {
    private unowned let simulation: Simulation
    private let connections: [NodeConnection]
    private let queue = Temporal.TaskQueue(name: "load", kind: .normal)
    private var random: SeededRandom
    private var startedCount = 0
    private(set) var completedCount = 0

    init(_ simulation: Simulation) {
        self.simulation = simulation
        random = simulation.world.random("steady load")
        connections = simulation.addresses.map(simulation.operators.addConnection)
    }

    func begin(in groups: [GroupID]) {
        let (name, placement) = ("tenant-\(groups[0])", groups.map { "\($0)" }.joined(separator: ","))
        let request = Temporal.RegisterNamespaceRequest(
            namespace: name, workflowExecutionRetentionPeriod: .forever, data: [namespaceGroupKey: placement])
        call(request) { [self] _ in
            for _ in 0..<4 * groups.count { poll(name) }
            for _ in groups { start(in: name, afterMilliseconds: random.draw(1...10)) }
        }
    }

    private func start(in namespace: String, afterMilliseconds pause: UInt64) {
        _ = simulation.operators.environment.clock.schedule(after: .milliseconds(pause)) { [self] in
            startedCount += 1
            let request = Temporal.StartWorkflowExecutionRequest(
                namespace: namespace, workflowID: "w-\(startedCount)", workflowType: .init(name: "scenario"),
                taskQueue: queue, input: Temporal.payloads(text: ""), workflowTaskTimeout: Exercise.taskTimeout,
                requestID: "start-w-\(startedCount)")
            call(request) { _ in }
            start(in: namespace, afterMilliseconds: 1_000 / ScaleMeasurement.workflowsPerSecond)
        }
    }

    private func poll(_ namespace: String) {
        call(Temporal.PollWorkflowTaskQueueRequest(namespace: namespace, taskQueue: queue)) { [self] task in
            poll(namespace)
            guard !task.taskToken.isEmpty else { return }
            var completion = task.completion([.completeWorkflowExecutionCommandAttributes(.init())])
            completion.namespace = namespace
            call(completion) { [self] _ in completedCount += 1 }
        }
    }

    private func call<Request: MethodRequest>(_ request: Request, completion: @escaping (Request.Answer) -> Void) {
        random.pick(connections)?.insist(Request.methodPath, request, Request.Answer.self, timeout: .seconds(30)) {
            [self] result in
            switch result {
            case .success(let response): completion(response)
            case .failure(let status):
                simulation.checker.fail("the calls of the load are accepted", "\(Request.methodPath): \(status)")
            }
        }
    }
}
