import RaftoralBase

/// What a compensation knows of the step that it undoes.
public struct BoundStep<Output: Sendable>: Sendable {
    /// The step's idempotency key.
    public let key: String
    /// Nil if the step has failed, timed out or was cancelled. It may have acted all the same, so look for its effect by `key`.
    public let result: Output?
}

/// The compensation of a bound step. Each saga around the step has it, and the first one that fails runs it.
final class Compensation: Sendable {
    fileprivate let body = Guarded<(@Sendable () async throws -> Void)?>(nil)
    /// The step was cancelled without a result, so the code takes it for one that has not acted. Used on the loop only.
    nonisolated(unsafe) fileprivate(set) var isAbandoned = false

    init(_ body: (@Sendable () async throws -> Void)? = nil) { self.body.exchange(body) }

    func runOnce() async throws { try await body.exchange(nil)?() }
}

/// A value that the tasks of a run share.
private final class Guarded<Value: Sendable>: Sendable {
    private let lock = Lock()
    // Guarded by the lock. `Mutex` would need no annotation, but causes false reports of the thread sanitizer on Linux.
    nonisolated(unsafe) private var value: Value

    init(_ value: Value) { self.value = value }

    @discardableResult
    func exchange(_ new: Value) -> Value {
        lock.withLock {
            defer { value = new }
            return value
        }
    }
}

extension WorkflowSaga {
    /// Runs a step as `WorkflowContext.step` does, and binds it to its compensation.
    ///
    /// ```swift
    /// let receipt = try await saga.step("charge") { key in
    ///     try await bank.charge(cents, key: key)
    /// } undo: { charge, key in
    ///     try await bank.refund(chargeWithKey: charge.key, key: key)
    /// }
    /// ```
    ///
    /// When this saga or one around it fails, `undo` runs as the step `undo NAME`, whether this step has succeeded, failed, timed out
    /// or was cancelled. If it was cancelled without a result, as the loser of a race, `undo` runs even when the saga succeeds.
    /// It never overtakes `body`: after a timeout or a cancellation, the call waits for the body's end.
    ///
    /// The step and its compensation pause when their attempts are used up, unless their policy or the workflow chooses to fail.
    ///
    /// - Parameters:
    ///   - name: the step's name in the history.
    ///   - id: what the step is about. Its compensation has the same id.
    ///   - formerNames: the names that the step had in earlier code. Its compensation follows them, too.
    ///   - timeout: for each attempt of the step and of its compensation. Nil: there is none.
    ///   - retry: the policy of the step.
    ///   - undoRetry: the policy of the compensation. Nil: the default.
    ///   - queue: limits the attempts of both.
    ///   - executor: where both bodies run.
    ///   - body: gets the step's key.
    ///   - undo: gets the step's key and result, and a key of its own.
    @discardableResult
    @concurrent
    public func step<Output: Codable & Sendable>(
        _ name: String, id: (any CustomStringConvertible & Sendable)? = nil, formerNames: [String] = [],
        timeout: Duration? = nil, retry: RetryPolicy = .default, undoRetry: RetryPolicy? = nil, queue: StepQueue? = nil,
        on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Output,
        undo: @escaping @Sendable (BoundStep<Output>, StepToken) async throws -> Void
    ) async throws -> Output {
        try await bind(
            name, id?.description, formerNames, timeout, retry, undoRetry, queue, executor, context.encoding(body), undo
        )
    }

    /// As `step(_:id:formerNames:timeout:retry:undoRetry:queue:on:_:undo:)`, for bodies without a result.
    @concurrent
    public func step(
        _ name: String, id: (any CustomStringConvertible & Sendable)? = nil, formerNames: [String] = [],
        timeout: Duration? = nil, retry: RetryPolicy = .default, undoRetry: RetryPolicy? = nil, queue: StepQueue? = nil,
        on executor: StepExecutor? = nil,
        _ body: @escaping @Sendable (StepToken) async throws -> Void,
        undo: @escaping @Sendable (BoundStep<Void>, StepToken) async throws -> Void
    ) async throws {
        _ = try await bind(
            name, id?.description, formerNames, timeout, retry, undoRetry, queue, executor, withNullResult(body),
            Self.withoutResult(undo))
    }

    private static func withoutResult(_ undo: @escaping @Sendable (BoundStep<Void>, StepToken) async throws -> Void)
        -> @Sendable (BoundStep<Nothing>, StepToken) async throws -> Void
    {
        { step, token in try await undo(BoundStep(key: step.key, result: step.result.map { _ in () }), token) }
    }

    private func bind<Output: Codable & Sendable>(
        _ name: String, _ id: String?, _ formerNames: [String], _ timeout: Duration?, _ retry: RetryPolicy,
        _ undoRetry: RetryPolicy?,
        _ queue: StepQueue?, _ executor: StepExecutor?, _ body: @escaping StepBody,
        _ undo: @escaping @Sendable (BoundStep<Output>, StepToken) async throws -> Void
    ) async throws -> Output {
        let result = Guarded<Output?>(nil)
        let compensation = Compensation()
        let output: Output
        do {
            let call = Call.step(name, id: id, formerNames: formerNames)
            output = try await context.step(call, timeout, retry, queue, executor, body) { [self] key in
                let undoID = id ?? context.execution.value.placeInBranch
                compensation.body.exchange { [context] in
                    let step = BoundStep(key: key, result: result.exchange(nil))
                    let _: Nothing = try await context.step(
                        .compensation("undo \(name)", id: undoID, formerNames: formerNames.map { "undo \($0)" }),
                        timeout, undoRetry ?? .default, queue, executor,
                        withNullResult { try await undo(step, $0) }, undoneKey: key)
                }
                register(.bound(compensation))
            }
        } catch let error as CancellationError {
            compensation.isAbandoned = true
            throw error
        }
        result.exchange(output)
        return output
    }
}
