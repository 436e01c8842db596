import FoundationEssentials
import RaftoralBase

// Calls that name their subject.
extension WorkflowContext {
    /// As `step(_:timeout:retry:on:_:)`, for a step that a run makes more than once.
    ///
    /// ```swift
    /// for (payee, cents) in wages {
    ///     try await context.step("pay", id: payee) { key in try await bank.pay(payee, cents, key: key) }
    /// }
    /// ```
    ///
    /// A replay finds the step by its name and id, in any order, and its key follows from them. So a changed id is a new step, which
    /// acts again. The run stalls at a second call with the same name and id, and at a name that has calls with and without an id.
    ///
    /// - Parameters:
    ///   - id: what the step is about. Its description has to be the same in each replay. No codec transforms it.
    ///   - timeout: for each attempt. Nil: there is none.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, id: some CustomStringConvertible & Sendable, timeout: Duration? = nil,
        retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Output
    ) async throws -> Output {
        try await step(.step(name, id: id.description), timeout, retry, executor, encoding(body))
    }

    /// As `step(_:id:timeout:retry:on:_:)`, for bodies that need no token.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, id: some CustomStringConvertible & Sendable, timeout: Duration? = nil,
        retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable () async throws -> Output
    ) async throws -> Output {
        try await step(name, id: id, timeout: timeout, retry: retry, on: executor) { _ in try await body() }
    }

    /// As `step(_:id:timeout:retry:on:_:)`, for bodies without a result.
    @concurrent
    public func step(
        _ name: String, id: some CustomStringConvertible & Sendable, timeout: Duration? = nil,
        retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Void
    ) async throws {
        let _: Nothing = try await step(.step(name, id: id.description), timeout, retry, executor, withNullResult(body))
    }

    /// As `step(_:id:timeout:retry:on:_:)`, for bodies without a token and a result.
    @concurrent
    public func step(
        _ name: String, id: some CustomStringConvertible & Sendable, timeout: Duration? = nil,
        retry: RetryPolicy = .default, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable () async throws -> Void
    ) async throws {
        try await step(name, id: id, timeout: timeout, retry: retry, on: executor) { _ in try await body() }
    }

    /// As `sideEffect(_:_:)`, with the id of what the value is for.
    @concurrent
    public func sideEffect<Value: Codable & Sendable>(
        _ key: String, id: some CustomStringConvertible & Sendable, _ compute: @Sendable () throws -> Value
    ) async throws -> Value {
        try await computed(Call(.sideEffect, key, id: id.description, isUnique: true), compute)
    }

    /// As `randomNumber()`, with the id of what the number is for.
    @concurrent
    public func randomNumber(id: some CustomStringConvertible & Sendable) async throws -> UInt64 {
        try await draw(id: id.description)
    }

    /// As `now()`, for a loop whose items may come in another order.
    @concurrent
    public func now(id: some CustomStringConvertible & Sendable) async throws -> Date {
        try await time(id: id.description)
    }

    /// As `activity(_:on:_:returning:timeout:heartbeat:retry:)`, with the id of what the activity is about.
    @concurrent
    public func activity<Output: Decodable & Sendable>(
        _ name: String, id: some CustomStringConvertible & Sendable, on queue: String,
        _ input: some Encodable & Sendable,
        returning output: Output.Type = Output.self, timeout: Duration = .seconds(60), heartbeat: Duration? = nil,
        retry: RetryPolicy = .untilItSucceeds
    ) async throws -> Output {
        try await activity(name, id.description, queue, try JSON.encode(input), timeout, heartbeat, retry)
    }
}

extension WorkflowSaga {
    /// As `step(_:timeout:retry:undoRetry:on:_:undo:)`, with the id of what the step is about. Its compensation has the same id.
    @discardableResult
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, id: some CustomStringConvertible & Sendable, timeout: Duration? = nil,
        retry: RetryPolicy = .default, undoRetry: RetryPolicy? = nil, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Output,
        undo: @escaping @Sendable (BoundStep<Output>, StepToken) async throws -> Void
    ) async throws -> Output {
        try await bind(name, id.description, timeout, retry, undoRetry, executor, context.encoding(body), undo)
    }

    /// As `step(_:id:timeout:retry:undoRetry:on:_:undo:)`, for bodies without a result.
    @concurrent
    public func step(
        _ name: String, id: some CustomStringConvertible & Sendable, timeout: Duration? = nil,
        retry: RetryPolicy = .default, undoRetry: RetryPolicy? = nil, on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Void,
        undo: @escaping @Sendable (BoundStep<Void>, StepToken) async throws -> Void
    ) async throws {
        _ = try await bind(
            name, id.description, timeout, retry, undoRetry, executor, withNullResult(body), Self.withoutResult(undo))
    }
}
