import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import RaftoralRuntime
import RaftoralTelemetry

/// A worker as the owner of runs in one shard: their mirrors, their runtime and the lease. It outlasts the streams of its session, so
/// an election interrupts no step. It makes no calls.
///
/// A run leaves by a release: when it has only waited for a while, or at once if room is short; when the leader recalls it; and when
/// the worker stops. No step of it is open then.
final class Registration {
    /// For how long a run that only waits stays in its worker.
    private static let idleMilliseconds: UInt64 = 5_000
    /// Further time for each of its records, because the next owner has to replay them.
    private static let idleMillisecondsPerRecord: UInt64 = 10
    private static let sweepMilliseconds: UInt64 = 1_000
    /// A turn ends after so many commands. Otherwise all runs travel in one batch, and worker and node wait for each other in turn.
    private static let turnCommandCount = 16

    private struct Stay {
        var changedAt: Nanoseconds
        /// An operator's pause has kept it from executing ever since it came.
        var isUnexecuted: Bool
    }

    let owner: NodeID
    let lease: WorkerLease
    var outbox = Outbox()
    /// Hears that there may be something to send, or to release.
    var onChange: () -> Void = {}
    /// Not 0: the shard wants to execute suspects alone on this worker.
    private(set) var trial: UInt64 = 0
    /// The trial of another shard has the worker, so no run stays here.
    var isYielding = false {
        didSet { if isYielding, !oldValue { for id in runs.ids { _ = leaving.insert(id) } } }
    }
    private let context: WorkerContext
    private let runs = HeldRuns()
    private var stays: [RunID: Stay] = [:]
    /// These begin no attempt, and are released when their open steps are recorded.
    private var leaving = ChunkedSortedSet<RunID>()
    /// These have come to rest, and may not wait here.
    private var resting: [RunID] = []
    private var sweep: (any ScheduledTimer)?
    private(set) lazy var runtime = makeRuntime()

    init(_ owner: NodeID, _ context: WorkerContext) {
        self.owner = owner
        self.context = context
        lease = WorkerLease(context.clock)
    }

    /// The runs of which a new stream has to tell.
    var heldIDs: [RunID] { runs.ids + outbox.unconfirmed.keys.ordered() }
    var isEmpty: Bool { runs.count == 0 && outbox.unconfirmed.isEmpty }
    var runCount: Int { runs.count }

    private var isCrowded: Bool {
        runs.count - runtime.slotlessRunCount > context.runCountMax / 4 * 3
            || runs.byteCount > context.byteCountMax / 4 * 3
    }

    /// A suspect that waited here would keep the worker from other runs.
    private func mayNotWait(_ id: RunID) -> Bool { isCrowded || runs[id]?.conditions.isAlone == true }

    private func makeRuntime() -> WorkflowRuntime {
        let environment = context.environment
        let runtime = WorkflowRuntime(
            node: owner, incarnation: 1, runs: runs, registry: context.registry, executor: environment.executor,
            stepExecutor: environment.stepExecutor, clock: environment.workflowClock ?? environment.clock,
            random: SeededRandom(seed: context.random.next()), limits: context.limits.workflow
        ) { [weak self] in self?.propose($0, $1) }
        func log(_ message: StaticString) -> (RunID, String) -> Void {
            { [runs, context] id, reason in
                runs.run(id).map { context.log(.warning, message, of: $0, ["reason": "\(reason)"]) }
            }
        }
        runtime.onMessage = log("a run does not advance")
        runtime.onMisuse = log("a call of a workflow did nothing")
        runtime.encodesFailures = { true }
        runtime.admitsAttempt = { [lease] in lease.isValid }
        runtime.isFrozen = { [weak self] id in
            self.map { $0.leaving.contains(id) || $0.runs[id]?.conditions.isFrozen != false } ?? true
        }
        runtime.awaitsRelease = { [runs] in runs[$0]?.conditions.awaitsRelease != false }
        runtime.objects = ObjectAccess(environment) { [context] _, object in
            try await context.channel.call(
                ObjectServicePath.readObject, ReadObjectRequest(object, in: context.namespace), ReadObjectResponse.self,
                kind: .read,
                timeout: ObjectAccess.readTimeout
            ).payload
        }
        runtime.onTrouble = { [weak self] in self?.report($2, at: $1, of: $0) }
        runtime.onOnlyWaits = { [weak self] in self?.didRest($0) }
        runtime.onVacated = { [weak self] in self?.release($0, isParked: true) }
        return runtime
    }

    // MARK: - From the runtime

    private func propose(_ command: Command, _ completion: @escaping Outbox.Completion) {
        let (byteCount, byteCountMax) = (command.encoded().count, context.limits.node.commandByteCountMax)
        // The node would refuse the whole call, with the commands of all other runs.
        guard byteCount <= byteCountMax else {
            let reason =
                "the command has \(byteCount) bytes, and this worker's node.commandByteCountMax is \(byteCountMax)"
            return completion(ProposalOutcome(.failure(.tooLarge(reason))))
        }
        outbox.add(command, byteCount: byteCount, completion)
        if outbox.unsentCount.isMultiple(of: Self.turnCommandCount) {
            runtime.yieldLoop(until: context.environment.turns)
        }
        onChange()
    }

    private func report(_ trouble: RunTrouble?, at position: UInt32, of run: WorkflowRun) {
        var report = TroubleReport(runID: run.id, epoch: run.epoch, position: position)
        if let trouble {
            let byteCountMax = context.limits.workflow.failureByteCountMax
            report.failureCount = max(1, trouble.failureCount)
            report.step = shortened(trouble.step, byteCountMax: byteCountMax)
            report.errorType = shortened(trouble.errorType, byteCountMax: byteCountMax)
            report.message = shortened(trouble.message, byteCountMax: byteCountMax)
            report.isOverdue = trouble.isOverdue
        }
        outbox.add(report)
        onChange()
    }

    private func didRest(_ id: RunID) {
        guard mayNotWait(id) else { return }
        resting.append(id)
        onChange()
    }

    // MARK: - From the session

    func beginStream(_ limits: MirroredLimits) {
        runs.replicatedLimits = limits.applied(to: context.limits.workflow)
    }

    func endStream() {
        runs.dropPages()
        for completion in outbox.restart() { completion(ProposalOutcome(kind: .again)) }
    }

    /// - Parameter answer: the next one of the stream.
    func take(_ answer: ExchangeRunsResponse) throws(RunMirror.Mismatch) {
        trial = answer.trial
        for id in answer.goneRunIDs {
            outbox.confirmRelease(of: id)
            drop(id)
        }
        var effects: [Effect] = []
        let now = context.clock.now
        for page in answer.deltas {
            if let mirror = try runs.take(page, &effects) {
                admit(mirror, at: now)
            } else if let run = runs.run(page.run), let stay = stays[page.run] {
                stays[page.run] = Stay(changedAt: now, isUnexecuted: stay.isUnexecuted && run.isPaused)
            }
        }
        runtime.handle(effects)
        for outcome in answer.outcomes { outbox.takeCompletion(of: outcome.number)?(outcome) }
        for id in answer.recalledRunIDs where runs[id] != nil { _ = leaving.insert(id) }
        if sweep == nil { scheduleSweep() }
    }

    private func admit(_ mirror: RunMirror, at now: Nanoseconds) {
        let run = mirror.run
        if outbox.unconfirmed[run.id]?.epoch == run.epoch { return runs.remove(run.id) }
        outbox.confirmRelease(of: run.id)
        leaving.remove(run.id)
        let isRefused = context.isStopping || isYielding
        stays[run.id] = Stay(changedAt: now, isUnexecuted: run.isPaused || isRefused)
        if isRefused { release(run.id, isParked: false) } else { runtime.adopt(mirror) }
    }

    /// From now on no attempt begins, and each run is released as soon as it can be.
    func beginStop() {
        _ = runtime.finishSteps()
        for id in runs.ids { _ = leaving.insert(id) }
    }

    /// Ends every execution without a word to the cluster.
    func end() {
        lease.revoke()
        sweep.take()?.cancel()
        runtime.stop()
        outbox = Outbox()
    }

    // MARK: - Releases

    /// Called at the end of a turn, when the code has got all that has come.
    func releaseWhatIsDue() {
        for id in resting where mayNotWait(id) { _ = runtime.release(id) }
        resting.removeAll(keepingCapacity: true)
        var settled: [RunID] = []
        leaving.ascending { id in
            if runtime.isSettled(id) { settled.append(id) }
            return true
        }
        for id in settled {
            // One that only waits is parked, and `onVacated` follows.
            _ = runtime.release(id)
            if runtime.isSettled(id) { release(id, isParked: false) }
        }
    }

    private func scheduleSweep() {
        guard runs.count > 0 else { return }
        sweep = context.clock.schedule(after: .milliseconds(Self.sweepMilliseconds)) { [weak self] in
            self?.sweep = nil
            self?.parkIdleRuns()
            self?.scheduleSweep()
        }
    }

    private func parkIdleRuns() {
        let now = context.clock.now
        for id in runs.ids {
            guard let run = runs.run(id), let stay = stays[id] else { continue }
            let idle = Self.idleMilliseconds + Self.idleMillisecondsPerRecord * UInt64(run.recordCount)
            guard mayNotWait(id) || now >= stay.changedAt + .milliseconds(idle) else { continue }
            if stay.isUnexecuted { release(id, isParked: true) } else { _ = runtime.release(id) }
        }
        onChange()
    }

    private func release(_ id: RunID, isParked: Bool) {
        guard let mirror = runs[id] else { return }
        outbox.add(
            RunRelease(
                runID: id, epoch: mirror.run.epoch, parkedEventCount: isParked ? mirror.conditions.eventCount : 0,
                isUnexecuted: stays[id]?.isUnexecuted == true && !context.hasSeenHalving))
        drop(id)
        onChange()
    }

    private func drop(_ id: RunID) {
        runs.remove(id)
        stays[id] = nil
        leaving.remove(id)
        runtime.handle([.forgotten(id)])
    }
}
