import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// What a workflow function does its work through.
///
/// Every call has a position in the run's history. When the history holds a result there, it is returned;
/// otherwise the call does its work, has the result recorded by the cluster, and returns what is recorded.
///
/// The function and its child tasks run on the node's event loop and must not block it; so do the bodies of its steps,
/// unless they are given to other threads.
/// Calls throw `CancellationError` once the run belongs to another node, is asked to end, or its task is cancelled; let it pass.
// Unchecked: it has a subclass, and nothing that changes.
public class WorkflowContext: @unchecked Sendable {
    /// Unique only within this cluster, and only until a restore: give other systems `runUUID`, or the key of a step.
    public let runID: RunID
    /// The run's id in the command line, the web UI and Temporal's API.
    public let runUUID: String
    public let workflowID: String
    public let workflowType: String
    public let version: UInt32
    /// The time for which a schedule has started the run, however late it runs. It stays through continue-as-new. Nil: no schedule
    /// has started it.
    public let scheduledTime: Date?
    /// Of the call that started the run; `TraceContext.current` in its tasks.
    public let trace: TraceContext?

    let execution: LoopBound<RunExecution>
    let run: RunExecutor
    let values: ValueEncoder
    let hasStrictRules: Bool
    /// Where the bodies of steps run that say nothing else.
    let bodyExecutor: StepExecutor

    init(_ execution: RunExecution) {
        bodyExecutor = .eventLoop
        runID = execution.id
        runUUID = execution.run.uuid
        workflowID = execution.run.workflowID
        workflowType = execution.run.type
        version = execution.run.version
        scheduledTime = execution.run.scheduledTime
        trace = execution.run.trace
        run = execution.executor
        hasStrictRules = execution.calls.hasStrictRules
        values = ValueEncoder(execution)
        self.execution = LoopBound(execution, to: execution.executor.scheduler.loop)
    }

    /// Of the same run.
    init(_ other: WorkflowContext, bodyExecutor: StepExecutor) {
        runID = other.runID
        runUUID = other.runUUID
        workflowID = other.workflowID
        workflowType = other.workflowType
        version = other.version
        scheduledTime = other.scheduledTime
        trace = other.trace
        run = other.run
        values = other.values
        hasStrictRules = other.hasStrictRules
        execution = other.execution
        self.bodyExecutor = bodyExecutor
    }

    // MARK: - Steps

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
        try await computed(Call(.sideEffect, key, isUnique: true), compute)
    }

    /// Records a value, and returns what is recorded. A run that repeats the key gives each call an id.
    @discardableResult
    @concurrent
    public func checkpoint<Value: Codable & Sendable>(
        _ key: String, id: (any CustomStringConvertible & Sendable)? = nil, _ value: Value
    ) async throws -> Value {
        try await computed(Call(.sideEffect, key, id: id?.description, isUnique: true)) { value }
    }

    /// A variable of the run, whose every value is recorded.
    @concurrent
    public func variable<Value: Codable & Sendable>(
        _ key: String, initial: Value
    ) async throws -> WorkflowVariable<Value> {
        WorkflowVariable(context: self, key: key, value: try await record(variable: key, initial))
    }

    @concurrent
    func record<Value: Codable & Sendable>(variable key: String, _ value: Value, isPublished: Bool = false) async throws
        -> Value
    {
        var call = Call(.variable, key)
        if isPublished {
            call.traits = .isPublished
            handOver(value, as: "the published value \"\(key)\"")
        }
        return try await computed(call) { value }
    }

    /// The time when it was first asked for, by the cluster's clock, which waits follow, too.
    @concurrent
    public func now() async throws -> Date {
        try await time(id: nil)
    }

    func time(id: String?) async throws -> Date {
        let call = Call(.sideEffect, "now", id: id, isUnique: id != nil)
        let record = try await record(of: call) { execution, _ in
            // Below protocol level 12, the cluster records the owner's time.
            let own = Payload(data: Array(String(execution.runtime.clock.wallMilliseconds).utf8))
            return StepOutcome(value: own, attempt: 1, takesTime: true)
        }
        let milliseconds: Int64 = try value(of: record)
        return Date(timeIntervalSince1970: Double(milliseconds) / 1000)
    }

    /// A random number, drawn once. Not for secrets.
    @concurrent
    public func randomNumber() async throws -> UInt64 { try await draw(id: nil) }

    func draw(id: String?) async throws -> UInt64 {
        try await computed(Call(.sideEffect, "random", id: id, isUnique: true)) { [execution] in
            execution.value.runtime.randomNumber()
        }
    }

    /// A random UUID, drawn once. A run that draws several gives each call the id of what it is for. Not for secrets.
    @concurrent
    public func uuid(id: (any CustomStringConvertible & Sendable)? = nil) async throws -> UUID {
        try await computed(Call(.sideEffect, "uuid", id: id?.description, isUnique: true)) { [execution] in
            let runtime = execution.value.runtime
            var bytes = unsafeBitCast((runtime.randomNumber(), runtime.randomNumber()), to: uuid_t.self)
            // Version 4, variant 1.
            bytes.6 = bytes.6 & 0x0F | 0x40
            bytes.8 = bytes.8 & 0x3F | 0x80
            return UUID(uuid: bytes)
        }
    }

    /// Lets a run finish that has stalled because an unsorted loop visits its items in another order than before.
    ///
    /// Call it at the beginning of `run`, sort the loop, and remove the call when those runs have ended. A step with a new id may then
    /// begin before the code has reached all recorded ones. So a changed id acts again, and a loop that leaves at its first success
    /// can succeed with a second item.
    public func allowNewOrder() { ownExecution?.calls.gate?.calls.keepsOrder = false }

    /// True while the code repeats what it did in an earlier execution. False in the bodies of steps, which are not repeated.
    public var isReplaying: Bool { ownExecution?.calls.isReplaying ?? false }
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
