import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// How the attempts of a step have ended.
struct StepOutcome {
    var value: Payload?
    var failure = ""
    var attempt: UInt32
    /// Set if the step has no attempt left, so that it may pause.
    var exhaustion: StepExhaustion?
    var isFinal = false
    var wasCancelled = false
    var searchAttributes: [String: Payload] = [:]
}

// How a step gets its record, and its pause when its attempts are used up. The code sees nothing of a pause: it gets the step's
// record, in the order of the log.
extension RunExecution {
    /// What is undone or shielded is not cancelled.
    var isCallerCancelled: Bool { isCancelled && !WorkflowSaga.isUndoing && !CancellationShield.isActive }

    func choice(_ retry: RetryPolicy) -> OnMaxAttempts { retry.choice ?? definition.onMaxAttempts ?? .pause }

    func isPaused(at position: UInt32) -> Bool { run.pauses[position]?.isRetried == false }

    /// Returns when the position has a record, or one is being proposed.
    func proposeOutcome(
        of first: Claim, _ kind: HistoryEventKind, outlastsTask: Bool, isBound: Bool, undoneKey: String,
        _ produce: (RunExecution, Claim) async throws -> StepOutcome
    ) async throws {
        var claim = first
        let position = claim.position
        func submit(_ outcome: StepOutcome) {
            var marks = claim.hasMarks ? run.openSteps[position]?.call ?? claim.marks : nil
            marks?.traits.formUnion(calls.traits)
            if outcome.wasCancelled { marks?.traits.insert(.wasCancelled) }
            let stream = streamSenders[position]
            let checkpoint = Command.Checkpoint(
                run: id, epoch: epoch, position: position, kind: CheckpointKind(kind), key: claim.key,
                value: outcome.value, failure: outcome.failure, attempt: outcome.attempt,
                begunCount: outcome.failure.isEmpty ? 0 : calls.nextPosition, exhaustion: outcome.exhaustion,
                isFinal: outcome.isFinal, undoneKey: undoneKey,
                call: marks, searchAttributes: outcome.searchAttributes, streamSerial: stream?.serial ?? 0,
                streamBatchCount: stream?.batchCount ?? 0)
            propose(.checkpoint(checkpoint), at: position)
        }
        var last = run.pauses[position].map { StepOutcome(failure: $0.failure, attempt: $0.attemptCount) }
        var errorType = run.pauses[position]?.errorType
        if isPaused(at: position) { claim.mayHaveBegun = false }
        while true {
            if var last {
                // If the cancellation of its task ended such a pause, the code would take the step for one that has not acted.
                let isInDoubt = [StepPause.unstorableType, StepPause.interruptedType, StepPause.restoredType].contains {
                    $0 == errorType
                }
                if isInDoubt, !isBound, claim.hasMarks { claim.mayHaveBegun = true }
                guard try await waitForRetry(of: claim, after: last.attempt) else {
                    last.wasCancelled = Task.isCancelled
                    return isRecorded(position) ? () : submit(last)
                }
            }
            // Without a record, a saga could not rely on the step's end, and a replay would run it again.
            let needsRecord = outlastsTask || last != nil
            var outcome = StepOutcome(
                failure: "its task was cancelled", attempt: last?.attempt ?? 1, wasCancelled: true)
            if claim.mayHaveBegun || kind == .answer || !(needsRecord && Task.isCancelled) {
                do { outcome = try await produce(self, claim) } catch {
                    guard needsRecord, error is CancellationError else { throw error }
                }
            }
            guard isRunning, needsRecord || !Task.isCancelled else { throw CancellationError() }
            submit(outcome)
            guard let exhaustion = outcome.exhaustion else { return }
            last = StepOutcome(failure: outcome.failure, attempt: outcome.attempt)
            errorType = exhaustion.errorType
            claim.mayHaveBegun = false
        }
    }

    /// False: the step has a record, or a cancellation has ended its pause.
    private func waitForRetry(of claim: Claim, after attempt: UInt32) async throws -> Bool {
        let position = claim.position
        openWaits.insert(position)
        defer { openWaits.remove(position) }
        while isRunning {
            if isRecorded(position) || !claim.mayHaveBegun && (Task.isCancelled || isCallerCancelled) { return false }
            if let pause = run.pauses[position], pause.isRetried, pause.attemptCount >= attempt {
                return pause.deadlineMilliseconds == 0 || runtime.clock.wallMilliseconds < pause.deadlineMilliseconds
            }
            if isCallerCancelled { return false }
            // The next round sees why the wait has ended.
            try? await waitForChange(as: WaitID(position), outlastsTask: claim.mayHaveBegun)
        }
        throw CancellationError()
    }

    /// Returns when the cluster knows that this attempt may begin, or with 0 that none has begun.
    func announce(_ claim: Claim, attempt: UInt32) async throws {
        let number = (run.openSteps[claim.position]?.announcement ?? 0) &+ 1
        let command = Command.Checkpoint(
            run: id, epoch: epoch, position: claim.position, kind: .step, key: claim.key, attempt: attempt,
            call: claim.marks, announcement: number)
        func isApplied() -> Bool { run.openSteps[claim.position]?.announcement ?? 0 >= number }
        propose(.checkpoint(command)) { execution, result in
            execution.wake(WaitID(claim.position))
            return isApplied() ? .settled : execution.judge(result)
        }
        while !isApplied() {
            // An earlier execution in this epoch has ended the step.
            if isRecorded(claim.position) { throw CancellationError() }
            try await waitForChange(as: WaitID(claim.position), outlastsTask: true)
        }
    }
}

extension CheckpointKind {
    fileprivate init(_ kind: HistoryEventKind) {
        self = kind == .step ? .step : kind == .variable ? .variable : kind == .answer ? .answer : .sideEffect
    }
}
