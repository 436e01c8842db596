import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

private struct CancelledBeforeAttempt: Error, CustomStringConvertible {
    var description: String { "the run was cancelled before the attempt began" }
}

// The cluster learns of each attempt before it begins, and of each failure with its delay. So the history shows how far the code has
// come, and a new owner continues with the next attempt, at its time.
extension RunExecution {
    /// Returns when the body may begin.
    func store(attempt: UInt32, of claim: Claim) async throws {
        // The grant of a step queue may have announced it.
        if run.openSteps[claim.position]?.attempt != attempt {
            guard admitsAttempt else { throw AttemptPostponed() }
            try requireWanted(claim)
            if attempt == 1, sendEarlyOutcome(with: claim) { try await waitForEarlyOutcome() }
            if run.openSteps[claim.position]?.attempt != attempt { try await announce(claim, attempt: attempt) }
        }
        try requireWanted(claim)
    }

    /// A step that may have acted needs its outcome, whatever is cancelled.
    private func requireWanted(_ claim: Claim) throws {
        if claim.mayHaveBegun { return }
        try Task.checkCancellation()
        if isCallerCancelled { throw CancelledBeforeAttempt() }
    }

    /// Returns when the cluster has the failure of the present attempt. That also frees its slot of a step queue.
    func store(_ error: any Error, of series: inout AttemptSeries) async throws {
        let delay = series.retry.backoff(after: series.count, error)
        let remaining = series.remaining(at: runtime.clock.now).map { max(1, ($0 - min($0, delay)) / 1_000_000) }
        let failure = AttemptFailure(
            attempt: series.token.attempt, message: runtime.bounded(describe(error)),
            errorType: runtime.bounded("\(type(of: error))"),
            delayMilliseconds: Duration.nanoseconds(delay).milliseconds, remainingMilliseconds: remaining ?? 0)
        series.hasSlot = false
        try await announce(series.claim, attempt: series.token.attempt, failure: failure)
    }

    /// Returns when the delay is over, or the run is cancelled. The run can be parked meanwhile.
    func waitForNextAttempt(at position: UInt32) async throws {
        openWaits.insert(position)
        defer { openWaits.remove(position) }
        while isRunning, !Task.isCancelled, !isCallerCancelled, run.openSteps[position]?.isDelayed == true {
            // The next round sees why the wait has ended.
            try? await waitForChange(as: WaitID(position))
        }
        guard isRunning, !Task.isCancelled else { throw CancellationError() }
    }

    /// Continues behind the attempts of earlier executions. One that was lost with its owner counts, because it may have acted.
    /// Returns an outcome if the step makes no further attempt.
    func resume(_ series: inout AttemptSeries) async throws -> StepOutcome? {
        let position = series.claim.position
        guard run.openSteps[position] != nil else { return nil }
        try await calls.gate?.waitForVerdict()
        guard let step = run.openSteps[position], step.attempt > series.formerCount else { return nil }
        series.token.attempt = step.attempt
        if let stored = step.failure?.remainingMilliseconds, stored > 0, let whole = series.durationMax {
            series.durationMax = min(whole, Duration.milliseconds(stored).nanoseconds)
        }
        let failure = step.failure?.attempt == step.attempt ? step.failure : nil
        guard series.count < series.retry.attemptCountMax, step.attempt < .max else {
            if failure == nil, series.isSingleAttempt { return series.lostSingleAttempt }
            return StepOutcome(
                failure: failure?.message ?? "its node or worker was lost during its last attempt",
                attempt: step.attempt,
                exhaustion: series.exhaustion(
                    errorType: failure?.errorType ?? StepPause.interruptedType, remaining: series.durationMax))
        }
        if let failure {
            try await waitForNextAttempt(at: position)
            if isCallerCancelled { return StepOutcome(failure: failure.message, attempt: step.attempt) }
        }
        series.token.attempt += 1
        series.beginning = runtime.clock.now
        return nil
    }

    /// Whether the step has begun an attempt of which the cluster has no end.
    func hasLostAttempt(at position: UInt32) -> Bool {
        guard let step = run.openSteps[position] else { return false }
        return step.attempt > max(step.failure?.attempt ?? 0, run.pauses[position]?.attemptCount ?? 0)
    }

    /// Returns when the cluster knows that this attempt may begin or has failed, and that no later one has begun.
    func announce(_ claim: Claim, attempt: UInt32, failure: AttemptFailure? = nil) async throws {
        let number = (run.openSteps[claim.position]?.announcement ?? 0) &+ 1
        let announcement = Command.Checkpoint(
            run: id, epoch: epoch, position: claim.position, kind: .step, key: claim.key, attempt: attempt,
            call: claim.marks, announcement: number, failedAttempt: failure)
        guard let command = encoded(.checkpoint(announcement)) else { throw CancellationError() }
        func isApplied() -> Bool { run.openSteps[claim.position]?.announcement ?? 0 >= number }
        propose(command) { execution, result in
            execution.wake(WaitID(claim.position))
            return isApplied() ? .settled : execution.judge(result, of: command)
        }
        while !isApplied() {
            // An earlier execution in this epoch has ended the step.
            if isRecorded(claim.position) { throw CancellationError() }
            try await waitForChange(as: WaitID(claim.position), outlastsTask: true)
        }
    }
}
