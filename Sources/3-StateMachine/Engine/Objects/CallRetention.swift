import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// The id of a call acts once only while the call exists. So an ended call ignores the retention of its namespace. After its own
// retention it asks each of its callers in turn, and deletes itself when none of them keeps it. `CallerPart` has their side.
extension CallPart {
    static let defaultRetentionSeconds: Int64 = 86_400

    /// The answer to a question sets the next deadline.
    var backgroundDeadline: Int64? {
        run.state.isRetainedCall && !run.state.hasUndeliveredMessages ? run.state.objectCall?.reviewMilliseconds : nil
    }

    /// Time brings the run nothing but its expiry.
    var onlyAwaitsExpiry: Bool { run.state.isRetainedCall && !run.state.owesWork }

    /// With these runs, the entry that sends a message to the next caller can also deliver it.
    var namesOfNextCaller: [RunName] {
        guard isOne, let caller = nextCaller else { return [] }
        return run.outbox.receivers(of: [OutgoingMessage.Content.expiryQuestion(caller)])
    }

    /// After a reset of the call, its new run stands for the id.
    private var nextCaller: Temporal.WorkflowExecution? {
        guard run.state.resetRun == 0 else { return nil }
        if let joiner = joiners.last { return joiner.execution }
        guard let parent = run.state.parent?.execution else { return nil }
        return parent.runID == run.state.objectCall?.releasedRunID ? nil : parent
    }

    /// The retention begins with the end of the call, or with its import.
    func noteEnd(in engine: ExecutionMachine, at now: Int64) {
        guard let retention = run.namespace?.callRetentionMilliseconds else { return }
        // Most callers end soon after their calls, and one question is enough then. Likewise one batch deletes many calls.
        let slack = min(retention / 20, 60_000)
        if run.state.isDeleted { engine.namespaces.purgeCalls(by: now + slack) }
        guard run.state.objectCall?.reviewMilliseconds == 0 else { return }
        run.state.objectCall?.retainedMilliseconds = now
        run.state.objectCall?.reviewMilliseconds = now + retention + slack
    }

    func advanceBackground(to now: Int64) {
        guard let due = backgroundDeadline, due <= now, let namespace = run.namespace, let call = run.state.objectCall
        else { return }
        let left = call.retainedMilliseconds - namespace.jumps.time(namespace.callRetentionMilliseconds, before: now)
        if left > 0 {
            run.state.objectCall?.reviewMilliseconds = now + left
        } else if run.state.owesWork || namespace.record.journal?.isClosing == true {
            // A caller could join a deleted run that still has work, and an import may yet bring a caller.
            run.state.objectCall?.postponeReview(by: 1_000, at: now)
        } else if let caller = nextCaller {
            run.outbox.send(.expiryQuestion(caller))
        } else {
            run.state.isDeleted = true
        }
    }

    /// An operator deletes the call, so its callers can no longer count on joining it.
    func warnCallers() {
        guard isOne, !run.state.isDeleted, run.state.resetRun == 0 else { return }
        if let parent = run.state.parent { run.outbox.send(.callNotice(parent)) }
        for joiner in joiners { run.outbox.send(.callNotice(joiner)) }
    }

    /// A later run of the caller may have joined the call since the question, and is asked next.
    func hear(_ answer: MessageAnswer, from caller: Temporal.WorkflowExecution, at now: Int64) {
        guard var call = run.state.objectCall else { return }
        if answer.keptMilliseconds > 0 {
            call.postponeReview(by: answer.keptMilliseconds, at: now)
        } else {
            call.joiners.removeAll { $0.execution.runID == caller.runID }
            if run.state.parent?.execution.runID == caller.runID { call.releasedRunID = caller.runID }
        }
        run.state.objectCall = call
        advanceBackground(to: now)
    }
}

extension ObjectKeys {
    /// The next deadline without the expiries of cached calls. A test's clock must not jump for them: an open caller renews them.
    package var nextAwaitedMilliseconds: Int64? {
        guard let first = engine.firstCachedDeadline, engine.run(first.run)?.call.onlyAwaitsExpiry == true else {
            return engine.nextDeadlineMilliseconds
        }
        var next = engine.firstUncachedDeadline?.milliseconds
        for run in engine.cache.unorderedRuns where !run.call.onlyAwaitsExpiry {
            guard let due = run.knownDeadline, engine.exists(run, at: engine.newestMilliseconds) else { continue }
            next = min(due, next ?? due)
        }
        return next
    }
}

extension ExecutionState {
    /// The run is an ended call that has not expired.
    package var isRetainedCall: Bool { objectCall != nil && status != .running && !isDeleted }
}

extension ObjectCall {
    /// The pauses grow, so that the calls of a run that is open for years cost few entries.
    fileprivate mutating func postponeReview(by milliseconds: Int64, at now: Int64) {
        reviewMilliseconds = now.saturatingSum(max(milliseconds, (now - retainedMilliseconds) / 4))
    }
}

extension Namespace {
    var callRetentionMilliseconds: Int64 {
        1_000 * max(1, min(record[.callRetention], NamespaceLimit.callRetention.bounds.upperBound))
    }
}
