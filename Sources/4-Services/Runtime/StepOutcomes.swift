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
    /// The cluster records its own time instead of the value.
    var takesTime = false
}

// How a step gets its record, and its pause when its attempts are used up. The code sees nothing of a pause: it gets the step's
// record, in the order of the log.
extension RunExecution {
    /// What is undone or shielded is not cancelled.
    var isCallerCancelled: Bool { isCancelled && !WorkflowSaga.isUndoing && !CancellationShield.isActive }

    func choice(_ retry: RetryPolicy) -> OnMaxAttempts { retry.choice ?? definition.onMaxAttempts ?? .pause }

    func isPaused(at position: UInt32) -> Bool { run.pauses[position]?.isRetried == false }

    /// Returns when the position has a record, or one is being proposed. The result is that record if the code may have it early.
    func proposeOutcome(
        of first: Claim, _ kind: HistoryEventKind, outlastsTask: Bool, isBound: Bool, undoneKey: String,
        _ produce: (RunExecution, Claim) async throws -> StepOutcome
    ) async throws -> HistoryEvent? {
        var claim = first
        let position = claim.position
        func checkpoint(of outcome: StepOutcome) -> Command.Checkpoint {
            var marks = claim.hasMarks ? run.openSteps[position]?.call ?? claim.marks : nil
            marks?.traits.formUnion(calls.traits)
            if outcome.wasCancelled { marks?.traits.insert(.wasCancelled) }
            let stream = streamSenders[position]
            return Command.Checkpoint(
                run: id, epoch: epoch, position: position, kind: CheckpointKind(kind), key: claim.key,
                value: outcome.value, failure: outcome.failure, attempt: outcome.attempt,
                begunCount: outcome.failure.isEmpty ? 0 : calls.nextPosition, exhaustion: outcome.exhaustion,
                isFinal: outcome.isFinal, undoneKey: undoneKey,
                call: marks, searchAttributes: outcome.searchAttributes, streamSerial: stream?.serial ?? 0,
                streamBatchCount: stream?.batchCount ?? 0, takesTime: outcome.takesTime)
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
                    if !isRecorded(position) { propose(.checkpoint(checkpoint(of: last)), at: position) }
                    return nil
                }
            }
            // Without a record, a saga could not rely on the step's end, and a replay would run it again.
            let needsRecord = outlastsTask || last != nil
            var outcome = StepOutcome(
                failure: "its task was cancelled", attempt: last?.attempt ?? 1, wasCancelled: true)
            if claim.mayHaveBegun || kind == .answer || !(needsRecord && Task.isCancelled) {
                do { outcome = try await produce(self, claim) } catch {
                    guard needsRecord, error is CancellationError else { throw error }
                    outcome.attempt = max(outcome.attempt, run.openSteps[position]?.attempt ?? 0)
                }
            }
            guard isRunning, needsRecord || !Task.isCancelled else { throw CancellationError() }
            let checkpoint = checkpoint(of: outcome)
            if runtime.replaysSteps, kind == .step { requestReplay() }
            if !stepReplay.isDue, let record = deliverEarly(checkpoint) { return record }
            propose(.checkpoint(checkpoint), at: position)
            guard let exhaustion = outcome.exhaustion else { return nil }
            if exhaustion.onMaxAttempts == OnMaxAttempts.pause.rawValue {
                runtime.onPause?(run.workflowID, claim.key, outcome.failure)
            }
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
}

extension CheckpointKind {
    fileprivate init(_ kind: HistoryEventKind) {
        self = kind == .step ? .step : kind == .variable ? .variable : kind == .answer ? .answer : .sideEffect
    }
}
