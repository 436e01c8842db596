import RaftoralBase

/// What a workflow has to undo when it does not come to its end.
public final class WorkflowSaga: Sendable {
    enum Undo: Sendable {
        case registered(name: String, body: @Sendable (StepToken) async throws -> Void)
        case bound(Compensation)
    }

    /// In the tasks of a saga's body: the innermost saga.
    @TaskLocal static var current: WorkflowSaga?
    /// In the tasks that undo.
    @TaskLocal static var undone: WorkflowSaga?
    static var isUndoing: Bool { undone != nil }

    let context: WorkflowContext
    private let outer = WorkflowSaga.current
    private let lock = Lock()
    // Guarded by the lock.
    nonisolated(unsafe) private var steps: [Undo] = []
    nonisolated(unsafe) private var positions: [UInt32] = []

    fileprivate init(_ context: WorkflowContext) { self.context = context }

    /// The positions of the activities, children and signals that the body has asked for.
    var delegatedPositions: [UInt32] { lock.withLock { positions } }

    func didDelegate(at position: UInt32) {
        lock.withLock { positions.append(position) }
        outer?.didDelegate(at: position)
    }

    /// Registers the compensation of the step before. When it runs, it is recorded as a step of this name.
    ///
    /// Prefer `step(_:timeout:retry:undoRetry:on:_:undo:)`, which also undoes a step that has failed after it has acted.
    public func callAsFunction(_ name: String, _ body: @escaping @Sendable (StepToken) async throws -> Void) {
        lock.withLock { steps.append(.registered(name: name, body: body)) }
    }

    /// The sagas around this one undo the step, too, unless this one has done so.
    func register(_ compensation: Compensation) {
        lock.withLock { steps.append(.bound(compensation)) }
        if outer?.context.run === context.run { outer?.register(compensation) }
    }

    /// Newest first.
    func take() -> [Undo] {
        lock.withLock {
            defer { steps = [] }
            return steps.reversed()
        }
    }
}

extension WorkflowContext {
    /// When `body` throws, which it does too when somebody asks the run to end: undoes what was done, backwards, and throws the error.
    ///
    /// ```swift
    /// try await context.saga { saga in
    ///     let seat = try await saga.step("reserve") { key in
    ///         try await theatre.reserve(order, key)
    ///     } undo: { reservation, key in
    ///         try await theatre.release(reservation.key, key)
    ///     }
    ///     …
    /// }
    /// ```
    ///
    /// First the activities and awaited children of `body` that are still open are cancelled, and their ends are awaited.
    /// If the compensation of a bound step fails for good, the others still run, and the saga throws `CompensationFailed`. One that
    /// is registered by itself is tried until it succeeds; if it throws `NonRetryable` or `WorkflowFailure`, it is left, recorded as
    /// failed, and logged.
    @concurrent
    public func saga<Output: Sendable>(_ body: (WorkflowSaga) async throws -> Output) async throws -> Output {
        guard isInsideRun else { throw WorkflowMisuse.outsideOfRun }
        let saga = WorkflowSaga(self)
        do { return try await WorkflowSaga.$current.withValue(saga) { try await body(saga) } } catch {
            let steps = saga.take()
            guard execution.value.isRunning else { throw error }
            // In a task of its own: this one may be cancelled.
            let failures = try await Task(executorPreference: run) {
                try await WorkflowSaga.$undone.withValue(saga) { try await self.undo(steps) }
            }.value
            if failures.isEmpty { throw error }
            let inner = error as? CompensationFailed
            throw CompensationFailed(failures: (inner?.failures ?? []) + failures, cause: inner?.cause ?? error)
        }
    }

    /// Returns the failures of the bound compensations.
    private func undo(_ steps: [WorkflowSaga.Undo]) async throws -> [StepFailed] {
        var failures: [StepFailed] = []
        for undo in steps {
            do {
                switch undo {
                case .registered(let name, let body): try await step(name, retry: .untilItSucceeds, body)
                case .bound(let compensation): try await compensation.runOnce()
                }
            } catch let error as CancellationError {
                throw error
            } catch {
                // Recorded as failed. The others are undone all the same.
                log(.warning, "a compensation has failed for good", ["reason": "\(describe(error))"])
                if case .bound = undo, let failure = error as? StepFailed { failures.append(failure) }
            }
        }
        return failures
    }
}
