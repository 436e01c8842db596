import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTelemetry

/// The leader's job for Swift workers: it has their sessions, ends the registrations whose leases have lapsed, and moves their runs.
///
/// No run moves while its worker may still begin an attempt:
/// - A session grants a lease only from a moment after which this node has confirmed that it leads, and that is after the worker's
///   last sign of life here. The next leader counts each worker's silence from its own beginning.
/// - Once this node has decided that a lease has lapsed, it serves the worker no more.
/// - The decision carries the token of `LeadWorkers`. The next leader replaces that before it serves a worker, so a decision that
///   arrives late is void.
final class WorkerKeeper: EffectJob {
    /// A longer gap between two looks at the workers is this node's own, and does not count as their silence.
    private static let gapMilliseconds: UInt64 = 500

    private enum Lease {
        case silent(for: Nanoseconds, at: Nanoseconds)
        /// - Parameter lastRun: the only run that the worker had, or 0.
        case lapsed(lastRun: LogIndex)
    }

    private let group: any Group
    private let machine: EngineMachine
    private let moves: RunMoves
    private let job: LeaderJob
    private var token: UInt64?
    private var leases: [NodeID: Lease] = [:]
    private var sessions: [NodeID: WorkerSession] = [:]
    /// In the order of their arrival.
    private var pools: [(namespace: Namespace.Number, pool: WorkerPool)] = []
    private var holders: [LogIndex: WorkerSession] = [:]
    /// Since when no worker has the code of these queues.
    private var unservedSince: [NodeID: Nanoseconds] = [:]
    /// What the open streams have been told.
    private var told: (limits: MirroredLimits, restoredIndex: LogIndex)?
    private var lostCount: UInt64 = 0

    init(_ group: any Group, _ machine: EngineMachine, _ moves: RunMoves) {
        self.group = group
        self.machine = machine
        self.moves = moves
        job = LeaderJob(group)
        job.onTermEnd = { [weak self] in
            self?.endSessions()
            self?.token = nil
            self?.leases = [:]
            self?.unservedSince = [:]
        }
    }

    private var engine: ExecutionMachine { machine.engine }
    private var node: NodeContext { group.node }

    // MARK: - For the handlers

    var leads: Bool { job.leads }

    /// False until the decisions of former leaders are void. Asking makes them so.
    func takeLead() -> Bool {
        guard job.leads else { return false }
        if token == engine.workers.leadToken { return true }
        guard let attempt = job.begin("lead") else { return false }
        // The token of a proposal that has failed may still come, and then void this one. It must not count twice.
        let new = node.random.next() | 1
        group.propose(.leadWorkers(token: new)) { [self] result in
            if attempt.isCurrent, case .success(.done) = result { token = new }
            attempt.end(pause: token == new ? 0 : .milliseconds(node.limits.node.reconcileMilliseconds))
        }
        return false
    }

    /// Returns false if the worker's lease has lapsed.
    func didHear(from worker: NodeID) -> Bool {
        if case .lapsed? = leases[worker] { return false }
        leases[worker] = .silent(for: 0, at: node.clock.now)
        return true
    }

    /// Nil unless this node has served the worker since it leads.
    func session(of secret: [UInt8], in namespace: Namespace.Number) -> WorkerSession? {
        guard job.leads else { return nil }
        return pool(of: namespace)?.sessions.first { $0.secret.isSameSecret(as: secret) }
    }

    func isCurrent(_ session: WorkerSession) -> Bool { job.leads && sessions[session.id] === session }

    /// Calls back once the session knows the worker's runs, or has ended.
    func open(_ worker: RegisteredWorker, secret: [UInt8], completion: @escaping (WorkerSession) -> Void) {
        let session = sessions[worker.owner] ?? WorkerSession(worker, secret: secret, group, machine)
        if sessions.updateValue(session, forKey: session.id) == nil {
            if pool(of: worker.namespace) == nil { pools.append((worker.namespace, WorkerPool(group, machine))) }
            pool(of: worker.namespace)?.sessions.append(session)
        }
        followSettings()
        load(session.isLoaded ? [] : engine.functions(ownedBy: session.id)[...], of: session, completion)
    }

    private func load(
        _ ids: ArraySlice<RunID>, of session: WorkerSession, _ completion: @escaping (WorkerSession) -> Void
    ) {
        guard isCurrent(session), didHear(from: session.id) else { return completion(session) }
        let rest = ids.drop { id in
            if machine.needsFetch(id) { return false }
            if machine.run(id) == nil { engine.dropOwner(of: id, session.id) }
            follow(id.index, for: session)
            return true
        }
        guard rest.isEmpty else {
            return machine.fetch(Array(rest.prefix(64))) { [self] in load(rest, of: session, completion) }
        }
        session.isLoaded = true
        completion(session)
    }

    /// The worker has called, and may have room.
    func didPoll(_ session: WorkerSession) {
        pool(of: session.worker.namespace)?.isDue = true
        node.requestTurn()
    }

    /// A new worker may have the code that the others lack, so the runs that have stalled with them are tried again.
    func didRegister(in namespace: Namespace.Number) {
        guard let pool = pool(of: namespace) else { return }
        for session in pool.sessions where session.isLoaded {
            session.retriedRuns = engine.functions(ownedBy: session.id).filter { session.held[$0.index] == nil }
        }
        pool.retriedRuns = Set(pool.sessions.flatMap(\.retriedRuns))
    }

    private func pool(of namespace: Namespace.Number) -> WorkerPool? { pools.first { $0.namespace == namespace }?.pool }

    // MARK: - Following the group

    func handle(_ effects: [ExecutionEffect]) {
        guard !sessions.isEmpty else { return }
        for effect in effects {
            switch effect {
            case .changed(let index):
                let holder = holders[index]
                if let holder { follow(index, for: holder) }
                guard let run = engine.cache[index], let owner = run.state.function?.owner, !owner.isNode else {
                    continue
                }
                if let session = sessions[owner], session !== holder { follow(index, for: session) }
                if owner.isQueue { pool(of: run.state.namespace)?.isDue = true }
                if owner == .anyWorker { node.reconcileSoon() }
            // The workers hear of the new shards, and of the runs that are gone, when they open their sessions again.
            case .ownershipChanged: endSessions()
            case .namespaceDeleted(let number): for session in pool(of: number)?.sessions ?? [] { end(session) }
            default: continue
            }
        }
    }

    private func follow(_ index: LogIndex, for session: WorkerSession) {
        session.follow(index)
        if session.held[index] != nil {
            holders[index] = session
        } else if holders[index] === session {
            holders[index] = nil
            pool(of: session.worker.namespace)?.isDue = true
        }
    }

    func didTurn() {
        guard !sessions.isEmpty, job.leads else { return }
        if pools.contains(where: \.pool.isDue), moves.mayPropose {
            let queues = engine.functionOwners.filter(\.isQueue)
            for (_, pool) in pools where pool.isDue { pool.assign(from: queues) }
        }
        for (_, pool) in pools { for session in pool.sessions { session.send() } }
    }

    func didInstallSnapshot() { endSessions() }
    func endLongPolls() { for (_, pool) in pools { for session in pool.sessions { session.endStream() } } }
    func stop() { job.cancel() }

    private func endSessions() { for (_, pool) in pools { for session in pool.sessions { end(session) } } }

    func end(_ session: WorkerSession) {
        guard sessions[session.id] === session else { return }
        session.endStream()
        sessions[session.id] = nil
        for index in session.held.keys where holders[index] === session { holders[index] = nil }
        pool(of: session.worker.namespace)?.sessions.removeAll { $0 === session }
        pools.removeAll(where: \.pool.sessions.isEmpty)
    }

    // MARK: - Comparing

    func reconcile(now: Nanoseconds) {
        guard job.leads, moves.mayPropose else { return }
        followSettings()
        for (_, pool) in pools { pool.isDue = true }
        let owners = engine.functionOwners.filter { !$0.isNode }
        for worker in engine.workers.all {
            if worker.hasEnded || engine.namespaces[held: worker.namespace] == nil {
                sessions[worker.owner].map(end)
                leases[worker.owner] = nil
                if !worker.hasEnded || !owners.contains(worker.owner) {
                    propose(.forgetWorker(owner: worker.owner), for: worker)
                }
            } else {
                watch(worker, now: now)
                sessions[worker.owner].map(retryRuns)
            }
        }
        for owner in owners where owner.isWorker && engine.workers[owner]?.hasEnded != false {
            move(from: owner) { _ in .anyWorker }
        }
        moveUnservedRuns(of: owners.filter(\.isQueue), now: now)
    }

    private func followSettings() {
        let limits = MirroredLimits(engine.limits)
        if let told, told.limits != limits { endLongPolls() }
        if let told, told.restoredIndex != engine.restoredIndex {
            for (_, pool) in pools { for session in pool.sessions { session.followAll() } }
        }
        told = (limits, engine.restoredIndex)
    }

    private func watch(_ worker: RegisteredWorker, now: Nanoseconds) {
        if case .silent(let before, let last) = leases[worker.owner] ?? .silent(for: 0, at: now) {
            // The router keeps the calls for a frozen namespace away.
            let isFrozen = engine.namespaces[number: worker.namespace] == nil
            let silence = isFrozen ? 0 : before + min(now - min(now, last), .milliseconds(Self.gapMilliseconds))
            let lease = Nanoseconds.milliseconds(UInt64(worker.leaseMilliseconds))
            leases[worker.owner] = .silent(for: silence, at: now)
            guard silence >= lease + lease / 4 + (group.spell?.slack ?? 0) else { return }
            lapse(worker)
        }
        guard case .lapsed(let lastRun)? = leases[worker.owner], takeLead(), let token else { return }
        propose(.endWorker(owner: worker.owner, token: token, lastRun: lastRun), for: worker)
    }

    private func lapse(_ worker: RegisteredWorker) {
        reached("the lease of a Swift worker lapses")
        let session = sessions[worker.owner]
        let runs =
            session.flatMap { $0.isLoaded ? Array($0.held.keys.prefix(2)) : nil }
            ?? engine.functions(ownedBy: worker.owner, limit: 2).map(\.index)
        let isExclusive = session?.isExclusive ?? (engine.namespaces[held: worker.namespace]?.range.isWhole == true)
        leases[worker.owner] = .lapsed(lastRun: runs.count == 1 && isExclusive ? runs[0] : 0)
        lostCount += 1
        session.map(end)
        node.log(
            .warning, "a Swift worker has vanished, and others get its runs",
            [
                "namespace": engine.namespaces[held: worker.namespace]?.name ?? "", "worker": worker.identity,
                "key": worker.owner.ownerName,
            ])
    }

    private func propose(_ command: ExecutionCommand, for worker: RegisteredWorker) {
        guard let attempt = job.begin(worker.owner) else { return }
        group.propose(command) { [node] result in
            attempt.end()
            if case .success(.done) = result { node.reconcileSoon() }
        }
    }

    private func retryRuns(of session: WorkerSession) {
        guard !session.retriedRuns.isEmpty, moves.hasRoom else { return }
        let ids = Array(session.retriedRuns.suffix(node.limits.node.claimBatchCountMax))
        session.retriedRuns.removeLast(ids.count)
        moves.withRuns(ids, of: session.id) { [self] run in
            if engine.run(run.id.index)?.swift.occupiesOwner == false { moves.changeOwner(of: run, to: .anyWorker) }
        }
    }

    /// A node executes the runs that no worker can, or else the leader keeps them and says why they wait. A run that has to be
    /// alone stays, because it might end a node, too.
    private func moveUnservedRuns(of queues: [NodeID], now: Nanoseconds) {
        let unserved = queues.filter { !engine.workers.isServed($0.queuedCode) }
        unservedSince = Dictionary(uniqueKeysWithValues: unserved.map { ($0, unservedSince[$0] ?? now) })
        // The only worker may be restarting.
        let patience = Nanoseconds.milliseconds(node.limits.node.ownerFailureMilliseconds)
        for queue in unserved where queue.queuedCode == 0 || now >= (unservedSince[queue] ?? now) + patience {
            if queue.isOfTrials, engine.workers.knows(queue.queuedCode) { continue }
            move(from: queue) { [moves, node] in moves.host(for: $0) ?? node.id }
        }
    }

    private func move(from owner: NodeID, to host: @escaping (WorkflowRun) -> NodeID) {
        guard moves.hasRoom else { return }
        moves.withRuns(engine.functions(ownedBy: owner, limit: node.limits.node.claimBatchCountMax), of: owner) {
            [moves] in moves.changeOwner(of: $0, to: host($0))
        }
    }

    func collect(into exposition: inout Exposition) {
        let labels = [("group", "\(group.id)")]
        exposition.gauge(
            "raftoral_swift_workers", "Swift workers that are registered.", engine.workers.all.count { !$0.hasEnded },
            labels)
        exposition.gauge(
            "raftoral_swift_worker_queued_runs", "Runs that wait for a Swift worker.", engine.queuedFunctionCount,
            labels)
        exposition.counter(
            "raftoral_swift_workers_lost_total", "Swift workers whose leases have lapsed while this node led.",
            lostCount,
            labels)
    }
}

extension [UInt8] {
    /// Its time does not tell where the two differ.
    fileprivate func isSameSecret(as other: Self) -> Bool {
        count == other.count && zip(self, other).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
