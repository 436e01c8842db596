import RaftoralBase
import Synchronization

/// An attempt of a step took too long. It is tried again like one that threw any other error.
public struct StepTimedOut: Error, Equatable, Sendable, CustomStringConvertible {
    public var timeout: Duration
    public var description: String { "not finished within \(timeout)" }
}

// Steps whose attempts end in time, whatever their bodies do.
extension WorkflowContext {
    /// As `step(_:retry:on:_:)`. An attempt that takes longer than `timeout` has failed with `StepTimedOut`: its task is cancelled, and
    /// the workflow does not wait for it to end. A body that ignores its cancellation may therefore still run when the next
    /// attempt begins; the token, the same for all attempts, lets other systems recognize the repetition. A wait for a thread
    /// does not count.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, timeout: Duration, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Output
    ) async throws -> Output {
        try await step(.step(name), timeout, retry, executor, encoding(body))
    }

    /// As `step(_:timeout:retry:on:_:)`, for bodies that need no token.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, timeout: Duration, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable () async throws -> Output
    ) async throws -> Output {
        try await step(.step(name), timeout, retry, executor, encoding { _ in try await body() })
    }

    /// As `step(_:timeout:retry:on:_:)`, for bodies without a result.
    @concurrent
    public func step(
        _ name: String, timeout: Duration, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Void
    ) async throws {
        let _: Nothing = try await step(.step(name), timeout, retry, executor, withNullResult(body))
    }

    /// As `step(_:timeout:retry:on:_:)`, for bodies without a token and a result.
    @concurrent
    public func step(
        _ name: String, timeout: Duration, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable () async throws -> Void
    ) async throws {
        try await step(name, timeout: timeout, retry: retry, on: executor) { _ in try await body() }
    }

    /// Reports from the body of a step that it makes progress: the step's `timeout` starts again. Cheap enough for a loop.
    ///
    /// Throws `CancellationError` when the attempt has timed out, or the run was terminated or moved to another node.
    public func heartbeat() throws {
        guard StepScope.isInside else { throw WorkflowMisuse.outsideOfStep }
        try Task.checkCancellation()
        StepHeartbeat.current?.beat()
    }

    /// `bind` is for a bound step and `undoneKey` for its compensation, as in `record(of:)`.
    @concurrent
    func step<Output: Codable & Sendable>(
        _ call: Call, _ timeout: Duration?, _ retry: RetryPolicy, _ executor: StepExecutor?, _ body: @escaping StepBody,
        undoneKey: String = "", bind: (@Sendable (String) -> Void)? = nil
    ) async throws -> Output {
        let (target, isBound) = (executor ?? bodyExecutor, bind != nil || !undoneKey.isEmpty)
        let record = try await record(of: call, bind: bind, undoneKey: undoneKey) { execution, claim in
            try await execution.attempts(of: claim, retry, isBound: isBound) { token in
                guard let timeout else {
                    return try await self.execution.value.performTraced(body, token, of: call.name, on: target)
                }
                return try await TimedAttempt(of: call.name, token, in: self.execution.value)
                    .run(body, on: target, within: timeout, awaitsBody: isBound)
            }
        }
        return try value(of: record)
    }

    func encoding(_ body: @escaping @Sendable (StepToken) async throws -> some Codable & Sendable) -> StepBody {
        { [values] in try values.encode(result: try await body($0)) }
    }
}

typealias StepBody = @Sendable (StepToken) async throws -> Payload

func withNullResult(_ body: @escaping @Sendable (StepToken) async throws -> Void) -> StepBody {
    {
        try await body($0)
        return .null
    }
}

/// Carries the heartbeats of an attempt to the loop, which keeps the time. At most one is on its way.
final class StepHeartbeat: Sendable {
    @TaskLocal static var current: StepHeartbeat?

    private let loop: any LoopExecutor
    private let record: @Sendable () -> Void
    private let isOnItsWay = Atomic(false)

    init(on loop: any LoopExecutor, record: @escaping @Sendable () -> Void) {
        self.loop = loop
        self.record = record
    }

    func beat() {
        if isOnItsWay.exchange(true, ordering: .relaxed) { return }
        loop.start { [self] in
            isOnItsWay.store(false, ordering: .relaxed)
            record()
        }
    }
}
