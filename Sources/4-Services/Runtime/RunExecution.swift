import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

// A run's tasks wait at every step. Each wait is taken out of `waits` before it is resumed; builds for tests check that.
#if DEBUG
private typealias RunContinuation<Value> = CheckedContinuation<Value, any Error>
private func withRunContinuation<Value>(_ body: (RunContinuation<Value>) -> Void) async throws -> Value {
    try await withCheckedThrowingContinuation(body)
}
#else
private typealias RunContinuation<Value> = UnsafeContinuation<Value, any Error>
private func withRunContinuation<Value>(_ body: (RunContinuation<Value>) -> Void) async throws -> Value {
    try await withUnsafeThrowingContinuation(body)
}
#endif

/// One node's execution of a run in one epoch: the user's function, replayed against the recorded history.
///
/// `RunCalls` gives each call its position. What is recorded is delivered to the function one record at a time, in
/// the order of the log, and each only when the function has come to rest after the one before: so the function
/// takes the same way whenever and wherever it is executed, parallel steps included.
final class RunExecution {
    enum State: Equatable {
        case running
        /// The function has returned, and how the run ends is being proposed; or the run stalls.
        case concluding
        /// Somebody else has the run, or nobody any more.
        case stopped
    }

    private struct Delivery: Comparable {
        var index: LogIndex
        var position: UInt32

        static func < (left: Delivery, right: Delivery) -> Bool {
            (left.index, left.position) < (right.index, right.position)
        }
    }

    private enum Wait {
        case record(RunContinuation<HistoryEvent>, outlastsTask: Bool)
        /// For `wake`, or for the timer. The code sees nothing of it.
        case change(RunContinuation<Void>, (any ScheduledTimer)?, outlastsTask: Bool)
    }

    let run: WorkflowRun
    let id: RunID
    let epoch: Epoch
    let executor: RunExecutor
    let runtime: WorkflowRuntime
    /// As they were when the execution began. The machine refuses what is above its own.
    let limits: WorkflowLimits
    private(set) var state = State.running
    private var hasStalled = false
    private var task: Task<Void, Never>?
    private var hasTask = true
    let branches = Branches()
    let calls: RunCalls
    var refusedCallCount = 0
    /// End when the code has come to rest.
    var gapWaits: [WaitID] = []
    /// Below `firstDelayID`: the position whose record is waited for.
    private var waits: [WaitID: Wait] = [:]
    private var nextDelayID = RunExecution.firstDelayID
    private var deliveries = ChunkedSortedSet<Delivery>()
    /// Retries of proposals that wait for their time.
    var retries: [UInt64: any ScheduledTimer] = [:]
    var nextRetryID: UInt64 = 0

    /// Bodies of steps that have begun and not ended.
    var openBodyCount = 0
    /// Attempts, and checkpoints on their way. A graceful stop waits for them.
    var unfinishedWorkCount = 0
    /// The one that has begun last.
    var lastStep: (position: UInt32, keyNumber: UInt64)?
    var hasSagas = false
    var openWork = OpenWork()
    var objects = ObjectWork()
    /// Compensations that have failed for good, and of which no error has told.
    var failedCompensations: [StepFailed] = []
    /// The reasons to need no execution slot: a pause, and the waits of its steps for the ends of other runs.
    private var slotReleaseCount = 0
    var pause = RunPause()
    /// By the names of step queues.
    var slotLines: [UTF8Key: SlotLine] = [:]
    /// The delays between attempts, which the run's cancellation ends.
    var backoffWaits: Set<WaitID> = []
    /// Calls that wait for what the cluster brings: a time, a signal, the end of what others do.
    var openWaits: Set<UInt32> = []
    /// Those of them that the cancellation of the run does not end.
    var shieldedWaits: Set<UInt32> = []
    /// Only in a check: the lengths that the code has given its waits, by position.
    var askedLengths: [UInt32: WaitLength] = [:]
    var messageWaits = MessageWaits()
    var watch = WaitWatch()
    var validators = UpdateValidators()
    /// The delays of sagas that wait for the end of what they have withdrawn.
    var withdrawalWaits: [WaitID] = []
    /// Waits that were cancelled before they were proposed, and so never end in the history.
    var irrevocablePositions: Set<UInt32> = []
    /// Of the values that the function has received, as they are stored.
    var deliveredByteCount = 0
    /// The newest entry whose record the function has received.
    var deliveredIndex: LogIndex = 0
    var earlyOutcome: EarlyOutcome?
    var stepReplay = StepReplay()
    /// An earlier execution may have had other code, and have received the records up to this entry. Nil: there was none.
    let executedIndex: LogIndex?
    var patches = Patches()
    var markers = Markers()
    let codec: (any PayloadCodec)?
    let store: (any PayloadStore)?
    /// Each step asks this, and a comparison with nil would copy the codec or the store.
    let hasCodec: Bool
    let hasStore: Bool
    var largeValues = LargeValues()
    /// For the steps whose last attempts have emitted, by position.
    var streamSenders: [UInt32: StreamSender] = [:]
    /// Nil without a tracer, and once it has ended.
    var span: (any RunSpan)?
    var spanTrace: TraceContext?

    private static let firstDelayID: UInt64 = 1 << 32
    /// Stands in the deliveries for the request to end.
    private static let cancellation = UInt32.max
    /// The function has been told to end: it gets no further than to undo what it has done.
    private(set) var isCancelled = false
    let definition: WorkflowDefinition

    init(run: WorkflowRun, runtime: WorkflowRuntime, definition: WorkflowDefinition, executedIndex: LogIndex?) {
        self.run = run
        self.executedIndex = executedIndex
        codec = runtime.codec
        store = runtime.store
        hasCodec = runtime.codec != nil
        hasStore = runtime.store != nil
        self.definition = definition
        self.runtime = runtime
        limits = runtime.limits
        id = run.id
        epoch = run.epoch
        calls = RunCalls(run, branches, definition.strictness)
        executor = RunExecutor(run, scheduler: runtime.scheduler)
        calls.readHistory(for: self)
    }

    func start() {
        executor.execution = self
        beginSpan()
        if let mistake = definition.mistake { runtime.onMisuse?(id, mistake) }
        if loadsArgument(then: { [self] in launch(with: $0 ? run.input : nil) }) { return }
        guard isInStore(run.input) else { return launch(with: run.input) }
        load(run.input) { [self] in launch(with: try? $0?.get()) }
    }

    /// - Parameter stored: nil if the execution has stopped.
    private func launch(with stored: Payload?) {
        let context = WorkflowContext(self)
        let execution = LoopBound(self, to: executor.scheduler.loop)
        let (input, trace) = (stored.flatMap { decoded($0, of: "the input") }, run.trace)
        let body = definition.body
        // Detached: the task that has made room for this run may have task-local values of another one.
        task = Task.detached(executorPreference: executor) { [executor] in
            let outcome: Result<Payload, any Error>
            do {
                guard let input else { throw CancellationError() }
                let result = try await FatalRuns.$suspect.withValue(executor) {
                    try await TraceContext.$current.withValue(trace) { try await body(context, input) }
                }
                outcome = .success(result)
            } catch {
                outcome = .failure(error)
            }
            execution.value.returned(outcome)
        }
        if run.cancelIndex > 0 { cancelRequested() }
        followAdmittedUpdates()
    }

    /// Delivers the request in the order of the log, like all that is recorded. It ends the waits of the function. A step that has
    /// begun completes: its effect may exist already, and a saga can only undo what is recorded.
    func cancelRequested() {
        guard !isCancelled, deliveries.insert(Delivery(index: run.cancelIndex, position: Self.cancellation)) else {
            return
        }
        executor.scheduler.wake(executor)
    }

    /// A wait that is not recorded yet ends at once.
    var isBeforeCancellation: Bool { run.cancelIndex > 0 && !isCancelled }

    /// Ends the execution without a word to the cluster: the tasks are cancelled and whatever they wait for throws.
    func stop() {
        guard state != .stopped else { return }
        state = .stopped
        endSpan(outcome: "open")
        for retry in retries.keys.ordered() { retries[retry]?.cancel() }
        retries.removeAll()
        stopTransfers()
        endEarlyOutcome()
        cancelTasks()
    }

    func cancelTasks() {
        watch.reset()
        branches.turns?.releaseAll()
        task?.cancel()
        for wait in waits.keys.ordered() { cancel(wait) }
    }

    // MARK: - Called by the context, in the run's tasks

    var isRunning: Bool { state == .running }
    /// The code is only checked against what is recorded.
    var isCheck: Bool { runtime.onRest != nil }
    var hasRecordedItsSteps: Bool { unfinishedWorkCount == 0 && retries.isEmpty }
    var hasWaits: Bool { !waits.isEmpty }
    var areAllWaitsRecorded: Bool { waits.keys.allSatisfy { $0.position.map { run.hasRecord(at: $0) } == true } }
    /// The calling task is the only one that can advance, and the code has received all that is recorded.
    var hasNothingElseToDo: Bool {
        waits.isEmpty && deliveries.isEmpty && openBodyCount == 0 && hasRecordedItsSteps && markers.areRecorded
            && calls.gate == nil && branches.turns?.precedes(LogIndex(.max)) != true
            && !executor.scheduler.hasItems(executor)
    }

    /// A replay that checks the code does nothing that is not recorded: it waits for it, and it never comes.
    func isRecorded(_ position: UInt32) -> Bool { run.hasRecord(at: position) || isCheck }

    /// Waits until the position is recorded and it is its turn.
    func record(at position: UInt32, outlastsTask: Bool = false) async throws -> HistoryEvent {
        guard openWork.children.contains(position) else {
            return try await delivery(at: position, outlastsTask: outlastsTask)
        }
        return try await endOfChild(at: position)
    }

    /// As `record(at:)`, but a cancellation leaves a child alone.
    func delivery(at position: UInt32, outlastsTask: Bool) async throws -> HistoryEvent {
        try await suspend(as: WaitID(position), outlastsTask: outlastsTask) { continuation in
            waits[WaitID(position)] = .record(continuation, outlastsTask: outlastsTask)
            recordEvent(at: position)
        }
    }

    /// Waits for `wake`, or until the engine has changed something at the position.
    func waitForChange(as wait: WaitID, outlastsTask: Bool = false) async throws {
        try await suspend(as: wait, outlastsTask: outlastsTask) {
            waits[wait] = .change($0, nil, outlastsTask: outlastsTask)
        }
    }

    /// - Parameter outlastsTask: the cancellation of the task does not end the wait.
    private func suspend<Value>(
        as wait: WaitID, outlastsTask: Bool = false, _ begin: (RunContinuation<Value>) -> Void
    ) async throws -> Value {
        if outlastsTask, isRunning { return try await withRunContinuation(begin) }
        let executor = executor
        return try await withTaskCancellationHandler {
            try await withRunContinuation { continuation in
                // Cancelled before this runs, the task would not be found by who cancels it.
                guard isRunning, !Task.isCancelled else {
                    return continuation.resume(throwing: CancellationError())
                }
                begin(continuation)
            }
        } onCancel: {
            executor.scheduler.enqueue(.cancel(wait), on: executor)
        }
    }

    /// As `record(at:)`, for a signal or an update. It may return what a cancelled wait of the same name got.
    func message(_ kind: HistoryEventKind, _ name: String, at position: UInt32) async throws -> HistoryEvent {
        var received: HistoryEvent?
        for earlier in messageWaits.begin(kind, name, at: position) { recordEvent(at: earlier) }
        defer {
            messageWaits.end(at: position, received: received)
            if isRunning { recordEvent(at: position) }
        }
        let record = try await record(at: position)
        received = record
        return record
    }

    func makeDelayID() -> WaitID {
        nextDelayID += 1
        return WaitID(rawValue: nextDelayID - 1)
    }

    /// Waits by the node's clock. Not durable.
    func delay(_ duration: Nanoseconds) async throws { try await delay(duration, as: makeDelayID()) }

    func delay(_ duration: Nanoseconds, as wait: WaitID, outlastsTask: Bool = false) async throws {
        try await suspend(as: wait, outlastsTask: outlastsTask) { continuation in
            let timer = runtime.clock.schedule(after: duration) { [weak self] in self?.wake(wait) }
            waits[wait] = .change(continuation, timer, outlastsTask: outlastsTask)
        }
    }

    /// The time is up, or nobody has to wait for it any more.
    func wake(_ wait: WaitID) {
        guard case .change(let continuation, let timer, _) = waits[wait] else { return }
        waits[wait] = nil
        timer?.cancel()
        continuation.resume()
    }

    func report(_ trouble: RunTrouble?, at position: UInt32) { runtime.onTrouble?(run, position, trouble) }

    /// Stops here until a human has looked: the code cannot continue from what is recorded.
    /// Returns the error for the call that has found it out.
    @discardableResult
    func stall(_ stall: Stall) -> CancellationError {
        if isRunning { stallInsteadOfEnd(stall) }
        return CancellationError()
    }

    /// As `stall`, also when the end of the run is being proposed.
    func stallInsteadOfEnd(_ stall: Stall) {
        guard state != .stopped, !hasStalled else { return }
        hasStalled = true
        state = .concluding
        let reason = runtime.bounded(stall.cause.rawValue + stall.rest)
        runtime.log(id, reason)
        propose(.stall(Command.Stall(run: id, epoch: epoch, reason: reason))) { $0.judge($1) }
        cancelTasks()
    }

    // MARK: - Called on the loop

    /// A record has appeared: its waiter, if there is one, gets it when its turn comes.
    func recordEvent(at position: UInt32) {
        if earlyOutcome != nil { followEarlyOutcome(at: position) }
        if !withdrawalWaits.isEmpty { wakeWithdrawals() }
        if !markers.areRecorded { followMarkers(at: position) }
        switch waits[WaitID(position)] {
        case .change: return wake(WaitID(position))
        case .record: break
        case nil: if !messageWaits.abandoned.contains(position) { return }
        }
        guard let index = run.completingIndex(at: position) else { return }
        if deliveries.insert(Delivery(index: index, position: position)) {
            executor.scheduler.wake(executor)
        }
    }

    /// The only task awaits an actor. It gets no cancellation before it is back, because its next step may have begun in an earlier
    /// execution. Steps beside other tasks announce themselves instead.
    private var isAway: Bool {
        run.format.recordsTurns && !branches.hasForked && !branches.root.isInCall && waits.isEmpty
    }

    /// Tells the run's tasks, which are at rest, the next record. False when there is none to tell.
    func deliverNext() -> Bool {
        sendEarlyOutcome()
        guard earlyOutcome == nil, !run.isPaused, !largeValues.isLoading else { return false }
        while !isContinuing, !isAway, let next = deliveries.first, calls.gate?.delays(next.index) != true,
            turns?.precedes(next.index) != true
        {
            if stepReplay.isDue, continueFromReplay() { return true }
            deliveries.remove(next)
            if next.position == Self.cancellation {
                isCancelled = true
                for wait in backoffWaits.ordered() { wake(wait) }
                for position in openWaits.subtracting(shieldedWaits).ordered() { cancel(WaitID(position)) }
                giveUpContinuation()
                return true
            }
            guard var record = run.record(at: next.position) else { continue }
            let byteCount = record.value.map(weight) ?? 0
            guard loadValue(of: &record) else {
                _ = deliveries.insert(next)
                return false
            }
            guard !messageWaits.holds(record, in: run.format),
                let receiver = record.kind.isMessage ? messageWaits.receiver(of: record) : record.position,
                case .record(let continuation, _) = waits[WaitID(receiver)]
            else { continue }
            if let doubt = calls.gate?.calls.doubt(aboutDelivering: receiver) {
                stall(doubt)
                return true
            }
            waits[WaitID(receiver)] = nil
            calls.gate?.didDeliver(receiver)
            deliveredIndex = max(deliveredIndex, next.index)
            deliveredByteCount += byteCount
            if !hasCodec || decode(&record) {
                continuation.resume(returning: record)
            } else {
                continuation.resume(throwing: CancellationError())
            }
            return true
        }
        if let hasWork = turns?.advance(before: deliveries.first?.index) { return hasWork }
        if let gate = calls.gate { return gate.rest(isDelayed: !isContinuing && !deliveries.isEmpty) }
        if gapWaits.isEmpty { return false }
        for wait in gapWaits { wake(wait) }
        gapWaits = []
        return true
    }

    /// The run's tasks wait, or a timer that they wait for has started.
    func didBecomeIdle() {
        guard !largeValues.isLoading else { return runtime.onRest?(self) ?? () }
        settleOpenWork()
        watchWaits()
        if !openWaits.isEmpty, openWaits.count == waits.count, openBodyCount == 0 { runtime.rested(self) }
        runtime.onRest?(self)
    }

    /// True when nothing happens until time passes, or others bring something.
    var isAtRest: Bool {
        guard state != .stopped else { return true }
        guard isRunning, !waits.isEmpty, openBodyCount == 0, retries.isEmpty, !openWork.cancelsChildren else {
            return false
        }
        guard largeValues.isIdle, earlyOutcome == nil else { return false }
        if isContinuing { return unfinishedWorkCount == 0 && executor.scheduler.isIdle(executor) }
        guard deliveries.isEmpty else { return false }
        guard calls.gate?.isWaiting != true, run.admittedUpdates.isEmpty, markers.areRecorded else { return false }
        // The end of a pause that no task waits for is being proposed.
        guard run.pauses.allSatisfy({ $0.value.isRetried || openWaits.contains($0.key) }) else { return false }
        return executor.scheduler.isIdle(executor)
            && waits.keys.allSatisfy { wait in
                wait.position.map {
                    messageWaits.heldTimers.contains($0)
                        || run.record(at: $0)?.isPending
                            ?? (isPaused(at: $0) || awaitsSlot(at: $0) || run.openSteps[$0]?.isDelayed == true)
                } ?? true
            }
    }

    func releaseSlot() {
        slotReleaseCount += 1
        if slotReleaseCount == 1 { runtime.releaseSlot(self) }
    }

    func reacquireSlot() {
        slotReleaseCount -= 1
        if slotReleaseCount == 0 { runtime.reacquireSlot(self) }
    }

    /// True when nothing happens until the cluster brings what the function waits for: the execution can be thrown away, replay brings it back.
    var onlyWaits: Bool {
        // The run may have events whose effects have not reached the execution yet. Nothing would wake it for them after a crash.
        if isBeforeCancellation || messageWaits.abandoned.contains(where: { run.completingIndex(at: $0) != nil }),
            !runtime.parksOverEvents
        {
            return false
        }
        return isRunning && openWaits.count == waits.count && isAtRest && waits.keys.allSatisfy { $0.position != nil }
    }

    /// The task may have gone on to a wait that outlasts its cancellation, under the same id.
    func didCancelTask(of wait: WaitID) {
        switch waits[wait] {
        case .record(_, outlastsTask: false), .change(_, _, outlastsTask: false): cancel(wait)
        default: return
        }
    }

    private func cancel(_ wait: WaitID) {
        switch waits.removeValue(forKey: wait) {
        case .record(let continuation, _): continuation.resume(throwing: CancellationError())
        case .change(let continuation, let timer, _):
            timer?.cancel()
            continuation.resume(throwing: CancellationError())
        case nil: break
        }
    }

    // MARK: - The end

    func didEndTask() {
        if hasTask { runtime.taskEnded(of: id) }
        hasTask = false
    }

    func conclude(
        _ status: WorkflowStatus, _ result: Payload?, failure: String, next: NextRun? = nil, isFinal: Bool = false
    ) {
        var end = Command.End(
            run: id, epoch: epoch, status: status, result: result, failure: failure, next: next, isFinal: isFinal)
        if status == .completed {
            end.state = objects.newState
            end.clearsState = objects.newState == nil && objects.clearedState != nil
        }
        if next == nil { end.unreadPositions = reportUnreadSignals() }
        guard let command = encoded(.end(end)) else { return }
        state = .concluding
        endSpan(outcome: next == nil ? status.description : "continued", failure: status == .failed ? failure : nil)
        propose(end: command)
    }
}
