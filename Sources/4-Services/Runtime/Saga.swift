import RaftoralBase

/// What a workflow has to undo when it does not come to its end.
public final class WorkflowSaga: Sendable {
    enum Undo: Sendable {
        case registered(RegisteredCompensation)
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
    // Used on the loop only.
    nonisolated(unsafe) private var tasks: [ObjectIdentifier: (lastCall: Call?, since: [RegisteredCompensation])] = [:]
    /// What its calls are about, as far as it takes to tell one from several.
    nonisolated(unsafe) private(set) var subjects: Set<String> = []
    /// Attempts that have timed out, and whose bodies may still act.
    nonisolated(unsafe) private(set) var leftAttempts: [TimedAttempt] = []

    /// The workflow id of its last call of each object.
    nonisolated(unsafe) var lastCalls: [UTF8Key: String] = [:]

    fileprivate init(_ context: WorkflowContext) { self.context = context }

    /// The positions of the activities, children and signals that the body has asked for.
    var delegatedPositions: [UInt32] { lock.withLock { positions } }

    func didDelegate(at position: UInt32) {
        lock.withLock { positions.append(position) }
        outer?.didDelegate(at: position)
    }

    func didLeave(_ attempt: TimedAttempt) {
        leftAttempts = leftAttempts.filter { !$0.hasEnded } + [attempt]
        outer?.didLeave(attempt)
    }

    func didCall(_ call: Call, in branch: Branch) {
        for earlier in tasks.updateValue((call, []), forKey: ObjectIdentifier(branch))?.since ?? [] {
            earlier.after = call
        }
        if subjects.count < 2, let subject = call.subject { subjects.insert(subject) }
        outer?.didCall(call, in: branch)
    }

    /// Registers the compensation of the step before. When it runs, it is recorded as a step of this name.
    ///
    /// Prefer `step(_:id:formerNames:timeout:retry:undoRetry:on:_:undo:)`, which also undoes a step that has failed after it has acted.
    public func callAsFunction(
        _ name: String, formerNames: [String] = [], _ body: @escaping @Sendable (StepToken) async throws -> Void
    ) {
        let compensation = RegisteredCompensation(name, body)
        compensation.formerNames = formerNames
        if context.run.scheduler.isRunning(context.run), let execution = context.ownExecution,
            let task = execution.branches.current.map(ObjectIdentifier.init)
        {
            compensation.before = tasks[task]?.lastCall
            if compensation.before?.subject == nil { compensation.place = execution.placeInBranch }
            tasks[task, default: (nil, [])].since.append(compensation)
        }
        if context.hasStrictRules { return register(.registered(compensation)) }
        // Code of an earlier format may undo a finished inner saga by itself.
        lock.withLock { steps.append(.registered(compensation)) }
    }

    /// The sagas around this one undo the step, too, unless this one has done so.
    func register(_ compensation: Undo) {
        lock.withLock { steps.append(compensation) }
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
    /// failed, and named in the failure of the run. The saga throws `CompensationFailed` for it, too.
    @concurrent
    public func saga<Output: Sendable>(_ body: (WorkflowSaga) async throws -> Output) async throws -> Output {
        guard isInsideRun else { throw WorkflowMisuse.outsideOfRun }
        let saga = WorkflowSaga(self)
        execution.value.hasSagas = true
        execution.value.openWork.sagaCount += 1
        defer { execution.value.openWork.sagaCount -= 1 }
        let output: Output
        do { output = try await WorkflowSaga.$current.withValue(saga) { try await body(saga) } } catch {
            let steps = saga.take()
            guard execution.value.isRunning else { throw error }
            let failures = try await undoInOwnTask(steps, of: saga)
            if failures.isEmpty { throw error }
            let inner = error as? CompensationFailed
            throw CompensationFailed(failures: (inner?.failures ?? []) + failures, cause: inner?.cause ?? error)
        }
        let abandoned = saga.take().filter { if case .bound(let one) = $0 { one.isAbandoned } else { false } }
        if abandoned.isEmpty { return output }
        let failures = try await undoInOwnTask(abandoned, of: saga)
        execution.value.failedCompensations += failures
        return output
    }

    /// The task of the saga may be cancelled.
    private func undoInOwnTask(_ steps: [WorkflowSaga.Undo], of saga: WorkflowSaga) async throws -> [StepFailed] {
        let task = execution.value.branches.continuing {
            Task(executorPreference: run) {
                try await WorkflowSaga.$undone.withValue(saga) { try await self.undo(steps, of: saga) }
            }
        }
        return try await task.value
    }

    /// Returns the failures that the saga throws.
    @concurrent
    private func undo(_ steps: [WorkflowSaga.Undo], of saga: WorkflowSaga) async throws -> [StepFailed] {
        let registered = steps.compactMap { if case .registered(let one) = $0, !one.isTaken { one } else { nil } }
        if let name = RegisteredCompensation.identify(registered, in: saga, execution.value.calls) {
            let rest =
                ": the ids come in another order than before, and nothing tells the compensations \"\(name)\" apart. "
                + "Bind them to their steps, or sort the items of the loop"
            throw execution.value.stall(Stall(cause: .ambiguousCall, rest: rest))
        }
        var failures: [StepFailed] = []
        for undo in steps {
            do { try await perform(undo) } catch let failure as StepFailed {
                // Recorded as failed. The others are undone all the same.
                log(.warning, "a compensation has failed for good", ["reason": execution.value.concealed("\(failure)")])
                if case .registered = undo, !hasStrictRules {
                    execution.value.failedCompensations.append(failure)
                } else {
                    failures.append(failure)
                }
            } catch let error as CancellationError {
                throw error
            } catch {
                log(.warning, "a compensation has not run", ["reason": execution.value.concealed(describe(error))])
            }
        }
        return failures
    }

    private func perform(_ undo: WorkflowSaga.Undo) async throws {
        switch undo {
        case .bound(let compensation): try await compensation.runOnce()
        case .registered(let one):
            if one.isTaken { return }
            one.isTaken = true
            let _: Nothing = try await step(
                .compensation(one.name, id: one.id, formerNames: one.formerNames), nil, .untilItSucceeds, nil, nil,
                withNullResult(one.body))
        }
    }
}
