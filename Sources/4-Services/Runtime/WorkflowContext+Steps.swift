import RaftoralBase

extension WorkflowContext {
    /// Runs `body` at least once, and records its result exactly once.
    ///
    /// ```swift
    /// for (payee, cents) in wages.sorted(by: { $0.key < $1.key }) {
    ///     try await context.step("pay", id: payee) { key in try await bank.pay(payee, cents, key: key) }
    /// }
    /// ```
    ///
    /// An error is tried again as `retry` says, unless it is the workflow's `Failure`, a `WorkflowFailure` or a `NonRetryable`. A step
    /// that has used up its attempts pauses until an operator answers it, unless it or its workflow chooses `OnMaxAttempts.fail`.
    /// The call throws `StepFailed` when the step has failed for good, in every replay.
    ///
    /// A step that has begun gets its outcome even if its task is cancelled, and the call returns its result if it has one. The body
    /// first gets 30 s to finish.
    ///
    /// - Parameters:
    ///   - name: what the step does.
    ///   - id: what it is about. A run stalls if it repeats a name without ids, repeats a name and an id, or uses a name with and
    ///     without one. The key follows from both, and a changed id stalls the run. The id's description has to be the same in each
    ///     replay. No codec transforms it.
    ///   - formerNames: the names that the step had in earlier code. A run that has recorded one keeps it, and the step keeps its key.
    ///   - timeout: for each attempt, without its wait for a thread. The attempt then fails with `StepTimedOut`, and its task is
    ///     cancelled. A body that ignores that may still run when the next attempt begins. Nil: there is none.
    ///   - retry: how often and at what pace the step is tried.
    ///   - isReadOnly: the body changes nothing outside of the run, so a failure after it leaves nothing in effect.
    ///   - queue: limits its attempts across all nodes and workers. The workflow declares it in `stepQueues`.
    ///   - executor: where the body runs. One that blocks or computes for long belongs on `.threadPool`.
    ///   - body: gets the step's idempotency key. Give it to other systems, so that a body which runs twice acts once.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, id: (any CustomStringConvertible & Sendable)? = nil, formerNames: [String] = [],
        timeout: Duration? = nil, retry: RetryPolicy = .default, isReadOnly: Bool = false, queue: StepQueue? = nil,
        on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (_ key: String) async throws -> Output
    ) async throws -> Output {
        try await step(
            .step(name, id: id?.description, formerNames: formerNames, isReadOnly: isReadOnly), timeout, retry, queue,
            executor, encoding(body))
    }

    /// As `step(_:id:formerNames:timeout:retry:isReadOnly:queue:on:_:)`, for bodies that need no key.
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, id: (any CustomStringConvertible & Sendable)? = nil, formerNames: [String] = [],
        timeout: Duration? = nil, retry: RetryPolicy = .default, isReadOnly: Bool = false, queue: StepQueue? = nil,
        on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable () async throws -> Output
    ) async throws -> Output {
        try await step(
            .step(name, id: id?.description, formerNames: formerNames, isReadOnly: isReadOnly), timeout, retry, queue,
            executor,
            encodingWithoutKey(body))
    }

    /// As `step(_:id:formerNames:timeout:retry:isReadOnly:queue:on:_:)`, for bodies without a result.
    @concurrent
    public func step(
        _ name: String, id: (any CustomStringConvertible & Sendable)? = nil, formerNames: [String] = [],
        timeout: Duration? = nil, retry: RetryPolicy = .default, isReadOnly: Bool = false, queue: StepQueue? = nil,
        on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (_ key: String) async throws -> Void
    ) async throws {
        let _: Nothing = try await step(
            .step(name, id: id?.description, formerNames: formerNames, isReadOnly: isReadOnly), timeout, retry, queue,
            executor,
            withNullResult(body))
    }

    /// As `step(_:id:formerNames:timeout:retry:isReadOnly:queue:on:_:)`, for bodies without a key and a result.
    @concurrent
    public func step(
        _ name: String, id: (any CustomStringConvertible & Sendable)? = nil, formerNames: [String] = [],
        timeout: Duration? = nil, retry: RetryPolicy = .default, isReadOnly: Bool = false, queue: StepQueue? = nil,
        on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable () async throws -> Void
    ) async throws {
        let _: Nothing = try await step(
            .step(name, id: id?.description, formerNames: formerNames, isReadOnly: isReadOnly), timeout, retry, queue,
            executor,
            withoutKeyAndResult(body))
    }

    /// `bind` is for a bound step and `undoneKey` for its compensation, as in `record(of:)`.
    @concurrent
    func step<Output: Codable & Sendable>(
        _ call: Call, _ timeout: Duration?, _ retry: RetryPolicy, _ queue: StepQueue?, _ executor: StepExecutor?,
        _ body: @escaping StepBody,
        undoneKey: String = "", bind: (@Sendable (String) -> Void)? = nil
    ) async throws -> Output {
        let (target, isBound) = (executor ?? bodyExecutor, bind != nil || !undoneKey.isEmpty)
        let record = try await record(of: call, bind: bind, undoneKey: undoneKey) { execution, claim in
            let body = execution.wrapped(body, of: call.name)
            return try await execution.attempts(of: claim, retry, in: queue, isBound: isBound) { token in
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
        { [values] in try values.encode(result: try await body($0.key)) }
    }

    /// Saves writing the text of a key that nobody reads.
    private func encodingWithoutKey(_ body: @escaping @Sendable () async throws -> some Codable & Sendable) -> StepBody
    {
        { [values] _ in try values.encode(result: try await body()) }
    }
}

typealias StepBody = @Sendable (StepAttempt) async throws -> Payload

func withNullResult(_ body: @escaping @Sendable (StepToken) async throws -> Void) -> StepBody {
    {
        try await body($0.key)
        return .null
    }
}

private func withoutKeyAndResult(_ body: @escaping @Sendable () async throws -> Void) -> StepBody {
    { _ in
        try await body()
        return .null
    }
}
