import RaftoralBase
import RaftoralRouter
import RaftoralStorage
import RaftoralTelemetry
import RaftoralTransport

/// What starts a `Cluster` in this process, besides its configuration and environment.
struct ClusterRecipe {
    let machines: StateMachines
    let logger: RaftoralLogger
    let wire: (Cluster) -> Void
}

/// What a `Cluster` takes over from the one before it.
struct Inheritance {
    let listener: any Listener
    let ports: NodePorts
    let clock: ClusterClock
    let memberList: MemberList
    let history: NodeHistory
    /// The node has just made the first state of its group.
    var isFounder = false
    /// The disk had no space for the change of the group.
    var hasFailed = false
}

/// Changes the group of a running node: closes its `Cluster`, switches the data directory, and starts another one behind the same
/// ports. Confined to the loop.
///
/// - A node that changes its group closes its connections. Calls that it has not answered within 50 ms fail with
///   `UNAVAILABLE`, which SDKs repeat.
/// - Its incarnation rises and its counters begin at 0, as after a restart.
/// - It skips the handshake of a start, which would wait for members that are down. Each member still refuses its
///   stream until they have shaken hands.
final class Regrouping {
    /// How long calls in flight may take when a node changes its group. The clients of the others repeat them.
    private static let regroupGraceMilliseconds: UInt64 = 50

    private enum Phase { case draining(until: Nanoseconds), restarting, ended }

    private let node: NodeContext
    private var inheritance: Inheritance
    private var phase: Phase
    private var isCancelled = false
    private var completions: [() -> Void] = []
    private weak var successor: Cluster?

    init(_ cluster: Cluster, _ inheritance: Inheritance) {
        (node, self.inheritance) = (cluster.node, inheritance)
        phase = .draining(until: node.clock.now + .milliseconds(Self.regroupGraceMilliseconds))
        node.phase = .draining
        cluster.ports.hold()
        for service in cluster.services { service.drain() }
        cluster.server.drain(grace: .milliseconds(node.limits.node.shutdownGraceMilliseconds)) {}
        cluster.handOverLeadership()
    }

    var isDraining: Bool { if case .draining = phase { true } else { false } }

    /// Called at the end of each turn.
    func advance(_ cluster: Cluster, _ recipe: ClusterRecipe) {
        guard case .draining(let deadline) = phase, cluster.isIdle || node.clock.now >= deadline else { return }
        phase = .restarting
        // The state may have changed since the drain began. From here on it cannot.
        let next = cluster.replicas.next
        let group = next?.group ?? cluster.group.id
        node.log(.notice, "changing the group", ["from": "\(cluster.group.id.title)", "to": "\(group.title)"])
        node.configuration.observer?.willRegroup(node: node.id, from: cluster.group.id, to: group)
        let status = GRPCStatus(.unavailable, "node \(node.id) is changing its group: try again")
        cluster.server.cancelCalls(with: status) { _ in true }
        cluster.closeParts { [self] in
            if isCancelled { return end() }
            let executor = node.environment.executor
            let bound = LoopBound((self, cluster, recipe, next), to: executor)
            executor.start {
                let (regrouping, cluster, recipe, next) = bound.value
                await regrouping.restart(cluster, recipe, as: next)
            }
        }
    }

    private func restart(_ cluster: Cluster, _ recipe: ClusterRecipe, as next: NextReplica?) async {
        var next = next
        inheritance.isFounder = next?.isFounding ?? false
        while !isCancelled {
            do throws(NodeError) {
                let started = try await start(after: cluster, recipe, as: next)
                (successor, started.onStop) = (started, cluster.onStop)
                if isCancelled { return started.close(completion: end) }
                break
            } catch {
                guard case .storage(let cause) = error, case .noSpace = cause else {
                    if !isCancelled { cluster.fail(because: error) }
                    break
                }
                // The directory says whether the switch has happened. If not, the next cluster tries it again.
                (next, inheritance.isFounder, inheritance.hasFailed) = (nil, false, true)
                node.log(.warning, "cannot change the group, and tries again", ["reason": "\(error)"])
                let pause = Nanoseconds.milliseconds(node.limits.node.fullDiskRetryMilliseconds)
                await withCheckedContinuation { continuation in
                    _ = node.clock.schedule(after: pause) { continuation.resume() }
                }
            }
        }
        end()
    }

    private func start(after cluster: Cluster, _ recipe: ClusterRecipe, as next: NextReplica?)
        async throws(NodeError) -> Cluster
    {
        var environment = node.environment
        // The same seed would repeat the ids that the node has drawn.
        environment.randomSeed = node.random.next()
        let starter = try NodeStarter(
            node.configuration, environment: environment, machines: recipe.machines, logger: recipe.logger,
            report: { _ in }, wire: recipe.wire, inheritance: inheritance)
        do throws(NodeError) {
            if let next, let identity = starter.dataDirectory.identity {
                try await GroupSwitch(
                    next: next, membership: cluster.groups[0], former: cluster.groups[1], starter: starter
                )
                .perform(as: identity) { isCancelled }
            }
            guard let identity = starter.dataDirectory.identity else {
                throw starter.dataDirectory.identityDamage.map(NodeError.storage) ?? NodeError.nothingToDo
            }
            return try await starter.serve(identity, node.address, try starter.openStorage(), members: nil)
        } catch {
            await starter.openedLog.take()?.closeInOrder()
            starter.abandon()
            throw error
        }
    }

    /// Calls back when the next cluster serves, or the node has stopped.
    func whenEnded(_ completion: @escaping () -> Void) {
        if case .ended = phase { completion() } else { completions.append(completion) }
    }

    /// No cluster runs after this one. `completion` runs when the data directory is free. Precondition: the drain is over.
    func cancel(completion: @escaping () -> Void) {
        isCancelled = true
        if let successor { successor.close(completion: completion) } else { whenEnded(completion) }
    }

    func end() {
        let waiting = completions
        (phase, completions) = (.ended, [])
        for completion in waiting { completion() }
    }
}

extension GroupID {
    fileprivate var title: String { self == .spare ? "spare" : description }
}
