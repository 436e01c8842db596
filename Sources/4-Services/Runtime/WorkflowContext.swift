import FoundationEssentials
import RaftoralBase
import RaftoralMessages
import RaftoralModel

/// What a workflow function does its work through.
///
/// Every call takes the next position of the run's history. When the history holds a result there, it is returned;
/// otherwise the call does its work, has the result recorded by the cluster, and returns what is recorded.
///
/// The function and its child tasks run on the node's event loop and must not block it; so do the bodies of its steps,
/// unless they are given to other threads.
/// Calls throw `CancellationError` once the run belongs to another node, is asked to end, or its task is cancelled; let it pass.
// Unchecked: it has a subclass, and nothing that changes.
public class WorkflowContext: @unchecked Sendable {
    /// Unique only within this cluster, and only until a restore: give other systems `runUUID`, or the token of a step.
    public let runID: RunID
    /// The run's id in the command line, the web UI and Temporal's API.
    public let runUUID: String
    public let workflowID: String
    public let workflowType: String
    public let version: UInt32
    /// Of the call that started the run; `TraceContext.current` in its tasks.
    public let trace: TraceContext?

    let execution: LoopBound<RunExecution>
    let run: RunExecutor
    /// Where the bodies of steps run that say nothing else.
    let bodyExecutor: StepExecutor

    init(_ execution: RunExecution) {
        bodyExecutor = .eventLoop
        runID = execution.id
        runUUID = execution.run.uuid
        workflowID = execution.run.workflowID
        workflowType = execution.run.type
        version = execution.run.version
        trace = execution.run.trace
        run = execution.executor
        self.execution = LoopBound(execution, to: execution.executor.scheduler.loop)
    }

    /// Of the same run.
    init(_ other: WorkflowContext, bodyExecutor: StepExecutor) {
        runID = other.runID
        runUUID = other.runUUID
        workflowID = other.workflowID
        workflowType = other.workflowType
        version = other.version
        trace = other.trace
        run = other.run
        execution = other.execution
        self.bodyExecutor = bodyExecutor
    }

    // MARK: - Steps

    /// Runs `body` at least once and records its result exactly once.
    ///
    /// Errors are tried again as `retry` says, but for `WorkflowFailure` and `NonRetryable`. Give the token to other
    /// systems, so that a body which runs twice acts once. Throws `StepFailed` when the step failed for good, in
    /// every replay. A step that has used up its attempts waits for an operator instead, where `OnMaxAttempts.pause` is chosen.
    ///
    /// A body that blocks or computes for long belongs on `.threadPool`.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @Sendable (StepToken) async throws -> Output
    ) async throws -> Output {
        try await recorded(.step, name) { execution, position in
            try await execution.attempts(of: name, retry, at: position) { token in
                try await execution.performTraced(
                    { try JSON.encode(try await body($0)) }, token, of: name, on: executor ?? bodyExecutor)
            }
        }
    }

    /// As `step(_:retry:on:_:)`, for bodies that need no token.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @Sendable () async throws -> Output
    ) async throws -> Output {
        try await step(name, retry: retry, on: executor) { _ in try await body() }
    }

    /// As `step(_:retry:on:_:)`, for bodies without a result.
    @concurrent
    public func step(
        _ name: String, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @Sendable (StepToken) async throws -> Void
    ) async throws {
        let _: Nothing = try await recorded(.step, name) { execution, position in
            try await execution.attempts(of: name, retry, at: position) { token in
                try await execution.performTraced(
                    {
                        try await body($0)
                        return .null
                    }, token, of: name, on: executor ?? bodyExecutor)
            }
        }
    }

    /// As `step(_:retry:on:_:)`, for bodies without a token and a result.
    @concurrent
    public func step(
        _ name: String, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @Sendable () async throws -> Void
    ) async throws {
        try await step(name, retry: retry, on: executor) { _ in try await body() }
    }

    /// Waits inside the body of a step, by the node's clock. For waits that outlive the node there is `sleep`.
    @concurrent
    public func pause(for duration: Duration) async throws {
        guard let scope = StepScope.current else { throw WorkflowMisuse.outsideOfStep }
        guard scope.run === run, scope.isCurrentTaskInside else { throw WorkflowMisuse.outsideOfRun }
        // The loop keeps the time, wherever the body runs.
        try await withTaskExecutorPreference(run) { try await delay(duration.nanoseconds) }
    }

    @concurrent
    private func delay(_ duration: Nanoseconds) async throws { try await execution.value.delay(duration) }

    // MARK: - Recorded values

    /// Computes a value once and records it. Not tried again: an error is recorded and thrown as `StepFailed`.
    @concurrent
    public func sideEffect<Value: Codable & Sendable>(
        _ key: String, _ compute: @Sendable () throws -> Value
    ) async throws -> Value {
        try await recorded(.sideEffect, key) { execution, position in
            try await once(key, execution, position) { try JSON.encode(try compute()) }
        }
    }

    /// Records a value, and returns what is recorded.
    @discardableResult
    @concurrent
    public func checkpoint<Value: Codable & Sendable>(_ key: String, _ value: Value) async throws -> Value {
        try await sideEffect(key) { value }
    }

    /// A variable of the run, whose every value is recorded.
    @concurrent
    public func variable<Value: Codable & Sendable>(
        _ key: String, initial: Value
    ) async throws -> WorkflowVariable<Value> {
        WorkflowVariable(context: self, key: key, value: try await record(variable: key, initial))
    }

    @concurrent
    func record<Value: Codable & Sendable>(variable key: String, _ value: Value) async throws -> Value {
        try await recorded(.variable, key) { execution, position in
            try await once(key, execution, position) { try JSON.encode(value) }
        }
    }

    /// The time when it was first asked for, by the clock of the node that executed the run then.
    @concurrent
    public func now() async throws -> Date {
        let milliseconds: Int64 = try await recorded(.sideEffect, "now") { execution, position in
            let wall = execution.runtime.clock.wallMilliseconds
            return try await once("now", execution, position) { try JSON.encode(wall) }
        }
        return Date(timeIntervalSince1970: Double(milliseconds) / 1000)
    }

    /// A random number, drawn once. Not for secrets.
    @concurrent
    public func randomNumber() async throws -> UInt64 {
        try await recorded(.sideEffect, "random") { execution, position in
            let number = execution.runtime.randomNumber()
            return try await once("random", execution, position) { try JSON.encode(number) }
        }
    }

    /// Waits durably: for at least `duration`, however often the run changes owners in between.
    @concurrent
    public func sleep(for duration: Duration, _ key: String = "sleep") async throws {
        _ = try await awaited(.timer, key) { run, epoch, position in
            .timerStart(
                .init(
                    run: run, epoch: epoch, position: position, key: key, durationMilliseconds: duration.milliseconds))
        }
    }

    /// Has the cluster bring something, and waits for it. The run can give its place to others meanwhile.
    func awaited(
        _ kind: HistoryEventKind, _ key: String, by command: (RunID, Epoch, UInt32) -> Command
    ) async throws -> HistoryEvent {
        let execution = try enter(kind, key)
        let position = try execution.claim(kind, key)
        execution.openWaits.insert(position)
        defer { execution.openWaits.remove(position) }
        if !execution.isRecorded(position), !execution.isBeforeCancellation {
            execution.propose(command(execution.id, execution.epoch, position), at: position)
        }
        if !kind.isMessage, kind != .timer, execution.isRecorded(position) || !execution.isBeforeCancellation {
            WorkflowSaga.current?.didDelegate(at: position)
        }
        if kind.isMessage { return try await execution.message(kind, key, at: position) }
        return try await execution.record(at: position)
    }

    // MARK: - How a call is made

    struct Outcome {
        var value: Payload?
        var failure = ""
        var attempt: UInt32
        /// Set if the step has no attempt left, so that it may pause.
        var exhaustion: StepExhaustion?
        var isFinal = false
    }

    /// True while the code repeats what it did in an earlier execution. False in the bodies of steps, which are not repeated.
    public var isReplaying: Bool { !StepScope.isInside && isInsideRun && execution.value.isReplaying }

    /// True in a task of the run. A function that is `@concurrent` then runs on the run's executor, on the loop.
    var isInsideRun: Bool {
        withUnsafeCurrentTask { task in task?.unownedTaskExecutor == run.asUnownedTaskExecutor() }
    }

    /// False in a task of the run while it executes on an actor with its own thread.
    var isOnLoop: Bool { run.scheduler.loop.isIsolatingCurrentContext() != false }

    func enter(_ kind: HistoryEventKind, _ key: String) throws -> RunExecution {
        // A step on other threads is inside of the run, too, though not on its executor.
        if let scope = StepScope.current, scope.run === run, scope.isCurrentTaskInside {
            throw WorkflowMisuse.insideStep
        }
        guard isInsideRun else {
            // Often nobody awaits the task that made the call, and nobody sees the error.
            run.scheduler.loop.start { [execution] in
                execution.value.runtime.reportMisuse(execution.value.id, kind, key, .outsideOfRun)
            }
            throw WorkflowMisuse.outsideOfRun
        }
        guard execution.value.isRunning, !Task.isCancelled, !execution.value.isCallerCancelled else {
            throw CancellationError()
        }
        return execution.value
    }

    /// - Parameter bind: for a step with a compensation, which outlasts the cancellation of its task. It is called with the
    ///   step's idempotency key before the step begins.
    /// - Parameter undoneKey: for that compensation: the same key.
    func recorded<Value: Codable & Sendable>(
        _ kind: CheckpointKind, _ key: String, bind: ((String) -> Void)? = nil, undoneKey: String = "",
        _ produce: (RunExecution, UInt32) async throws -> Outcome
    ) async throws -> Value {
        let execution = try enter(HistoryEventKind(kind), key)
        let position = try execution.claim(HistoryEventKind(kind), key)
        bind?(StepKeys(execution.run)[position])
        if !execution.isRecorded(position) {
            if execution.unrecordedMarker != nil {
                // A bound step gets a record in any case. Its body does not begin in a cancelled task.
                do { try await execution.waitForMarkers() } catch { if bind == nil { throw error } }
            }
            if let saga = WorkflowSaga.undone { try await execution.withdraw(saga.delegatedPositions) }
            try await execution.proposeOutcome(
                kind, key, at: position, isBound: bind != nil, undoneKey: undoneKey, produce)
        }
        let record = try await execution.record(at: position, outlastsTask: bind != nil)
        guard record.failure.isEmpty, let value = record.value else {
            if execution.isCallerCancelled || bind != nil && Task.isCancelled { throw CancellationError() }
            throw execution.error(in: record.value)
                ?? StepFailed(step: key, attempts: record.attempt, message: record.failure)
        }
        do {
            return try JSON.decode(Value.self, value)
        } catch {
            execution.stall(
                .nonDeterminism,
                " at position \(position): the value recorded for the \(record.kind) "
                    + "\"\(key)\" does not fit the code: \(JSON.explain(error))")
            throw CancellationError()
        }
    }

    /// Computes something on the loop, as the body of a step that is not tried again.
    private func once(
        _ name: String, _ execution: RunExecution, _ position: UInt32, _ compute: @Sendable () throws -> Payload
    ) async throws -> Outcome {
        try await execution.attempts(of: name, .none, at: position, isStep: false) { token in
            try await execution.perform({ _ in try compute() }, token, of: name, on: .eventLoop)
        }
    }
}

/// Decodes from anything: what a step without a result recorded is of no interest.
struct Nothing: Codable {
    init(from decoder: any Decoder) {}
}

/// A value that a run carries along. Each change is a checkpoint of its own.
public final class WorkflowVariable<Value: Codable & Sendable>: Sendable {
    public let key: String
    private let context: WorkflowContext
    private let lock = Lock()
    // Guarded by the lock: nothing keeps the run's code from handing the variable to another thread.
    nonisolated(unsafe) private var current: Value

    init(context: WorkflowContext, key: String, value: Value) {
        self.context = context
        self.key = key
        current = value
    }

    /// What was recorded last.
    public var value: Value { lock.withLock { current } }

    @concurrent
    public func set(_ value: Value) async throws {
        let recorded = try await context.record(variable: key, value)
        lock.withLock { current = recorded }
    }

    /// Sets what `change` makes of the value. Not atomic: of two updates at the same time one gets lost.
    @concurrent
    public func update(_ change: @Sendable (inout Value) throws -> Void) async throws {
        var value = self.value
        try change(&value)
        try await set(value)
    }
}
