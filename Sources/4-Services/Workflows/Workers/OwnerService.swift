import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralRouter
import RaftoralTransport

/// `raftoral.OwnerService`, on the leader. The router has checked the caller's role in the namespace of the request.
struct OwnerService {
    /// Commands in one call of a Swift worker. The same holds for its releases, and for its reports.
    static let exchangedCommandCountMax = 4_096
    /// Commands of one Swift worker that await their outcomes.
    static let openWorkerCommandCountMax = 65_536

    let workflows: Workflows
    let keeper: WorkerKeeper

    private var group: any Group { workflows.group }
    private var engine: ExecutionMachine { workflows.engine }

    func register(on router: Router) {
        router.serve(open)
        router.serve(exchange)
        router.serve(close)
    }

    /// Nil: the call has failed.
    private func namespace(_ name: String, for call: any ServiceCall) -> Namespace? {
        guard engine.rules.hasSwiftWorkers else {
            call.fail(.unimplemented, "Swift workers need protocol level 11: upgrade all nodes of the cluster")
            return nil
        }
        guard engine.namespaces[name] != nil || engine.split == nil else {
            call.failAsMoved()
            return nil
        }
        return workflows.namespace(name, for: call)
    }

    /// Runs `body` once this leader may serve workers. By then it has applied all entries of former ones.
    private func whenInCharge(_ call: any ServiceCall, of name: String, _ body: @escaping (Namespace) -> Void) {
        guard namespace(name, for: call) != nil else { return }
        let clock = workflows.node.clock
        let deadline = clock.now + .milliseconds(workflows.node.limits.node.proposalTimeoutMilliseconds)
        let reason = "the leader cannot serve Swift workers at the moment: try again"
        call.hold(while: { !group.isLeader || keeper.takeLead() ? nil : reason }, until: deadline, clock) {
            guard keeper.takeLead() else { return call.fail(.unavailable, reason) }
            namespace(name, for: call).map(body)
        }
    }

    // MARK: - Opening and closing

    private func open(_ call: any ServiceCall, _ request: OpenSessionRequest) {
        guard call.accept(unless: request.problem(engine.limits)) else { return }
        let digest = Digest.sha256(request.key.secret)
        whenInCharge(call, of: request.namespaceName) { namespace in
            guard let worker = engine.liveWorker(digest: digest, in: namespace.number) else {
                return register(request, digest: digest, in: namespace, call)
            }
            let codes = request.workflows.map {
                engine.workers.code(of: $0.type, version: $0.version, in: worker.namespace)
            }
            guard Set(codes) == Set(worker.codes.map(Optional.init)) else {
                return call.fail(
                    .failedPrecondition, "this secret is registered with other workflows: give each worker its own")
            }
            guard keeper.didHear(from: worker.owner) else { return failAsLapsed(call) }
            keeper.open(worker, secret: request.key.secret) { begin($0, request, call) }
        }
    }

    private func register(
        _ request: OpenSessionRequest, digest: [UInt8], in namespace: Namespace, _ call: any ServiceCall
    ) {
        let command = ExecutionCommand.RegisterWorker(
            worker: RegisteredWorker(request, digest: digest, in: namespace.number),
            workflows: request.workflows.map { RegisteredCode(type: $0.type, version: $0.version) })
        group.propose(.registerWorker(command)) { result in
            guard call.succeeded(result) != nil, !call.isCancelled else { return }
            workflows.node.log(
                .info, "a Swift worker has registered",
                ["namespace": namespace.name, "worker": command.worker.identity])
            keeper.didRegister(in: namespace.number)
            workflows.node.reconcileSoon()
            open(call, request)
        }
    }

    private func begin(_ session: WorkerSession, _ request: OpenSessionRequest, _ call: any ServiceCall) {
        guard keeper.isCurrent(session), let namespace = engine.namespaces[number: session.worker.namespace] else {
            return call.fail(.unavailable, "the leader or the shard has changed: try again")
        }
        // The worker may have given up on this call, and have a stream from a later one.
        guard !call.isCancelled else { return }
        session.isOfLevel11 = request.protocolLevel < Version.attemptsLevel
        session.runCountMax = Int(request.runCountMax)
        session.byteCountMax = request.byteCountMax == 0 ? 256 << 20 : Int(clamping: request.byteCountMax)
        let stream = session.beginStream(known: request.heldRunIDs)
        list(session)
        call.respond(
            OpenSessionResponse(
                ownerNodeID: session.id, stream: stream, nextShard: namespace.range.next ?? 0,
                leaseMilliseconds: session.worker.leaseMilliseconds, limits: MirroredLimits(engine.limits),
                findsMistakes: workflows.node.configuration.isForDevelopment))
    }

    private func failAsLapsed(_ call: any ServiceCall) {
        call.fail(.aborted, "the worker's lease has lapsed, and others get its runs: open the session again")
    }

    private func close(_ call: any ServiceCall, _ request: CloseSessionRequest) {
        whenInCharge(call, of: request.namespaceName) { namespace in
            guard let worker = engine.liveWorker(digest: Digest.sha256(request.key.secret), in: namespace.number) else {
                return call.respond(CloseSessionResponse())
            }
            if let session = keeper.session(of: request.key.secret, in: namespace.number) {
                list(session, hasStopped: true)
                keeper.end(session)
            }
            group.propose(.endWorker(.init(owner: worker.owner))) { result in
                workflows.node.reconcileSoon()
                if call.succeeded(result) != nil { call.respond(CloseSessionResponse()) }
            }
        }
    }

    private func list(_ session: WorkerSession, hasStopped: Bool = false) {
        let now = workflows.node.clock.now
        session.listedAt = now
        let heartbeat = session.heartbeat(engine.workers, hasStopped: hasStopped, at: group.milliseconds)
        // A full list does not keep a worker from serving.
        try? workflows.dispatcher.workers.record(heartbeat, in: session.worker.namespace, now: now)
    }

    // MARK: - Exchanging

    private func exchange(_ call: any ServiceCall, _ request: ExchangeRunsRequest) {
        let count = max(request.commands.count, request.releases.count, request.troubles.count)
        guard count <= Self.exchangedCommandCountMax else {
            return call.fail(
                .invalidArgument, "the call has \(count) commands; at most \(Self.exchangedCommandCountMax) are allowed"
            )
        }
        guard let namespace = namespace(request.namespaceName, for: call) else { return }
        guard request.stream != 0 else { return takeSignOfLife(request.key, in: namespace, call) }
        guard let session = keeper.session(of: request.key.secret, in: namespace.number),
            session.streamNumber == request.stream, keeper.didHear(from: session.id)
        else { return call.fail(.aborted, WorkerSession.endedStream) }
        guard session.openCommandCount + count <= Self.openWorkerCommandCountMax else {
            return call.fail(
                .resourceExhausted,
                "\(session.openCommandCount) commands of the worker await their outcomes; at most "
                    + "\(Self.openWorkerCommandCountMax) are allowed: wait for them")
        }
        let beginsToStop = request.isStopping && !session.isStopping
        if beginsToStop { session.isStopping = true }
        session.isYielding = request.isYielding
        // An older request may come later.
        if request.exclusiveTrial == session.assignment.trial?.number {
            session.exclusiveTrial = request.exclusiveTrial
        }
        session.slotlessRunCount = Int(request.slotlessRunCount)
        if beginsToStop || workflows.node.clock.now >= session.listedAt + .seconds(1) { list(session) }
        for command in request.commands { propose(command, of: session, request.stream) }
        for report in request.troubles where session.holds(report.runID, report.epoch) {
            session.proposalCount += 1
            // Without it, the run only looks as if its code were running.
            group.propose(.reportTrouble(.init(report))) { _ in session.proposalCount -= 1 }
        }
        for release in request.releases where session.holds(release.runID, release.epoch) {
            if session.didRelease(release.runID) { propose(release, of: session, request.stream) }
        }
        session.wait(call)
        keeper.didPoll(session)
    }

    private func takeSignOfLife(_ key: SessionKey, in namespace: Namespace, _ call: any ServiceCall) {
        guard keeper.leads, let worker = engine.liveWorker(digest: Digest.sha256(key.secret), in: namespace.number),
            keeper.didHear(from: worker.owner)
        else { return failAsLapsed(call) }
        call.respond(ExchangeRunsResponse())
    }

    private func propose(_ numbered: NumberedCommand, of session: WorkerSession, _ stream: UInt64) {
        func refuse(_ kind: OutcomeKind, _ reason: String) {
            session.add(ProposalOutcome(number: numbered.number, kind: kind, reason: reason), to: stream)
        }
        guard let command = numbered.command, let (run, epoch) = command.runOfWorker else {
            return refuse(.refused, "a worker may propose only what the code of a run does")
        }
        guard session.holds(run, epoch) else { return refuse(.lost, "the worker does not own the run in this epoch") }
        if let problem = command.problemOfWorker(engine.limits) { return refuse(.refused, problem) }
        session.proposalCount += 1
        group.propose(command) { result in
            session.proposalCount -= 1
            session.add(ProposalOutcome(number: numbered.number, result), to: stream)
        }
    }

    private func propose(_ release: RunRelease, of session: WorkerSession, _ stream: UInt64) {
        let move = ExecutionCommand.MoveRun(
            run: release.runID.index, epoch: release.epoch, parkedEventCount: release.parkedEventCount,
            isUnexecuted: release.isUnexecuted)
        group.propose(.moveRun(move)) { result in
            if case .success(.done) = result { return }
            _ = workflows.node.clock.schedule(after: .milliseconds(workflows.node.limits.node.reconcileMilliseconds)) {
                guard session.streamNumber == stream, session.holds(release.runID, release.epoch) else { return }
                propose(release, of: session, stream)
            }
        }
    }
}
