import RaftoralBase
import RaftoralMessages
import RaftoralModel

// The attempts of a step, and its pause when they are used up. The engine decides whether the step pauses, because only it knows
// the namespace's choice. The code sees nothing of a pause: it gets the step's record, in the order of the log.
extension RunExecution {
    typealias Outcome = WorkflowContext.Outcome

    /// What is undone is not cancelled.
    var isCallerCancelled: Bool { isCancelled && !WorkflowSaga.isUndoing }

    func choice(_ retry: RetryPolicy) -> OnMaxAttempts? { retry.choice ?? definition.onMaxAttempts }

    func isPaused(at position: UInt32) -> Bool { run.pauses[position]?.isRetried == false }

    // MARK: - Outcomes

    /// Returns when the position has a record, or one is being proposed.
    func proposeOutcome(
        _ kind: CheckpointKind, _ key: String, at position: UInt32, isBound: Bool, undoneKey: String,
        _ produce: (RunExecution, UInt32) async throws -> Outcome
    ) async throws {
        func submit(_ outcome: Outcome) {
            let checkpoint = Command.Checkpoint(
                run: id, epoch: epoch, position: position, kind: kind, key: key, value: outcome.value,
                failure: outcome.failure, attempt: outcome.attempt,
                begunCount: outcome.failure.isEmpty ? 0 : nextPosition, exhaustion: outcome.exhaustion,
                isFinal: outcome.isFinal, undoneKey: undoneKey)
            propose(.checkpoint(checkpoint), at: position)
        }
        var last = run.pauses[position].map { Outcome(failure: $0.failure, attempt: $0.attemptCount) }
        while true {
            if let last, try await !waitForRetry(at: position, after: last.attempt) {
                return isRecorded(position) ? () : submit(last)
            }
            // Without a record, a saga could not rely on the step's end, and a replay would find its pause again.
            let outlastsTask = isBound || last != nil
            var outcome = Outcome(failure: "its task was cancelled", attempt: last?.attempt ?? 1)
            if !(outlastsTask && Task.isCancelled) {
                do { outcome = try await produce(self, position) } catch {
                    guard outlastsTask, error is CancellationError else { throw error }
                }
            }
            guard isRunning, outlastsTask || !Task.isCancelled else { throw CancellationError() }
            submit(outcome)
            guard outcome.exhaustion != nil else { return }
            last = Outcome(failure: outcome.failure, attempt: outcome.attempt)
        }
    }

    /// False: the step has a record, or a cancellation has ended its pause.
    private func waitForRetry(at position: UInt32, after attempt: UInt32) async throws -> Bool {
        openWaits.insert(position)
        defer { openWaits.remove(position) }
        while isRunning {
            if isRecorded(position) || Task.isCancelled || isCallerCancelled { return false }
            if let pause = run.pauses[position], pause.isRetried, pause.attemptCount >= attempt {
                return pause.deadlineMilliseconds == 0 || runtime.clock.wallMilliseconds < pause.deadlineMilliseconds
            }
            // The next round sees why the wait has ended.
            try? await waitForChange(at: position)
        }
        throw CancellationError()
    }

    // MARK: - Changed code

    func requireSamePause(_ kind: HistoryEventKind, _ key: String, at position: UInt32) throws {
        guard let pause = run.pauses[position], kind != .step || !pause.name.isExactly(key) else { return }
        stall(
            .nonDeterminism,
            " at position \(position): the step \"\(pause.name)\" has paused there, the code asks for the \(kind) \"\(key)\""
        )
        throw CancellationError()
    }

    func requireNoMissedPause() {
        guard let position = run.pauses.keys.max(), position >= nextPosition, let pause = run.pauses[position] else {
            return
        }
        stall(
            .nonDeterminism,
            " at position \(position): the step \"\(pause.name)\" has paused there, the code ends before it")
    }

    // MARK: - Attempts

    /// - Parameters:
    ///   - isStep: false for a value that is computed once, and never pauses.
    ///   - isBound: the step has a compensation, or is that compensation.
    func attempts(
        of name: String, _ retry: RetryPolicy, at position: UInt32, isStep: Bool = true, isBound: Bool = false,
        _ perform: (StepToken) async throws -> Payload
    ) async throws -> Outcome {
        let formerCount = run.pauses[position]?.attemptCount ?? 0
        let durationMax = durationMax(of: retry, at: position)
        var token = StepToken(keys: StepKeys(run), position: position, epoch: epoch, attempt: formerCount + 1)
        var beginning = runtime.clock.now
        var postponedCount: UInt32 = 0
        var lastError: (any Error)?
        openBodyCount += 1
        var isReported = false
        defer {
            openBodyCount -= 1
            if isReported, Task.isCancelled, isRunning { report(nil, at: position) }
        }
        while true {
            do {
                let value = try await perform(token)
                let byteCountMax = limits.payloadByteCountMax
                if value.data.count <= byteCountMax { return Outcome(value: value, attempt: token.attempt) }
                return Outcome(failure: tooLarge("result", value.data.count, byteCountMax), attempt: token.attempt)
            } catch is AttemptPostponed {
                postponedCount += 1
                try await delay(AttemptPostponed.pace.backoff(after: postponedCount))
                if lastError == nil { beginning = runtime.clock.now }
                if let lastError, runtime.clock.now - beginning >= durationMax ?? .max {
                    return Outcome(failure: runtime.bounded(describe(lastError)), attempt: token.attempt - 1)
                }
            } catch {
                lastError = error
                guard isRunning, !Task.isCancelled else { throw CancellationError() }
                // A compensation has no answers to give. One that is not bound has to succeed.
                let typed = WorkflowSaga.isUndoing && !isBound ? nil : typed(error)
                var outcome = Outcome(
                    value: WorkflowSaga.isUndoing ? nil : typed, failure: runtime.bounded(describe(error)),
                    attempt: token.attempt)
                outcome.isFinal = typed != nil || error.isFinal
                if outcome.isFinal || error is WorkflowFailure || error is WorkflowMisuse || isCallerCancelled {
                    return outcome
                }
                let count = token.attempt - formerCount
                let remaining = durationMax.map { $0 - min($0, runtime.clock.now - beginning) }
                if count >= retry.attemptCountMax {
                    guard isStep, remaining != 0 else { return outcome }
                    outcome.exhaustion = exhaustion(by: error, retry, isBound, formerCount, remaining)
                    return outcome
                }
                let backoff = retry.backoff(after: count)
                if let remaining, backoff >= remaining { return outcome }
                // Each report is an entry of the log, so they become rare.
                if count >= 2, count.nonzeroBitCount == 1 {
                    let trouble = RunTrouble(
                        step: name.isEmpty ? "step" : name, failureCount: token.attempt,
                        errorType: "\(type(of: error))", message: describe(error))
                    report(trouble, at: position)
                    isReported = true
                }
                openBodyCount -= 1
                defer { openBodyCount += 1 }
                try await delay(backoff)
                token.attempt += 1
            }
        }
    }

    /// From now on. A step that has paused keeps the deadline of its first attempt.
    private func durationMax(of retry: RetryPolicy, at position: UInt32) -> Nanoseconds? {
        guard let deadline = run.pauses[position]?.deadlineMilliseconds, deadline != 0 else {
            return retry.durationMax?.nanoseconds
        }
        return Duration.milliseconds(deadline - runtime.clock.wallMilliseconds).nanoseconds
    }

    private func exhaustion(
        by error: any Error, _ retry: RetryPolicy, _ isBound: Bool, _ formerCount: UInt32, _ remaining: Nanoseconds?
    ) -> StepExhaustion {
        StepExhaustion(
            onMaxAttempts: (choice(retry) ?? (isBound ? .pause : nil))?.rawValue ?? "", formerAttemptCount: formerCount,
            errorType: runtime.bounded("\(type(of: error))"), isTimeout: error is StepTimedOut,
            isSingleAttempt: retry.attemptCountMax <= 1,
            remainingMilliseconds: remaining.map { max(1, $0 / 1_000_000) } ?? 0)
    }
}
