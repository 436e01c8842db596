import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import Synchronization

/// Executes the runs that this life of this node owns. Confined to the loop.
///
/// It follows the machine: whatever effects say, what it does depends on what the machine holds when it is notified. So it
/// does not matter whether effects come one by one or after a whole batch has been applied.
public final class WorkflowRuntime {
    private let ownLimits: WorkflowLimits
    let clock: any Clock
    let scheduler: RunScheduler
    let transferLine = TransferLine()
    var lastStreamSerial: UInt64 = 0
    /// Runs bodies of steps off the loop; nil: they stay on it.
    let stepExecutor: (any TaskExecutor)?
    private let submit: (Command, @escaping (ProposalOutcome) -> Void) -> Void

    private let node: NodeID
    private let incarnation: Incarnation
    private var runs: any FunctionRuns
    private var registry: WorkflowRegistry
    private var random: SeededRandom
    private var isStopped = false
    private var executions: [RunID: RunExecution] = [:]
    private var queue: Deque<RunID> = []
    private var queued: Set<RunID> = []
    /// The numbers of the requests whose slots were given back without an execution, by position.
    var givenBackSlots: [RunID: [UInt32: UInt32]] = [:]
    /// The runs whose code this node lacks.
    package private(set) var unregistered = UnregisteredRuns()
    /// The runs whose input does not fit the code of this node.
    private var declined: Set<RunID> = []
    /// Runs that were parked while a task was awaiting an actor. They stay until it has come back again.
    private var awaitingActors: Set<RunID> = []
    /// Executions that only waited for the cluster when they were last looked at.
    private var resting = ChunkedSortedSet<RunID>()
    /// Runs whose place went to another run while they only wait.
    private var parked = ChunkedSortedSet<RunID>()
    /// For runs that will execute here: what is known about `RunExecution.executedIndex`. 0: their history has all that was done.
    private var executedIndexes: [RunID: LogIndex] = [:]
    /// The same for executions that a snapshot has ended during a step, in the same epoch.
    private var interrupted: [RunID: LogIndex] = [:]
    private var isFetching = false

    /// Hears of what only this node can tell: why a run does not advance here.
    public var onMessage: ((RunID, String) -> Void)?
    /// Hears of each run that has lost its place while it only waits.
    public var onPark: ((RunID) -> Void)?
    /// Hears when a run may have come to only wait.
    package var onOnlyWaits: ((RunID) -> Void)?
    /// Hears when the tasks of a parked run have ended. Until then one may come back from an actor, with work to do.
    package var onVacated: ((RunID) -> Void)?
    /// Whether all nodes can read a failure that has passed the codec.
    package var encodesFailures: () -> Bool = { false }
    /// Whether all nodes know step queues.
    package var queuesSteps: () -> Bool = { true }
    /// An injected bug.
    package var parksOverEvents = false
    /// Hears of the trouble at a position of a run, and with nil of its end, unless a record at the position ends it.
    package var onTrouble: ((WorkflowRun, _ position: UInt32, RunTrouble?) -> Void)?
    /// Hears when runs begin to wait because as many execute as may.
    public var onFull: (() -> Void)?
    /// Hears of calls of a context that did nothing, because they were made where they cannot be.
    public var onMisuse: ((RunID, String) -> Void)?
    /// The lease check before each attempt of a step. It runs on the thread of the step's body.
    package var admitsAttempt: @Sendable () -> Bool = { true }
    /// No attempt begins while a split may be moving the run, because its next owner would repeat it.
    package var isFrozen: (RunID) -> Bool = { _ in false }
    /// A lost cluster may have made the single attempts of the run, and no operator has released them yet.
    package var awaitsRelease: (RunID) -> Bool = { _ in false }
    /// Workers may have the code of a run in one namespace, and not in another.
    package var namespaceOfRun: (RunID) -> UInt32 = { _ in 0 }
    package var objects = ObjectAccess()
    /// A run that has stopped this node is not executed again.
    package var isBarred: (WorkflowRun) -> Bool = { _ in false }
    /// Set: the code is only checked against what is recorded. Hears of each rest of an execution.
    var onRest: ((RunExecution) -> Void)?
    /// The checked run has ended, so it has passed every place of its code.
    var checksEndedRun = false
    /// Hears of each value that the code hands to others, and of what it is for. Only tests listen.
    var onValue: ((RunExecution, Any, _ title: String) -> Void)?
    /// Hears of each step that is about to pause. Only tests listen.
    package var onPause: ((_ workflowID: String, _ step: String, _ failure: String) -> Void)?
    /// In tests and in development, a run continues from a replay after each step.
    package var replaysSteps = false
    /// Only a test cluster has one.
    package private(set) var probe: ReplayProbe?
    /// Executions that are paused, or wait for other runs. They hold no slot, because other runs may need it.
    private var slotless: Set<RunID> = []
    private var isFull = false
    /// Tasks of executions that have not ended yet, those of stopped executions included.
    public private(set) var taskCount = 0

    /// `propose` gets a command into the group's log and calls back on the loop, at once or later. It is given the
    /// same command again when that fails.
    public init(
        node: NodeID, incarnation: Incarnation, runs: any FunctionRuns, registry: WorkflowRegistry,
        executor: any LoopExecutor, stepExecutor: (any TaskExecutor)? = nil, clock: any Clock, random: SeededRandom,
        limits: WorkflowLimits = WorkflowLimits(),
        propose: @escaping (Command, @escaping (ProposalOutcome) -> Void) -> Void
    ) {
        self.node = node
        self.incarnation = incarnation
        self.runs = runs
        self.registry = registry
        self.clock = clock
        self.random = random
        ownLimits = limits
        submit = propose
        self.stepExecutor = stepExecutor
        scheduler = RunScheduler(
            loop: executor, logger: registry.logger, fatalRuns: registry.fatalRuns,
            jobCountPerTurnMax: limits.jobCountPerTurnMax)
    }

    /// The machine refuses what is above its own, once it has any.
    var limits: WorkflowLimits { runs.replicatedLimits ?? ownLimits }

    var codec: (any PayloadCodec)? { registry.codec }
    var store: (any PayloadStore)? { registry.store }

    func stepQueue(named name: String) -> StepQueue? { registry.declarations.queues[UTF8Key(name)] }

    func wrappers(ofStep name: String) -> ([any StepMiddleware], StepReplacement?) {
        (registry.middleware, registry.replacements[name])
    }

    package func probeReplays(onMistake: @escaping (_ workflowID: String, _ reason: String) -> Void) {
        let probe = ReplayProbe(registry, onMistake: onMistake)
        self.probe = probe
        replaysSteps = true
        onValue = { probe.didHandOver($1, as: $2, in: $0) }
    }

    /// The node takes the run over from an earlier incarnation, which has executed it for no entry after `index`. 0: for none.
    package func willClaim(_ run: RunID, executedThrough index: LogIndex) {
        executedIndexes[run] = min(index, executedIndexes[run] ?? index)
    }

    /// What the machine's effects ask of this node. Effects of entries that were applied before this life of the
    /// node owned the run ask nothing.
    public func handle(_ effects: [Effect]) {
        guard !isStopped else { return }
        for effect in effects {
            switch effect {
            case .execute(let run), .ended(let run), .stalled(let run), .forgotten(let run): reconcile(run)
            case .ownerChanged(let run, let oldOwner, let oldIncarnation):
                parked.remove(run)
                if oldOwner != node || oldIncarnation == incarnation { executedIndexes[run] = nil }
                reconcile(run)
            case .checkpointRecorded(let run, let position): executions[run]?.recordEvent(at: position)
            case .completed(let run, let position):
                executions[run]?.recordEvent(at: position)
                if executions[run] == nil { reconcile(run) }
            case .cancelRequested(let run):
                executions[run]?.cancelRequested()
                if executions[run] == nil { reconcile(run) }
            case .changed(let run):
                executions[run]?.followPause()
                executions[run]?.followAdmittedUpdates()
                if executions[run] == nil { reconcile(run) }
            case .waiting(let run): executions[run]?.didBecomeIdle()
            }
        }
        startQueued()
    }

    /// Takes up what the machine says this life of the node owns: after a machine has been restored.
    public func resume() {
        guard !isStopped else { return }
        for run in runs.runs(ownedBy: node, incarnation) { enqueue(run) }
        startQueued()
    }

    /// Takes up the runs that were passed over while a split had frozen them, or they were barred. Parked ones stay parked.
    package func resumePassedOver() {
        guard !isStopped else { return }
        for run in runs.runs(ownedBy: node, incarnation)
        where executions[run] == nil && !parked.contains(run) && !unregistered.contains(run) && !declined.contains(run)
        { enqueue(run) }
        startQueued()
    }

    /// Other runs take the place of those so far: the group's snapshot came from another node.
    public func replace(_ runs: any FunctionRuns) {
        // An execution has read from the machine that goes; replay on the new one brings it to the same place.
        let interrupted = executions.compactMapValues { $0.unfinishedWorkCount > 0 ? max(1, $0.deliveredIndex) : nil }
        dropAll()
        // A paused run may not have executed since the snapshot before.
        self.interrupted.merge(interrupted) { max($0, $1) }
        self.runs = runs
        resume()
    }

    /// Registers more workflows; runs that waited for them start.
    public func register(_ change: (inout WorkflowRegistry) -> Void) {
        change(&registry)
        let waiting = unregistered.runs { _, _, _ in true } + declined.ordered()
        unregistered = UnregisteredRuns()
        declined.removeAll()
        for id in waiting {
            if let run = runs.run(id), registry.definition(type: run.type, version: run.version) != nil {
                onTrouble?(run, RunTrouble.noPosition, nil)
            }
            enqueue(id)
        }
        startQueued()
    }

    /// Ends every execution without a word to the cluster. Runs stay owned by this node until another takes over.
    public func stop() {
        isStopped = true
        probe?.stop()
        dropAll()
    }

    /// From now on no attempt begins. True when those that have begun have ended, and are recorded.
    package func finishSteps() -> Bool {
        scheduler.isFinishing.store(true, ordering: .relaxed)
        return executions.values.allSatisfy(\.hasRecordedItsSteps)
    }

    /// Whether another owner could take the run now, and would repeat nothing. False for a parked run: see `onVacated`.
    package func isSettled(_ id: RunID) -> Bool {
        guard let execution = executions[id] else { return !parked.contains(id) }
        return execution.hasRecordedItsSteps && scheduler.isIdle(execution.executor)
            && (execution.isRunning || execution.run.isPaused)
    }

    /// The idempotency key of the step that this node has begun last, unless it has a record.
    package func keyOfRunningStep(of id: RunID) -> String? {
        guard let run = executions[id]?.run, let step = executions[id]?.lastStep, !run.hasRecord(at: step.position)
        else {
            return nil
        }
        return StepKeys(run)[step.position, number: step.keyNumber]
    }

    private func dropAll() {
        for run in executions.keys.ordered() { drop(run) }
        queue.removeAll()
        queued.removeAll()
        unregistered = UnregisteredRuns()
        declined.removeAll()
        awaitingActors.removeAll()
        parked = ChunkedSortedSet()
        (executedIndexes, givenBackSlots) = ([:], [:])
    }

    /// True when no run does anything until time passes, or others bring something.
    package var isAtRest: Bool {
        queue.isEmpty && probe?.isIdle != false && executions.values.allSatisfy { $0.isAtRest || $0.restsInPause }
    }

    public var executingRunCount: Int { executions.count }
    public var queuedRunCount: Int { queued.count }
    public var parkedRunCount: Int { parked.count }
    package var slotlessRunCount: Int { slotless.count }

    /// Why a run that this node owns does not execute here; nil when it does, or is none of this node's.
    public func waitingReason(of id: RunID) -> String? {
        if unregistered.contains(id), let run = runs.run(id) {
            return "workflow \"\(run.type)\" version \(run.version) is not registered on node \(node)"
        }
        if parked.contains(id) { return "waits for a timer, a signal or others, without an execution slot" }
        return queued.contains(id) ? "waits for one of \(limits.executingRunCountMax) places to execute" : nil
    }

    // MARK: - Executions

    private func isMine(_ run: WorkflowRun) -> Bool {
        run.status == .running && run.owner == node && run.ownerIncarnation == incarnation && run.stalled.isEmpty
            && run.isDue
    }

    /// Makes what this node does about the run what the machine says.
    private func reconcile(_ id: RunID) {
        let run = runs.run(id).flatMap { isMine($0) ? $0 : nil }
        if let execution = executions[id] {
            if let run, run.epoch == execution.epoch { return }
            drop(id)
        }
        unregistered.remove(id)
        declined.remove(id)
        if run == nil {
            awaitingActors.remove(id)
            (interrupted[id], executedIndexes[id], givenBackSlots[id]) = (nil, nil, nil)
        } else if parked.contains(id) {
            executedIndexes[id] = 0
        }
        parked.remove(id)
        if run != nil { enqueue(id) }
    }

    private func enqueue(_ id: RunID) { if queued.insert(id).inserted { queue.append(id) } }

    private func fetchQueued() {
        guard !isFetching else { return }
        isFetching = true
        runs.fetch(Array(queue.prefix(64))) { [weak self] in
            self?.isFetching = false
            self?.startQueued()
        }
    }

    private func startQueued() {
        while let id = queue.first, makePlace() {
            guard !runs.needsFetch(id) else { return fetchQueued() }
            queue.removeFirst()
            queued.remove(id)
            guard let run = runs.run(id), isMine(run), executions[id] == nil else { continue }
            if run.isPaused { giveBackSlots(of: run) }
            guard !run.isPaused, !isBarred(run) else { continue }
            guard let definition = registry.definition(type: run.type, version: run.version) else {
                unregistered.insert(run, in: namespaceOfRun(id))
                giveBackSlots(of: run)
                let isUnexecuted =
                    (run.format.storesAttempts || !mayHaveExecuted(run)) && run.records.isEmpty && run.openSteps.isEmpty
                if let reason = waitingReason(of: id) { leave(run, because: reason, isUnexecuted: isUnexecuted) }
                continue
            }
            start(
                RunExecution(run: run, runtime: self, definition: definition, executedIndex: takeExecutedIndex(of: run))
            )
        }
        let wasFull = isFull
        isFull = !queue.isEmpty
        if isFull, !wasFull { onFull?() }
    }

    /// It takes the place of the run's present execution, if there is one.
    func start(_ execution: RunExecution) {
        if executions[execution.id] != nil { drop(execution.id) }
        executions[execution.id] = execution
        taskCount += 1
        execution.start()
    }

    /// The run waits for other code. If none of its steps can have begun, it needs no code to be cancelled.
    private func leave(_ run: WorkflowRun, because reason: String, isUnexecuted: Bool) {
        guard run.cancelIndex > 0, isUnexecuted else {
            log(run.id, reason)
            onTrouble?(run, RunTrouble.noPosition, RunTrouble(errorType: RunTrouble.notBegun, message: reason))
            return
        }
        let id = run.id
        let end = Command.End(
            run: id, epoch: run.epoch, status: .cancelled, result: nil,
            failure: run.cancelReason.isEmpty ? "" : bounded(run.cancelReason), next: nil, isFinal: false)
        submit(.end(end)) { [weak self] in if $0.kind != .applied { self?.reconcileLater(id) } }
    }

    func reconcileLater(_ id: RunID) {
        _ = clock.schedule(after: proposalBackoff(failures: .max)) { [weak self] in self?.reconcileOnceFetched(id) }
    }

    /// A run that has left the memory would count as gone, and wait for ever.
    private func reconcileOnceFetched(_ id: RunID) {
        guard !isStopped, runs.needsFetch(id) else { return handle([.execute(id)]) }
        runs.fetch([id]) { [weak self] in self?.reconcileOnceFetched(id) }
    }

    /// Other code comes only with another owner or incarnation.
    private func mayHaveExecuted(_ run: WorkflowRun) -> Bool { run.epoch.rawValue > run.unexecutedEpoch.rawValue &+ 1 }

    private func takeExecutedIndex(of run: WorkflowRun) -> LogIndex? {
        let known = executedIndexes.removeValue(forKey: run.id)
        guard mayHaveExecuted(run), known != 0 else { return interrupted.removeValue(forKey: run.id) }
        return known ?? run.records.reduce(run.cancelIndex) { max($0, $1.index) }
    }

    private func drop(_ id: RunID) {
        resting.remove(id)
        slotless.remove(id)
        executions.removeValue(forKey: id)?.stop()
    }

    /// True when one more run can execute, if need be instead of one that only waits.
    private func makePlace() -> Bool {
        if executions.count - slotless.count < max(1, limits.executingRunCountMax) { return true }
        while let id = resting.first {
            resting.remove(id)
            guard executions[id]?.onlyWaits == true, !awaitingActors.contains(id) else { continue }
            let hasSlot = !slotless.contains(id)
            park(id)
            if hasSlot { return true }
        }
        return false
    }

    private func park(_ id: RunID) {
        drop(id)
        parked.insert(id)
        onPark?(id)
    }

    /// The run is to leave memory. False: it executes, and has to stay.
    public func release(_ id: RunID) -> Bool {
        guard let execution = executions[id] else { return true }
        if execution.onlyWaits, !awaitingActors.contains(id) { park(id) }
        return executions[id] == nil
    }

    // MARK: - Called by executions

    func execution(of id: RunID) -> RunExecution? { executions[id] }

    func propose(_ command: Command, _ completion: @escaping (ProposalOutcome) -> Void) {
        if let probe, let id = command.executedRun, let execution = executions[id] {
            probe.willPropose(command, of: execution)
        }
        submit(command, completion)
    }

    /// The code cannot read the input of a run that has not begun.
    func decline(_ execution: RunExecution, because reason: String) {
        guard executions[execution.id] === execution else { return }
        drop(execution.id)
        declined.insert(execution.id)
        leave(execution.run, because: reason, isUnexecuted: true)
        startQueued()
    }

    /// The machine says that the execution's epoch is over, or the run is.
    func lost(_ execution: RunExecution) {
        guard executions[execution.id] === execution else { return }
        drop(execution.id)
        startQueued()
    }

    /// The execution has taken another way than the history, and nothing has come of that.
    func replay(_ execution: RunExecution) {
        enqueue(execution.id)
        lost(execution)
    }

    func rested(_ execution: RunExecution) {
        guard executions[execution.id] === execution else { return }
        resting.insert(execution.id)
        onOnlyWaits?(execution.id)
        startQueued()
    }

    /// Nothing shows that a task awaits an actor, so its run may have been parked with work to do.
    func didReturnFromActor(_ execution: RunExecution) {
        if executions[execution.id] === execution {
            awaitingActors.remove(execution.id)
            return
        }
        guard parked.contains(execution.id) else { return }
        awaitingActors.insert(execution.id)
        reconcile(execution.id)
        startQueued()
    }

    func releaseSlot(_ execution: RunExecution) {
        guard executions[execution.id] === execution else { return }
        slotless.insert(execution.id)
        startQueued()
    }

    /// At once, though others may have all the places: it has begun already.
    func reacquireSlot(_ execution: RunExecution) {
        guard executions[execution.id] === execution else { return }
        slotless.remove(execution.id)
    }

    func taskEnded(of id: RunID) {
        taskCount -= 1
        if let onVacated, parked.contains(id) { onVacated(id) }
    }

    func reportMisuse(_ run: RunID, _ kind: HistoryEventKind, _ key: String, _ misuse: WorkflowMisuse) {
        onMisuse?(run, "the \(kind) \"\(key)\" was not run: \(misuse)")
    }

    /// Workflow code that has the loop at the moment, as any thread may ask.
    package var loopOccupant: @Sendable () -> LoopOccupant? { { [scheduler] in scheduler.loopOccupant } }

    func log(_ run: RunID, _ message: String) { onMessage?(run, message) }

    func randomNumber() -> UInt64 { random.next() }

    /// 10 ms, doubling up to 1.28 s, less up to a half of it drawn by lot: when the leader is gone, many wait.
    func proposalBackoff(failures: Int) -> Nanoseconds {
        let longest = Nanoseconds.milliseconds(10) << UInt64(min(failures, 7))
        return longest - random.next() % (longest / 2)
    }
}
