import RaftoralBase
import RaftoralMessages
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

/// Something that a task of the run waits for: the record of a position, or a delay.
struct WaitID: NumericIdentifier {
    let rawValue: UInt64

    /// Nil: it is a delay.
    var position: UInt32? { UInt32(exactly: rawValue) }
}

extension WaitID {
    init(_ position: UInt32) { self.init(rawValue: UInt64(position)) }
}

/// One node's execution of a run in one epoch: the user's function, replayed against the recorded history.
///
/// Positions are claimed in the order of the calls. What is recorded is delivered to the function one record at a time, in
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
        case record(RunContinuation<HistoryEvent>)
        case delay(RunContinuation<Void>, any ScheduledTimer)
        /// For the record of a step that may be paused, or for its retry.
        case answer(RunContinuation<Void>)
    }

    let run: WorkflowRun
    let id: RunID
    let epoch: Epoch
    let executor: RunExecutor
    let runtime: WorkflowRuntime
    /// As they were when the execution began. The machine refuses what is above its own.
    let limits: WorkflowLimits
    private(set) var state = State.running
    private var task: Task<Void, Never>?
    var nextPosition: UInt32 = 0
    /// Behind the last record or pause at the start: an earlier execution has come so far.
    private let replayEnd: UInt32
    /// Below `firstDelayID`: the position whose record is waited for.
    private var waits: [WaitID: Wait] = [:]
    private var nextDelayID = RunExecution.firstDelayID
    private var deliveries = ChunkedSortedSet<Delivery>()
    /// Retries of proposals that wait for their time.
    var retries: [UInt64: any ScheduledTimer] = [:]
    var nextRetryID: UInt64 = 0

    /// Bodies of steps that have begun and not ended.
    var openBodyCount = 0
    /// Waits of its steps for the ends of other runs.
    private var runWaitCount = 0
    /// Calls that wait for what the cluster brings: a time, a signal, the end of what others do.
    var openWaits: Set<UInt32> = []
    var messageWaits = MessageWaits()
    /// The delays of sagas that wait for the end of what they have withdrawn.
    var withdrawalWaits: [WaitID] = []
    /// What the cluster could not withdraw.
    var irrevocablePositions: Set<UInt32> = []
    /// Of the values that the function has received, as they are stored.
    private(set) var deliveredByteCount = 0
    /// The newest entry whose record the function has received.
    private(set) var deliveredIndex: LogIndex = 0
    /// An earlier execution may have had other code, and have received the records up to this entry. Nil: there was none.
    let executedIndex: LogIndex?
    var patches = Patches()
    /// The position of the patch marker that is being proposed.
    var unrecordedMarker: UInt32?
    let codec: (any PayloadCodec)?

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
        self.definition = definition
        self.runtime = runtime
        limits = runtime.limits
        id = run.id
        epoch = run.epoch
        replayEnd = run.pauses.keys.reduce(run.records.last.map { $0.position + 1 } ?? 0) { max($0, $1 + 1) }
        executor = RunExecutor(run, scheduler: runtime.scheduler)
    }

    func start() {
        executor.execution = self
        if let mistake = definition.mistake { runtime.onMisuse?(id, mistake) }
        let context = WorkflowContext(self)
        let execution = LoopBound(self, to: executor.scheduler.loop)
        let (input, trace) = (decoded(run.input, of: "the input"), run.trace)
        let body = definition.body
        task = Task(executorPreference: executor) {
            let outcome: Result<Payload, any Error>
            do {
                guard let input else { throw CancellationError() }
                outcome = .success(
                    try await TraceContext.$current.withValue(trace) { try await body(context, input) })
            } catch {
                outcome = .failure(error)
            }
            execution.value.returned(outcome)
        }
        if run.cancelIndex > 0 { cancelRequested() }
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
        for retry in retries.keys.ordered() { retries[retry]?.cancel() }
        retries.removeAll()
        cancelTasks()
    }

    private func cancelTasks() {
        task?.cancel()
        for wait in waits.keys.ordered() { cancel(wait) }
    }

    // MARK: - Called by the context, in the run's tasks

    var isRunning: Bool { state == .running }
    var isReplaying: Bool { nextPosition < replayEnd }

    /// The next position, after having checked that the history does not hold something else there.
    func claim(_ kind: HistoryEventKind, _ key: String) throws -> UInt32 {
        let position = nextPosition
        guard Int(position) < limits.checkpointCountPerRunMax else {
            fail("the run has reached the limit of \(limits.checkpointCountPerRunMax) checkpoints")
            throw CancellationError()
        }
        nextPosition += 1
        // Texts of the log end there.
        guard !key.hasNUL else {
            fail("the name of the \(kind) at position \(position) has a NUL character in it")
            throw CancellationError()
        }
        if let record = run.record(at: position), record.kind != kind || !record.key.isExactly(key) {
            if record.patch?.isDeprecated == true {
                nextPosition = position
                skipDeprecatedPatches()
                return try claim(kind, key)
            }
            stall(
                .nonDeterminism,
                " at position \(position): the history holds the \(record.kind) "
                    + "\"\(record.key)\", the code asks for the \(kind) \"\(key)\"")
            throw CancellationError()
        }
        try requireSamePause(kind, key, at: position)
        return position
    }

    /// A replay that checks the code does nothing that is not recorded: it waits for it, and it never comes.
    func isRecorded(_ position: UInt32) -> Bool { run.hasRecord(at: position) || runtime.onRest != nil }

    /// Waits until the position is recorded and it is its turn.
    func record(at position: UInt32, outlastsTask: Bool = false) async throws -> HistoryEvent {
        try await suspend(as: WaitID(position), outlastsTask: outlastsTask) { continuation in
            waits[WaitID(position)] = .record(continuation)
            recordEvent(at: position)
        }
    }

    /// Waits until the engine has changed something at the position. That is no delivery: the code sees nothing of it.
    func waitForChange(at position: UInt32) async throws {
        try await suspend(as: WaitID(position)) { waits[WaitID(position)] = .answer($0) }
    }

    /// - Parameter outlastsTask: the cancellation of the task does not end the wait.
    private func suspend<Value>(
        as wait: WaitID, outlastsTask: Bool = false, _ begin: (RunContinuation<Value>) -> Void
    ) async throws -> Value {
        let executor = executor
        return try await withTaskCancellationHandler {
            try await withRunContinuation { continuation in
                // Cancelled before this runs, the task would not be found by who cancels it.
                guard isRunning, outlastsTask || !Task.isCancelled else {
                    return continuation.resume(throwing: CancellationError())
                }
                begin(continuation)
            }
        } onCancel: {
            if !outlastsTask { executor.scheduler.enqueue(.cancel(wait), on: executor) }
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

    func delay(_ duration: Nanoseconds, as wait: WaitID) async throws {
        try await suspend(as: wait) { continuation in
            let timer = runtime.clock.schedule(after: duration) { [weak self] in self?.endDelay(wait) }
            waits[wait] = .delay(continuation, timer)
        }
    }

    /// The time is up, or nobody has to wait for it any more.
    func endDelay(_ wait: WaitID) {
        guard case .delay(let continuation, let timer) = waits.removeValue(forKey: wait) else { return }
        timer.cancel()
        continuation.resume()
    }

    func report(_ trouble: RunTrouble?, at position: UInt32) { runtime.onTrouble?(run, position, trouble) }

    /// Stops here until a human has looked: the code cannot continue from what is recorded.
    /// - Parameter rest: continues the text with which the cause begins the reason.
    func stall(_ cause: StallCause, _ rest: String) {
        guard isRunning else { return }
        state = .concluding
        let reason = runtime.bounded(cause.rawValue + rest)
        runtime.log(id, reason)
        propose(.stall(Command.Stall(run: id, epoch: epoch, reason: reason))) { $0.judge($1) }
        cancelTasks()
    }

    // MARK: - Called on the loop

    /// A record has appeared: its waiter, if there is one, gets it when its turn comes.
    func recordEvent(at position: UInt32) {
        if !withdrawalWaits.isEmpty { wakeWithdrawals() }
        if position == unrecordedMarker { return didRecordMarker() }
        if case .answer(let continuation) = waits[WaitID(position)] {
            waits[WaitID(position)] = nil
            return continuation.resume()
        }
        guard let index = run.completingIndex(at: position),
            waits.index(forKey: WaitID(position)) != nil || messageWaits.abandoned.contains(position)
        else { return }
        if deliveries.insert(Delivery(index: index, position: position)) {
            executor.scheduler.wake(executor)
        }
    }

    /// Tells the run's tasks, which are at rest, the next record. False when there is none to tell.
    func deliverNext() -> Bool {
        while let next = deliveries.first {
            deliveries.remove(next)
            if next.position == Self.cancellation {
                isCancelled = true
                for position in openWaits.ordered() { cancel(WaitID(position)) }
                return true
            }
            guard var record = run.record(at: next.position),
                let receiver = record.kind.isMessage ? messageWaits.receiver(of: record) : record.position,
                case .record(let continuation) = waits.removeValue(forKey: WaitID(receiver))
            else { continue }
            deliveredIndex = max(deliveredIndex, next.index)
            deliveredByteCount += record.value?.data.count ?? 0
            if codec != nil, let stored = record.value {
                record.value = decoded(
                    stored, of: "the \(record.kind) \"\(record.key)\" at position \(record.position)")
                guard record.value != nil else {
                    continuation.resume(throwing: CancellationError())
                    return true
                }
            }
            continuation.resume(returning: record)
            return true
        }
        return false
    }

    /// The run's tasks wait, or a timer that they wait for has started.
    func didBecomeIdle() {
        if !openWaits.isEmpty, openWaits.count == waits.count, openBodyCount == 0 { runtime.rested(self) }
        runtime.onRest?(self)
    }

    /// What is recorded and the function has not asked for, although it waits.
    var missed: HistoryEvent? {
        run.records.last { $0.patch?.isDeprecated != true }.flatMap { $0.position >= nextPosition ? $0 : nil }
    }

    /// True when nothing happens until time passes, or others bring something.
    var isAtRest: Bool {
        guard state != .stopped else { return true }
        guard isRunning, !waits.isEmpty, openBodyCount == 0, deliveries.isEmpty, retries.isEmpty else { return false }
        // The end of a pause that no task waits for is being proposed.
        guard run.pauses.allSatisfy({ $0.value.isRetried || openWaits.contains($0.key) }) else { return false }
        return executor.scheduler.isIdle(executor)
            && waits.keys.allSatisfy { wait in
                wait.position.map { run.record(at: $0)?.isPending ?? isPaused(at: $0) } ?? true
            }
    }

    func waitForRunBegan() {
        runWaitCount += 1
        if runWaitCount == 1 { runtime.releaseSlot(self) }
    }

    func waitForRunEnded() {
        runWaitCount -= 1
        if runWaitCount == 0 { runtime.reacquireSlot(self) }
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

    func cancel(_ wait: WaitID) {
        switch waits.removeValue(forKey: wait) {
        case .record(let continuation): continuation.resume(throwing: CancellationError())
        case .answer(let continuation): continuation.resume(throwing: CancellationError())
        case .delay(let continuation, let timer):
            timer.cancel()
            continuation.resume(throwing: CancellationError())
        case nil: break
        }
    }

    // MARK: - The end

    private func returned(_ outcome: Result<Payload, any Error>) {
        executor.execution = nil
        runtime.taskEnded()
        guard mayEnd() else { return }
        switch outcome {
        case .success(let payload):
            let byteCountMax = limits.payloadByteCountMax
            if payload.data.count <= byteCountMax {
                conclude(.completed, payload, failure: "")
            } else {
                conclude(.failed, nil, failure: tooLarge("result", payload.data.count, byteCountMax))
            }
        case .failure(is CancellationError) where isCancelled:
            conclude(.cancelled, nil, failure: run.cancelReason.isEmpty ? "" : runtime.bounded(run.cancelReason))
        case .failure(let error):
            let typed = typed(error)
            conclude(.failed, typed, failure: runtime.bounded(describe(error)), isFinal: typed != nil || error.isFinal)
        }
    }

    /// Ends the run, whatever its function does from here on, and has the next one begin.
    func continueAsNew(_ type: String, version: UInt32, _ input: Payload) {
        guard mayEnd() else { return }
        let next = NextRun(type: type, version: version, input: input, unreadPositions: messageWaits.unreadPositions)
        conclude(.completed, nil, failure: "", next: next)
        cancelTasks()
    }

    /// False when the execution is over already, or stalls because the history continues.
    private func mayEnd() -> Bool {
        if let record = missed {
            stall(
                .nonDeterminism,
                " at position \(record.position): the history holds the \(record.kind) "
                    + "\"\(record.key)\", the code ends before it")
        }
        requireNoMissedPause()
        return isRunning
    }

    /// The error itself, for those who know its type.
    func typed(_ error: any Error) -> Payload? {
        guard let payload = definition.errors?.encode(error) else { return nil }
        return payload.data.count <= limits.payloadByteCountMax ? payload : nil
    }

    /// The error that was recorded so; nil when it is of another type.
    func error(in payload: Payload?) -> (any Error)? { payload.flatMap { definition.errors?.decode($0) } }

    /// Ends the run as failed whatever its function makes of it.
    func fail(_ message: String) {
        guard isRunning else { return }
        conclude(.failed, nil, failure: runtime.bounded(message))
        cancelTasks()
    }

    private func conclude(
        _ status: WorkflowStatus, _ result: Payload?, failure: String, next: NextRun? = nil, isFinal: Bool = false
    ) {
        let end = Command.End(
            run: id, epoch: epoch, status: status, result: result, failure: failure, next: next, isFinal: isFinal)
        guard let command = encoded(.end(end)) else { return }
        state = .concluding
        propose(command) { $0.judge($1) }
    }
}

func tooLarge(_ what: String, _ byteCount: Int, _ byteCountMax: Int) -> String {
    "the \(what) has \(byteCount) bytes; at most \(byteCountMax) are allowed"
}
