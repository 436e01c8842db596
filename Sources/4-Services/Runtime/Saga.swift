import RaftoralBase

/// What a workflow has to undo when it does not come to its end.
public final class WorkflowSaga: Sendable {
    struct Undo: Sendable {
        var name: String
        var body: @Sendable (StepToken) async throws -> Void
    }

    /// In the tasks of a saga's body: the innermost saga.
    @TaskLocal static var current: WorkflowSaga?
    /// In the tasks that undo.
    @TaskLocal static var undone: WorkflowSaga?
    static var isUndoing: Bool { undone != nil }

    private let outer = WorkflowSaga.current
    private let lock = Lock()
    // Guarded by the lock.
    nonisolated(unsafe) private var steps: [Undo] = []
    nonisolated(unsafe) private var positions: [UInt32] = []

    /// The positions of the activities, children and signals that the body has asked for.
    var delegatedPositions: [UInt32] { lock.withLock { positions } }

    func didDelegate(at position: UInt32) {
        lock.withLock { positions.append(position) }
        outer?.didDelegate(at: position)
    }

    /// Registers the compensation of the step before. When it runs, it is recorded as a step of this name.
    public func callAsFunction(_ name: String, _ body: @escaping @Sendable (StepToken) async throws -> Void) {
        lock.withLock { steps.append(Undo(name: name, body: body)) }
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
    /// try await context.saga { undo in
    ///     let seat = try await context.step("reserve") { try await theatre.reserve(order, $0) }
    ///     undo("release") { try await theatre.release(seat, $0) }
    ///     …
    /// }
    /// ```
    ///
    /// First the activities and awaited children of `body` that are still open are cancelled, and their ends are awaited.
    /// Each compensation is tried until it succeeds; one that throws `NonRetryable` or `WorkflowFailure` is left, and recorded as
    /// failed.
    @concurrent
    public func saga<Output: Sendable>(_ body: (WorkflowSaga) async throws -> Output) async throws -> Output {
        guard isInsideRun else { throw WorkflowMisuse.outsideOfRun }
        let saga = WorkflowSaga()
        do { return try await WorkflowSaga.$current.withValue(saga) { try await body(saga) } } catch {
            let steps = saga.take()
            guard execution.value.isRunning else { throw error }
            // In a task of its own: this one may be cancelled.
            try await Task(executorPreference: run) {
                try await WorkflowSaga.$undone.withValue(saga) {
                    for undo in steps {
                        do {
                            try await self.step(undo.name, retry: .untilItSucceeds, undo.body)
                        } catch let error as CancellationError {
                            throw error
                        } catch {
                            // Recorded as failed. The others are undone all the same.
                        }
                    }
                }
            }.value
            throw error
        }
    }
}
