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
    /// attempt begins; the token, the same for all attempts, lets other systems recognize the repetition.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, timeout: Duration, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Output
    ) async throws -> Output {
        try await timedStep(name, timeout, retry, executor) { try JSON.encode(try await body($0)) }
    }

    /// As `step(_:timeout:retry:on:_:)`, for bodies that need no token.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, timeout: Duration, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable () async throws -> Output
    ) async throws -> Output {
        try await timedStep(name, timeout, retry, executor) { _ in try JSON.encode(try await body()) }
    }

    /// As `step(_:timeout:retry:on:_:)`, for bodies without a result.
    @concurrent
    public func step(
        _ name: String, timeout: Duration, retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Void
    ) async throws {
        let _: Nothing = try await timedStep(name, timeout, retry, executor) {
            try await body($0)
            return .null
        }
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

    private func timedStep<Output: Codable & Sendable>(
        _ name: String, _ timeout: Duration, _ retry: RetryPolicy, _ executor: StepExecutor?,
        _ body: @escaping @Sendable (StepToken) async throws -> Payload
    ) async throws -> Output {
        try await recorded(.step, name) { execution, position in
            try await execution.attempts(of: name, retry, at: position) { token in
                try await execution.perform(body, token, of: name, on: executor ?? bodyExecutor, within: timeout)
            }
        }
    }
}

/// Carries the heartbeats of an attempt to the loop, which keeps the time. At most one is on its way.
private final class StepHeartbeat: Sendable {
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

extension RunExecution {
    /// What became of an attempt that may take longer than anybody waits for it. Used on the loop only.
    private final class Attempt {
        var outcome: Result<Payload, any Error>?
        var lastHeartbeat: Nanoseconds?
    }

    /// For how long a body may outlast its timeout before its run counts as stuck.
    private static let overdueGrace = Nanoseconds.seconds(1)

    /// Throws `StepTimedOut` when the body has not ended in time.
    /// - Parameter awaitsBody: the attempt ends only with its body. Otherwise a body that is cancelled is left alone.
    func perform(
        _ body: @escaping @Sendable (StepToken) async throws -> Payload, _ token: StepToken, of name: String,
        on target: StepExecutor, within timeout: Duration, awaitsBody: Bool = false
    ) async throws -> Payload {
        let wait = makeDelayID()
        let loop = executor.scheduler.loop
        let attempt = LoopBound(Attempt(), to: loop)
        let clock = LoopBound(runtime.clock, to: loop)
        let execution = LoopBound(self, to: loop)
        let heartbeat = StepHeartbeat(on: loop) { attempt.value.lastHeartbeat = clock.value.now }
        let task = Task(executorPreference: executor) {
            let outcome: Result<Payload, any Error>
            do {
                let value = try await StepHeartbeat.$current.withValue(heartbeat) {
                    try await execution.value.performTraced(body, token, of: name, on: target)
                }
                outcome = .success(value)
            } catch {
                outcome = .failure(error)
            }
            attempt.value.outcome = outcome
            execution.value.endDelay(wait)
        }
        defer { task.cancel() }
        do {
            try await delay(timeout.nanoseconds, as: wait)
            while attempt.value.outcome == nil, let last = attempt.value.lastHeartbeat {
                let silence = clock.value.now - last
                guard silence < timeout.nanoseconds else { break }
                try await delay(timeout.nanoseconds - silence, as: wait)
            }
        } catch {
            guard awaitsBody, isRunning else { throw error }
            await end(task, token, of: name, overdueAfter: max(timeout.nanoseconds, Self.overdueGrace))
        }
        if let outcome = attempt.value.outcome { return try outcome.get() }
        if awaitsBody { await end(task, token, of: name, overdueAfter: Self.overdueGrace) }
        throw StepTimedOut(timeout: timeout)
    }

    /// Cancels the body, and waits for its end.
    private func end(_ body: Task<Void, Never>, _ token: StepToken, of name: String, overdueAfter: Nanoseconds) async {
        body.cancel()
        var isReported = false
        let timer = runtime.clock.schedule(after: overdueAfter) { [weak self] in
            guard let self, isRunning else { return }
            isReported = true
            report(
                RunTrouble(step: name, failureCount: token.attempt, message: "", isOverdue: true), at: token.position)
        }
        await body.value
        timer.cancel()
        if isReported, isRunning { report(nil, at: token.position) }
    }
}
