import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralRuntime
import RaftoralTelemetry
import RaftoralTransport
import Synchronization

/// Executes Swift workflows for a cluster of which this process is no member. Confined to the loop.
///
/// It has a `WorkerSession` with each shard of its namespace, and each has a `WorkflowRuntime` like that of a node. It touches the
/// world only through its `Environment`, so the simulator runs it, too.
package final class RemoteRuntime {
    /// The end of a graceful stop, which is for closing the sessions and not for steps.
    private static let closingMilliseconds: UInt64 = 1_000

    /// What other threads may ask while workflow code blocks the loop.
    package final class Presence: Sendable {
        struct Entry {
            let sign: ExchangeRunsRequest
            let occupant: @Sendable () -> LoopOccupant?
        }

        let entries = Mutex<[Entry]>([])

        /// Not lazy: that would ask an entry twice, and trap if its code has left the loop in between.
        package var loopOccupant: LoopOccupant? { entries.withLock { $0 }.compactMap { $0.occupant() }.first }
        /// Each of these calls keeps a shard from giving the worker's runs to others.
        package var signsOfLife: [ExchangeRunsRequest] { entries.withLock { $0.map(\.sign) } }
    }

    private enum Phase {
        case new
        case starting((WorkerError?) -> Void, deadline: (any ScheduledTimer)?)
        case running
        case finishing(deadline: any ScheduledTimer)
        case closing
        case ended
    }

    package let presence = Presence()
    private let context: WorkerContext
    /// In the order of their shards.
    private var sessions: [WorkerSession] = []
    /// The session whose suspects have this worker to themselves.
    private weak var sessionOnTrial: WorkerSession?
    private var phase = Phase.new
    private var declarer: Declarer?
    private var lastFailure = GRPCStatus(.deadlineExceeded, "no node has answered")
    private var stopCompletions: [() -> Void] = []

    package init(
        peers: [HostPort], namespace: String, registry: WorkflowRegistry, environment: Environment,
        logger: RaftoralLogger, limits: Limits = Limits(), options: WorkerOptions = WorkerOptions()
    ) {
        context = WorkerContext(peers, namespace, registry, environment, logger, limits, options)
    }

    /// The ids under which the shards know this worker now.
    package var ownerIDs: [NodeID] { sessions.compactMap { $0.registration?.owner } }
    package var heldRunCount: Int { sessions.reduce(0) { $0 + ($1.registration?.runCount ?? 0) } }

    /// - Parameter completion: hears once that all shards know the worker, or why it has ended instead. At the timeout, one is enough.
    ///   A stop is no error. Without it, the worker tries for ever, whatever the cluster answers.
    package func start(_ completion: ((WorkerError?) -> Void)? = nil) {
        guard case .new = phase else { return completion?(nil) ?? () }
        phase = .running
        if let completion {
            let deadline = context.options.startTimeout.map {
                context.clock.schedule(after: $0) { [weak self] in
                    guard let self else { return }
                    sessions.contains { $0.registration != nil } ? didOpen() : didStart(.unreachable(lastFailure))
                }
            }
            phase = .starting(completion, deadline: deadline)
        }
        declarer = context.makeDeclarer { [weak self] in self?.lastFailure = $0 }
        declarer?.onAdmission = { [weak self] in self?.didDeclare() }
        declarer?.start()
        if declarer?.admitsRuns != false { didDeclare() }
    }

    /// The cluster learns of the code only now, so no run of a new workflow can start before its limit.
    private func didDeclare() {
        if declarer?.refusal != nil { didStart(WorkerError(declaring: lastFailure, namespace: context.namespace)) }
        switch phase {
        case .starting, .running: sessions = [makeSession(shard: 0)]
        case .new, .finishing, .closing, .ended: break
        }
    }

    /// Begins no further attempt, lets open steps finish, and hands the runs on. Steps that are still open a second before the end of
    /// `WorkerOptions.shutdownGrace` are cancelled.
    package func stop(_ completion: @escaping () -> Void) {
        didStart(nil)
        stopCompletions.append(completion)
        switch phase {
        case .new, .starting, .ended: abandon()
        case .finishing, .closing: break
        case .running:
            let grace = context.options.shutdownGrace
            let time = grace - min(grace, .milliseconds(Self.closingMilliseconds))
            phase = .finishing(deadline: context.clock.schedule(after: time) { [weak self] in self?.close() })
            context.isStopping = true
            for session in sessions { session.beginStop() }
            closeIfEmpty()
        }
    }

    /// Ends every execution and closes the connections, without a word to the cluster. Its runs move when the lease has lapsed.
    package func abandon() {
        didStart(nil)
        if case .finishing(let deadline) = phase { deadline.cancel() }
        phase = .ended
        declarer?.stop()
        for session in sessions { session.end() }
        sessions = []
        publishPresence()
        context.channel.close()
        let completions = stopCompletions
        stopCompletions = []
        for completion in completions { completion() }
    }

    private func didOpen() {
        guard case .starting = phase else { return }
        let types = context.registry.types.joined(separator: ", ")
        context.log(.info, "this worker takes runs", ["namespace": "\(context.namespace)", "workflows": "\(types)"])
        didStart(nil)
    }

    private func didStart(_ error: WorkerError?) {
        guard case .starting(let completion, let deadline) = phase else { return }
        deadline?.cancel()
        phase = .running
        if error != nil { abandon() }
        completion(error)
    }

    // MARK: - Sessions

    private func makeSession(shard: UInt64) -> WorkerSession {
        WorkerSession(shard: shard, context) { [weak self] session, event in
            guard let self else { return }
            switch event {
            case .opened(let next):
                link(session, to: next)
                // A shard refuses to start a workflow whose code it has never heard of.
                if next == 0 { didOpen() }
            case .failed(let status):
                lastFailure = status
                if let error = WorkerError(lasting: status, namespace: context.namespace) { didStart(error) }
            case .turned:
                shareAmongTrials()
                closeIfEmpty()
            }
        }
    }

    /// No shard lies between these two. One that did has gone by a restore, and its session would compete with this one.
    /// - Parameter next: 0 if the session's shard is the last one.
    private func link(_ session: WorkerSession, to next: UInt64) {
        func isGone(_ other: WorkerSession) -> Bool { other.shard > session.shard && (next == 0 || other.shard < next) }
        for other in sessions where isGone(other) { other.end() }
        sessions.removeAll(where: isGone)
        if next > session.shard, !sessions.contains(where: { $0.shard == next }) {
            sessions.insert(makeSession(shard: next), at: sessions.count { $0.shard < next })
        }
        publishPresence()
    }

    /// Any run can end the process, so a suspect is alone only if no other shard has a run here. The first shard that asks is served.
    private func shareAmongTrials() {
        let asking = sessions.filter { $0.registration.map { $0.trial != 0 && $0.lease.isValid } == true }
        let chosen = asking.first { $0 === sessionOnTrial } ?? asking.first
        sessionOnTrial = chosen
        let isAlone = heldRunCount == chosen?.registration?.runCount
        for session in sessions {
            session.share(isYielding: chosen != nil && session !== chosen, isExclusive: session === chosen && isAlone)
        }
    }

    private func publishPresence() {
        let entries = sessions.compactMap { session in
            session.registration.map {
                Presence.Entry(
                    sign: ExchangeRunsRequest(namespace: context.namespace, key: context.key(of: session.shard)),
                    occupant: $0.runtime.loopOccupant)
            }
        }
        presence.entries.withLock { $0 = entries }
    }

    private func closeIfEmpty() {
        if sessions.allSatisfy({ $0.registration?.isEmpty != false }) { close() }
    }

    private func close() {
        guard case .finishing(let deadline) = phase else { return }
        // It is still waiting for its declarations.
        if sessions.isEmpty { return abandon() }
        deadline.cancel()
        phase = .closing
        if heldRunCount > 0 {
            context.log(
                .warning, "this worker stops before its open steps are recorded, so others repeat them",
                ["runs": "\(heldRunCount)"])
        }
        var openCount = sessions.count
        for session in sessions {
            session.end()
            session.close(within: .milliseconds(Self.closingMilliseconds)) { [weak self] in
                openCount -= 1
                if openCount == 0 { self?.abandon() }
            }
        }
    }
}
