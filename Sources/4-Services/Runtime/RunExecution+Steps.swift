import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// One series of attempts of a step: from its call, or from the retry that has ended a pause.
struct AttemptSeries {
    var claim: Claim
    let retry: RetryPolicy
    let isStep: Bool
    let isBound: Bool
    let choice: OnMaxAttempts
    /// The attempts before the last pause.
    let formerCount: UInt32
    var durationMax: Nanoseconds?
    var beginning: Nanoseconds
    var token: StepAttempt
    /// The cluster learns of each attempt before it begins, and keeps its failure and its delay.
    var isStored = false
    /// The cluster has to know that it has begun, so that a repair asks for consent.
    var isSingleAttempt = false
    /// It is a single attempt that no new owner may repeat.
    var runsOnce = false
    /// Of its last request to a step queue; 0: it has made none.
    var slotNumber: UInt32 = 0
    /// That request has asked for a slot.
    var hasSlot = false

    var count: UInt32 { token.attempt - formerCount }

    func remaining(at now: Nanoseconds) -> Nanoseconds? { durationMax.map { $0 - min($0, now - beginning) } }

    /// The step may have acted, and its result is lost. It pauses as a single attempt does, which no job retries without consent.
    func inDoubt(_ errorType: String, _ failure: String) -> StepOutcome {
        StepOutcome(
            failure: failure, attempt: token.attempt,
            exhaustion: StepExhaustion(
                onMaxAttempts: OnMaxAttempts.pause.rawValue, formerAttemptCount: formerCount, errorType: errorType,
                isSingleAttempt: true))
    }

    var lostSingleAttempt: StepOutcome {
        reached("a single attempt of a Swift step has lost its node")
        return inDoubt(StepPause.interruptedType, "its node was lost or stopped during its single attempt")
    }

    func exhaustion(errorType: String, isTimeout: Bool = false, remaining: Nanoseconds?) -> StepExhaustion {
        StepExhaustion(
            onMaxAttempts: choice.rawValue, formerAttemptCount: formerCount, errorType: errorType, isTimeout: isTimeout,
            isSingleAttempt: retry.attemptCountMax <= 1,
            remainingMilliseconds: remaining.map { max(1, $0 / 1_000_000) } ?? 0)
    }
}

// The attempts of a step.
extension RunExecution {
    /// - Parameters:
    ///   - isStep: false for a value that is computed once, and never pauses.
    ///   - isBound: the step has a compensation, or is that compensation.
    func attempts(
        of claim: Claim, _ retry: RetryPolicy, in queue: StepQueue? = nil, isStep: Bool = true, isBound: Bool = false,
        _ perform: StepBody
    ) async throws -> StepOutcome {
        var series = makeSeries(of: claim, retry, isStep: isStep, isBound: isBound)
        if series.isStored, !run.openSteps.isEmpty {
            if let outcome = try await resume(&series) { return outcome }
        } else if series.runsOnce, run.openSteps[claim.position]?.attempt == series.token.attempt {
            return series.lostSingleAttempt
        }
        if isStep, retry.attemptCountMax <= 1, runtime.awaitsRelease(id) {
            return series.inDoubt(StepPause.restoredType, StepPause.restoredFailure)
        }
        if let queue {
            try requireDeclared(queue, of: claim.key)
        } else if !run.openSteps.isEmpty {
            giveBackSlot(of: &series)
        }
        var postponedCount: UInt32 = 0
        var lastError: (any Error)?
        // The attempts of an earlier owner have begun the policy's duration, so a postponed attempt must not begin it anew.
        if series.count > 1 {
            lastError = WorkflowFailure(
                run.openSteps[claim.position]?.failure?.message ?? "its node or worker was lost")
        }
        openBodyCount += 1
        var isReported = false
        defer {
            openBodyCount -= 1
            // Only in a run without marks does such a step end without a record.
            if series.hasSlot, !claim.hasMarks { giveBackSlot(of: &series) }
            if isReported, Task.isCancelled, isRunning { report(nil, at: claim.position) }
        }
        while true {
            do {
                if let queue, try await !takeSlot(in: queue, for: &series) {
                    let failure = "it was cancelled while it waited in the step queue \"\(queue.name)\""
                    return StepOutcome(failure: runtime.bounded(failure), attempt: series.token.attempt)
                }
                let value = try await attemptWithStream(series, perform)
                if value.data.count <= valueByteCountMax {
                    return StepOutcome(value: value, attempt: series.token.attempt)
                }
                let excess = excess(of: value, "result")
                if claim.hasMarks, isStep || calls.hasStrictRules { throw UnstorableValue(excess) }
                return StepOutcome(failure: excess, attempt: series.token.attempt)
            } catch is AttemptPostponed {
                giveBackSlot(of: &series)
                postponedCount += 1
                try await postponeAttempt(count: postponedCount, outlastsTask: series.claim.mayHaveBegun)
                if lastError == nil { series.beginning = runtime.clock.now }
                if let lastError, series.remaining(at: runtime.clock.now) == 0 {
                    return StepOutcome(failure: runtime.bounded(describe(lastError)), attempt: series.token.attempt - 1)
                }
            } catch {
                lastError = error
                if let outcome = try outcome(of: series, after: error) { return outcome }
                openBodyCount -= 1
                defer { openBodyCount += 1 }
                if series.isStored {
                    try await store(error, of: &series)
                    try await waitForNextAttempt(at: claim.position)
                } else {
                    try await backOffInMemory(after: error, &series, isReported: &isReported)
                }
                if isCallerCancelled {
                    return StepOutcome(failure: runtime.bounded(describe(error)), attempt: series.token.attempt)
                }
                series.token.attempt += 1
                series.claim.mayHaveBegun = false
            }
        }
    }

    /// For a run that does not store its attempts.
    private func backOffInMemory(after error: any Error, _ series: inout AttemptSeries, isReported: inout Bool)
        async throws
    {
        giveBackSlot(of: &series)
        // Each report is an entry of the log, so they become rare.
        if series.count >= 2, series.count.nonzeroBitCount == 1 {
            let trouble = RunTrouble(
                step: series.claim.key.isEmpty ? "step" : series.claim.key, failureCount: series.token.attempt,
                errorType: "\(type(of: error))",
                message: encodesFailures ? EncodedFailure.placeholder : describe(error))
            report(trouble, at: series.claim.position)
            isReported = true
        }
        let wait = makeDelayID()
        if !WorkflowSaga.isUndoing, !CancellationShield.isActive { backoffWaits.insert(wait) }
        defer { backoffWaits.remove(wait) }
        try await delay(series.retry.backoff(after: series.count, error), as: wait)
    }

    private func makeSeries(of claim: Claim, _ retry: RetryPolicy, isStep: Bool, isBound: Bool) -> AttemptSeries {
        let formerCount = run.pauses[claim.position]?.attemptCount ?? 0
        var series = AttemptSeries(
            claim: claim, retry: retry, isStep: isStep, isBound: isBound,
            choice: choice(retry),
            formerCount: formerCount, durationMax: durationMax(of: retry, at: claim.position),
            beginning: runtime.clock.now,
            token: StepAttempt(
                keys: StepKeys(run), keyNumber: claim.marks?.keyNumber ?? 0, position: claim.position, epoch: epoch,
                attempt: formerCount + 1))
        guard isStep, claim.hasMarks else {
            series.claim.mayHaveBegun = false
            series.claim.needsAnnouncement = false
            return series
        }
        lastStep = (claim.position, series.token.keyNumber)
        series.isStored = run.format.storesAttempts
        guard retry.attemptCountMax <= 1 else { return series }
        series.isSingleAttempt = true
        series.claim.marks?.traits.insert(.runsOnce)
        series.runsOnce = series.choice == .pause || run.format.guardsAllSingleAttempts
        // Its announcement tells.
        if series.runsOnce, formerCount == 0 { series.claim.mayHaveBegun = false }
        return series
    }

    /// Returns or throws once the cluster has what the attempt has emitted.
    private func attemptWithStream(_ series: AttemptSeries, _ perform: StepBody) async throws -> Payload {
        unfinishedWorkCount += 1
        defer { unfinishedWorkCount -= 1 }
        var token = series.token
        if series.isStep { token.stream = openStream(of: series.claim, attempt: token.attempt) }
        let outcome: Result<Payload, any Error>
        do { outcome = .success(try await attempt(series, token, perform)) } catch { outcome = .failure(error) }
        if let stream = token.stream, stream.close() { await finish(stream) }
        return try outcome.get()
    }

    private func attempt(_ series: AttemptSeries, _ token: StepAttempt, _ perform: StepBody) async throws -> Payload {
        let claim = series.claim
        if series.isStored {
            try await store(attempt: token.attempt, of: claim)
        } else if series.isSingleAttempt || claim.needsAnnouncement && run.openSteps[claim.position] == nil {
            guard admitsAttempt else { throw AttemptPostponed() }
            if !claim.mayHaveBegun { try Task.checkCancellation() }
            try await announce(claim, attempt: token.attempt)
            if !claim.mayHaveBegun { try Task.checkCancellation() }
        }
        // An interrupted body may have acted, and the code would never hear of it. Other code may rely on the interruption.
        let needsResult = claim.mayHaveBegun || series.runsOnce || calls.hasStrictRules && series.isStep
        do {
            // The cluster may have been away during the delay, or while it stored the attempt.
            if series.isStored, series.count > 1, series.remaining(at: runtime.clock.now) == 0 {
                throw AttemptPostponed()
            }
            guard branches.hasForked, needsResult else { return try await perform(token) }
            return try await shielded(perform, token, mayHaveBegun: claim.mayHaveBegun)
        } catch let error as AttemptPostponed where series.isStored || series.isSingleAttempt {
            try await announce(claim, attempt: series.isStored ? token.attempt - 1 : 0)
            throw error
        }
    }

    /// Returns nil if the step has another attempt.
    private func outcome(of series: AttemptSeries, after error: any Error) throws -> StepOutcome? {
        guard isRunning else { throw CancellationError() }
        if let unstorable = error as? UnstorableValue ?? flaw(of: error) {
            guard series.isStep else { throw stall(unstorable, of: "the value of \"\(series.claim.key)\"") }
            return series.inDoubt(
                StepPause.unstorableType, runtime.bounded("its result cannot be stored: \(unstorable)"))
        }
        guard !Task.isCancelled else { throw CancellationError() }
        // A compensation has no answers to give. One that is not bound has to succeed.
        let typed = WorkflowSaga.isUndoing && !series.isBound ? nil : typed(error)
        var outcome = StepOutcome(
            value: WorkflowSaga.isUndoing || self.error(in: typed) == nil ? nil : typed,
            failure: runtime.bounded(describe(error)), attempt: series.token.attempt)
        outcome.isFinal = typed != nil || error.isFinal
        if outcome.isFinal || error is WorkflowFailure || error is WorkflowMisuse || isCallerCancelled {
            return outcome
        }
        let remaining = series.remaining(at: runtime.clock.now)
        guard series.count >= series.retry.attemptCountMax else {
            return remaining.map { series.retry.backoff(after: series.count, error) >= $0 } == true ? outcome : nil
        }
        guard series.isStep, remaining != 0 else { return outcome }
        outcome.exhaustion = series.exhaustion(
            errorType: runtime.bounded("\(type(of: error))"), isTimeout: error is StepTimedOut, remaining: remaining)
        return outcome
    }

    /// From now on. A step that has paused keeps the deadline of its first attempt.
    private func durationMax(of retry: RetryPolicy, at position: UInt32) -> Nanoseconds? {
        guard let deadline = run.pauses[position]?.deadlineMilliseconds, deadline != 0 else {
            return retry.durationMax?.nanoseconds
        }
        return Duration.milliseconds(deadline - runtime.clock.wallMilliseconds).nanoseconds
    }
}
