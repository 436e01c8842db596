import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

// The way of each call of the context: it enters the execution, claims a position, does its work unless that is recorded, and
// waits for its record.
extension WorkflowContext {
    /// True in a task of the run. A function that is `@concurrent` then runs on the run's executor, on the loop.
    var isInsideRun: Bool {
        withUnsafeCurrentTask { task in task?.unownedTaskExecutor == run.asUnownedTaskExecutor() }
    }

    /// False in a task of the run while it executes on an actor with its own thread.
    var isOnLoop: Bool { run.scheduler.loop.isIsolatingCurrentContext() != false }

    /// Nil outside the workflow's own code, and on other threads.
    var ownExecution: RunExecution? { !StepScope.isInside && isInsideRun && isOnLoop ? execution.value : nil }

    func enter(_ call: Call) throws -> RunExecution {
        // A step on other threads is inside of the run, too, though not on its executor.
        if let scope = StepScope.current, scope.run === run, scope.isCurrentTaskInside {
            throw WorkflowMisuse.insideStep
        }
        guard isInsideRun else {
            // Often nobody awaits the task that made the call, and nobody sees the error.
            run.scheduler.loop.start { [execution, kind = call.kind, name = call.name] in
                execution.value.runtime.reportMisuse(execution.value.id, kind, name, .outsideOfRun)
            }
            throw WorkflowMisuse.outsideOfRun
        }
        let execution = execution.value
        // The caller of an update waits for its answer, whatever has become of the task.
        if execution.isRunning, call.kind == .answer, execution.run.format.namesCalls { return execution }
        // A task that comes back from an actor later than it once did may find itself cancelled before a recorded call.
        guard execution.isRunning, !Task.isCancelled && !execution.isCallerCancelled || execution.calls.expects(call)
        else { throw CancellationError() }
        return execution
    }

    /// Code that swallows each refusal would spin on the loop. Nothing can end its task, so that waits forever.
    private func refuse(with error: any Error) async throws -> Never {
        if error is CancellationError, execution.value.isRefusedTooOften() {
            await withUnsafeContinuation { (_: UnsafeContinuation<Void, Never>) in }
        }
        throw error
    }

    /// Has the cluster bring something, and waits for it. The run can give its place to others meanwhile.
    func awaited(
        _ call: Call, length: WaitLength? = nil, validator: UpdateValidators.Check? = nil,
        by command: (RunID, Epoch, Claim) -> Command
    ) async throws -> HistoryEvent {
        let execution: RunExecution
        do { execution = try enter(call) } catch { try await refuse(with: error) }
        let branch = execution.branches.caller
        let claim = try execution.open(call, in: branch)
        let position = claim.position
        if let length, execution.isCheck { execution.askedLengths[position] = length }
        execution.openWaits.insert(position)
        let isShielded = CancellationShield.isActive
        if isShielded { execution.shieldedWaits.insert(position) }
        execution.validators.byPosition[position] = validator
        defer {
            execution.openWaits.remove(position)
            if isShielded { execution.shieldedWaits.remove(position) }
            execution.validators.byPosition[position] = nil
            execution.endCall(at: position, in: branch)
        }
        let endsAtOnce = execution.isBeforeCancellation && !isShielded
        if call.isCompensation, !execution.isRecorded(position), let saga = WorkflowSaga.undone {
            execution.openWaits.remove(position)
            try await execution.calls.gate?.pass(position, outlastsTask: false)
            try await execution.endWork(of: saga)
            execution.openWaits.insert(position)
        }
        if !execution.isRecorded(position), !endsAtOnce {
            execution.propose(command(execution.id, execution.epoch, claim), at: position)
        }
        // The task has come back from an actor later than it once did. Then the cancellation ended this wait.
        if execution.isCallerCancelled,
            execution.run.completingIndex(at: position).map({ $0 > execution.run.cancelIndex }) ?? true
        {
            run.scheduler.enqueue(.cancel(WaitID(position)), on: run)
        }
        if call.kind.isMessage { return try await execution.message(call.kind, call.name, at: position) }
        if call.kind != .timer, execution.isRecorded(position) || !endsAtOnce {
            WorkflowSaga.current?.didDelegate(at: position)
        }
        return try await execution.record(at: position)
    }

    /// Returns the record of something that this node does: a step, a side effect, the value of a variable, or an answer.
    /// - Parameter bind: for a step with a compensation. It is called with the step's idempotency key before the step begins.
    /// - Parameter undoneKey: for that compensation: the same key.
    func record(
        of call: Call, bind: ((String) -> Void)? = nil, undoneKey: String = "",
        _ produce: (RunExecution, Claim) async throws -> StepOutcome
    ) async throws -> HistoryEvent {
        let execution: RunExecution
        do { execution = try enter(call) } catch { try await refuse(with: error) }
        let branch = execution.branches.caller
        let claim = try execution.open(call, in: branch)
        defer { execution.endCall(at: claim.position, in: branch) }
        // Its effect may exist, and a saga can only undo what the code has heard of.
        let outlastsTask = bind != nil || (call.kind == .step || call.kind == .answer) && claim.hasMarks
        try await execution.calls.gate?.pass(claim.position, outlastsTask: outlastsTask)
        bind?(StepKeys(execution.run)[claim.position, number: claim.marks?.keyNumber ?? 0])
        if !execution.isRecorded(claim.position) {
            if !claim.hasMarks, !outlastsTask { try await execution.waitInGap(at: claim.position) }
            // An answer has no body, so only its command waits.
            if !execution.markers.areRecorded, call.kind != .answer {
                try await execution.waitForMarkers(outlastsTask: outlastsTask)
            }
            if call.isCompensation, let saga = WorkflowSaga.undone { try await execution.endWork(of: saga) }
            if call.kind != .step, execution.earlyOutcome != nil { try await execution.waitForEarlyOutcome() }
            let early = try await execution.proposeOutcome(
                of: claim, call.kind, outlastsTask: outlastsTask, isBound: bind != nil, undoneKey: undoneKey, produce)
            if let early { return early }
        }
        let record = try await execution.record(at: claim.position, outlastsTask: outlastsTask)
        if !record.failure.isEmpty, execution.isCallerCancelled || outlastsTask && Task.isCancelled {
            throw CancellationError()
        }
        if record.call.traits.contains(.wasCancelled) {
            // The task that cancels this one may still be awaiting an actor.
            if !execution.calls.isOrderReliable {
                try await execution.delay(.milliseconds(ReplayGate.awayMillisecondsMax))
            }
            throw execution.stall(
                .divergence(at: record.position, "the \(call.title) was cancelled, the code waits for it"))
        }
        return record
    }

    /// The value of one of these records, or its error.
    func value<Value: Decodable>(of record: HistoryEvent) throws -> Value {
        let execution = execution.value
        guard record.failure.isEmpty, let value = record.value else {
            if let error = execution.error(in: record.value) { throw error }
            if record.value != nil, execution.run.format.namesCalls {
                throw execution.stall(unfit: record, "its error is no `Failure` of the workflow")
            }
            throw StepFailed(step: record.key, attempts: record.attempt, message: record.failure)
        }
        do { return try values.decode(Value.self, value) } catch {
            guard record.kind == .step || record.epoch != execution.epoch || execution.isCheck else {
                throw execution.stall(UnstorableValue(unreadable: error), of: "the \(Call(record).title)")
            }
            throw execution.stall(unfit: record, JSON.explain(error))
        }
    }

    /// Computes a value on the loop and records it, as the body of a step that is not tried again.
    func computed<Value: Codable & Sendable>(_ call: Call, _ compute: @Sendable () throws -> Value) async throws
        -> Value
    {
        try value(
            of: try await record(of: call) { execution, claim in
                try await execution.attempts(of: claim, .none, isStep: false) { token in
                    try await self.execution.value.perform(
                        { [values] _ in try values.encode(try compute()) }, token, of: claim.key, on: .eventLoop)
                }
            })
    }
}

/// Decodes from anything: what a step without a result recorded is of no interest.
struct Nothing: Codable {
    init(from decoder: any Decoder) {}
}
