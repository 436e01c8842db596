import RaftoralBase
import RaftoralLibC
import RaftoralModel
import RaftoralTelemetry
import Synchronization

/// Runs the jobs of one run's tasks, first come first served, on the loop.
///
/// A queue of its own makes two things possible that replay depends on. What the run's tasks do next depends only on
/// what the run has received, not on what else the loop is doing; and it is known when the run has come to rest, so
/// that it can be told one thing at a time.
final class RunExecutor: TaskExecutor {
    enum Item {
        /// `isForeign`: it has come while the run did not have the loop.
        case job(UnownedJob, Branches.Owner, isForeign: Bool)
        /// The task that waits there was cancelled. In the queue like a job, so that it comes in its order.
        case cancel(WaitID)
    }

    let scheduler: RunScheduler
    let run: RunID
    let workflowID: String
    let workflowType: String
    let uuid: String
    let epoch: Epoch
    fileprivate let activity: TrapSuspects.Activity
    /// For the attempts that wait for a thread.
    let isPaused = Atomic(false)
    // Set by the first job, before any other exists. All jobs of a task have its address, which saves asking for its id.
    nonisolated(unsafe) private var rootJob: UInt = 0
    // Guarded by the scheduler's lock.
    nonisolated(unsafe) fileprivate var items: Deque<Item> = []
    nonisolated(unsafe) fileprivate var isReady = false
    /// Whose bodies have begun on the loop and not ended.
    nonisolated(unsafe) fileprivate var steps: [String] = []
    // Used on the loop only. Nil once the run's task has ended.
    nonisolated(unsafe) var execution: RunExecution?
    /// Jobs that have come while the run had the loop.
    nonisolated(unsafe) private(set) var ownJobCount = 0

    init(_ run: WorkflowRun, scheduler: RunScheduler) {
        self.scheduler = scheduler
        self.run = run.id
        workflowID = run.workflowID
        workflowType = run.type
        uuid = run.uuid
        epoch = run.epoch
        activity = TrapSuspects.Activity(run)
        scheduler.fatalRuns?.suspects.add(activity)
    }

    deinit { scheduler.fatalRuns?.suspects.remove(activity) }

    /// Code that awaits something outside the run is as busy as the body of a step.
    fileprivate func noteActivity(hasLoop: Bool) {
        let isAway = execution.map { $0.openBodyCount > 0 || !$0.hasWaits } ?? false
        activity.set(isBusy: hasLoop || isAway, recordCount: execution?.run.recordCount)
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        let address = unsafeBitCast(job, to: UInt.self)
        guard rootJob != 0 else {
            rootJob = address
            return scheduler.enqueue(.job(job, .root, isForeign: false), on: self)
        }
        let owner = address == rootJob ? .root : Branches.Owner(job)
        let hasLoop = scheduler.isRunning(self)
        if hasLoop {
            ownJobCount &+= 1
            execution?.branches.didEnqueue(owner)
        }
        scheduler.enqueue(.job(job, owner, isForeign: !hasLoop), on: self)
    }
}

/// Gets the ready runs of one runtime onto the loop.
///
/// Unchecked, because jobs may arrive from any thread (a step that comes back from another actor): what they touch
/// is guarded by the lock. `pump` runs on the loop only.
final class RunScheduler: @unchecked Sendable {
    let loop: any LoopExecutor
    /// For the code of runs, which logs from any thread.
    let logger: RaftoralLogger
    let changedValues: ChangedValues
    let fatalRuns: FatalRuns?
    /// The node is about to stop, so no attempt begins.
    let isFinishing = Atomic(false)
    /// Set: after the current run, the others wait for the next of these turns. Used on the loop only.
    var awaitedTurns: (any Turns)?
    private let jobCountPerTurnMax: Int
    private let lock = Lock()
    private var ready: Deque<RunExecutor> = []
    private var isPumpScheduled = false
    /// The run whose code has the loop, and how many pieces of code have had it.
    private var occupant: RunExecutor?
    private var pieceCount: UInt64 = 0
    private var thread = pthread_t()

    init(loop: any LoopExecutor, logger: RaftoralLogger, fatalRuns: FatalRuns?, jobCountPerTurnMax: Int) {
        self.loop = loop
        self.logger = logger
        self.fatalRuns = fatalRuns
        changedValues = ChangedValues(logger: logger)
        self.jobCountPerTurnMax = max(1, jobCountPerTurnMax)
    }

    func enqueue(_ item: RunExecutor.Item, on executor: RunExecutor) {
        lock.lock()
        executor.items.append(item)
        let isFirst = makeReady(executor)
        lock.unlock()
        if isFirst { schedulePump() }
    }

    /// Whether the caller is a part of the run's turn on the loop.
    func isRunning(_ executor: RunExecutor) -> Bool {
        lock.withLock { occupant === executor && thread == pthread_self() }
    }

    /// Lets the run look for something to be told.
    func wake(_ executor: RunExecutor) {
        lock.lock()
        let isFirst = makeReady(executor)
        lock.unlock()
        if isFirst { schedulePump() }
    }

    func hasItems(_ executor: RunExecutor) -> Bool { lock.withLock { !executor.items.isEmpty } }

    /// True when nothing is under way in the run's tasks.
    func isIdle(_ executor: RunExecutor) -> Bool {
        lock.lock()
        defer { lock.unlock() }
        return executor.items.isEmpty && !executor.isReady
    }

    /// True when the pump has to be scheduled. The lock is held.
    private func makeReady(_ executor: RunExecutor) -> Bool {
        if !executor.isReady {
            executor.isReady = true
            ready.append(executor)
        }
        defer { isPumpScheduled = true }
        return !isPumpScheduled
    }

    private func schedulePump() {
        Task.detached(executorPreference: loop) { self.pump() }
    }

    /// A further job ends the wait, too, so a stop needs no turn.
    private func schedulePump(after turns: any Turns) {
        lock.withLock { isPumpScheduled = false }
        var turn: (any TurnRequest)?
        turn = turns.register { [self] in
            turn.take()?.unregister()
            if let next = lock.withLock({ ready.first }) { wake(next) }
        }
        turn?.request()
    }

    func begin(_ step: String, of executor: RunExecutor) { lock.withLock { executor.steps.append(step) } }

    func end(_ step: String, of executor: RunExecutor) {
        lock.withLock {
            if let index = executor.steps.lastIndex(of: step) { executor.steps.remove(at: index) }
        }
    }

    /// Called on any thread.
    var loopOccupant: LoopOccupant? {
        lock.withLock {
            guard let occupant else { return nil }
            return LoopOccupant(
                piece: pieceCount, run: occupant.run, workflowID: occupant.workflowID, type: occupant.workflowType,
                steps: occupant.steps, executor: occupant)
        }
    }

    /// Runs every ready run until it rests and has nothing more to be told, or the turn's share is used up.
    private func pump() {
        var budget = jobCountPerTurnMax
        while budget > 0, let executor = takeReady() {
            run(executor, &budget)
            if budget == 0 { wake(executor) }
            if let turns = awaitedTurns.take() { return schedulePump(after: turns) }
        }
        lock.lock()
        isPumpScheduled = !ready.isEmpty
        let isAgain = isPumpScheduled
        lock.unlock()
        if isAgain { schedulePump() }
    }

    private func run(_ executor: RunExecutor, _ budget: inout Int) {
        executor.noteActivity(hasLoop: true)
        defer {
            lock.withLock { occupant = nil }
            executor.noteActivity(hasLoop: false)
        }
        while budget > 0 {
            if let item = takeItem(executor) {
                budget -= 1
                switch item {
                case .job(let job, let owner, let isForeign):
                    if isForeign, executor.execution?.holds(foreign: item) == true { continue }
                    if executor.execution?.turns?.holds(item) == true { continue }
                    executor.execution?.willRun(owner, isForeign: isForeign)
                    job.runSynchronously(on: executor.asUnownedTaskExecutor())
                case .cancel(let wait): executor.execution?.didCancelTask(of: wait)
                }
            } else if executor.execution?.deliverNext() != true {
                executor.execution?.validateUpdates()
                executor.execution?.didBecomeIdle()
                return
            }
        }
    }

    private func takeReady() -> RunExecutor? {
        lock.lock()
        defer { lock.unlock() }
        guard let executor = ready.popFirst() else { return nil }
        executor.isReady = false
        thread = pthread_self()
        return executor
    }

    private func takeItem(_ executor: RunExecutor) -> RunExecutor.Item? {
        lock.lock()
        defer { lock.unlock() }
        occupant = executor
        pieceCount += 1
        return executor.items.popFirst()
    }
}

extension WorkflowRuntime {
    /// Lets the loop end its turn after the run that has it now, so that what the runs have proposed can leave.
    package func yieldLoop(until turns: any Turns) { scheduler.awaitedTurns = turns }
}
