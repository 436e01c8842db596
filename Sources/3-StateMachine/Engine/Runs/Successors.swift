import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The run that follows on one that has ended, under the same workflow id. Both happen in one step.
///
/// An object: each change of a run asks whether there is one, and states are large.
final class Successor {
    var state: ExecutionState
    let input: [UInt8]
    let header: [UInt8]
    let initiator: Temporal.ContinueAsNewInitiator
    let failure: [UInt8]
    /// The signals that the previous run has left unread.
    var signals: [Temporal.WorkflowExecutionSignaledEventAttributes] = []
    /// The command that continues the run as new may ask for it.
    var versioningBehavior = Temporal.ContinueAsNewVersioningBehavior.unspecified

    init(
        state: ExecutionState, input: [UInt8], header: [UInt8], initiator: Temporal.ContinueAsNewInitiator,
        failure: [UInt8]
    ) {
        self.state = state
        self.input = input
        self.header = header
        self.initiator = initiator
        self.failure = failure
    }
}

extension RunStarts {
    func begin(_ successor: Successor, after former: Execution, _ change: inout Change) {
        engine.deliveries.separateRemote(of: former, &change)
        former.visitParts(Parts.PassToSuccessor(next: successor), &change)
        engine.update(insert(successor.state, after: former, &change), &change) { run, change in
            var request = successor.state.request
            request.input = successor.input
            request.header = successor.header
            var start = StartEvent(run: run).attributes(request, change.rules)
            start.continuedExecutionRunID = former.state.runID
            start.initiator = successor.initiator
            run.sdk.didStart(header: start.header, change.rules)
            run.ending.didStart(start, change.rules)
            start.continuedFailure = successor.failure
            start.lastCompletionResult = successor.state.lastCompletionResult
            // No worker could fetch a larger event.
            var isTooLarge: Bool { start.encoded().count > Validation.answerByteCountMax }
            if !start.continuedFailure.isEmpty, isTooLarge {
                start.continuedFailure = Temporal.Failure(message: "Failure exceeds size limit.").encoded()
            }
            if !start.lastCompletionResult.isEmpty, isTooLarge { start.lastCompletionResult = [] }
            // The state keeps them.
            if !start.completionCallbacks.isEmpty, isTooLarge { start.completionCallbacks = [] }
            run.append(.workflowExecutionStartedEventAttributes(start), change)
            for signal in successor.signals { run.append(.workflowExecutionSignaledEventAttributes(signal), change) }
            run.workflowTask.schedule(&change)
        }
    }

    /// Inserts the run that the entry begins.
    /// - Parameter newest: of its workflow id until now. It has ended.
    func insert(_ state: consuming ExecutionState, after newest: Execution?, _ change: inout Change) -> Execution {
        let run = engine.insert(state, change)
        guard let newest else { return run }
        newest.visitParts(Parts.PassToNextRun(change: change), &run.state)
        engine.deliveries.noteTurns(awaitedBy: run, from: newest, &change)
        return run
    }
}

extension Execution { var chain: RunChain { RunChain(run: self) } }

/// The ends of a run after which another one may follow: by a retry, a cron schedule or continue-as-new.
struct RunChain {
    let run: Execution

    /// Milliseconds between the starts of short runs that continue as new.
    private static let startIntervalMin: Int64 = 1_000

    private func makeSuccessor(
        _ request: Temporal.StartWorkflowExecutionRequest, attempt: Int32, after delay: Int64,
        _ initiator: Temporal.ContinueAsNewInitiator, failure: [UInt8] = [], result: [UInt8] = [],
        _ change: borrowing Change
    ) -> Successor {
        var kept = request
        kept.workflowStartDelay = nil
        kept.userMetadata = []
        // A retry or a cron run begins as this run began.
        if initiator != .workflow, case .workflowExecutionStartedEventAttributes(let start)? = run.history[1] {
            kept.memo = try? Temporal.Memo(decoding: start.memo)
            kept.searchAttributes = try? Temporal.SearchAttributes(decoding: start.searchAttributes)
            kept.searchAttributes?.clean([:], change.rules)
        }
        let state = ExecutionState(
            runID: run.makeRunID("", change), request: kept.kept, status: .running, startedMilliseconds: change.now,
            nextAttempt: 1,
            firstTaskMilliseconds: change.now + delay, firstRunID: run.state.firstRunID,
            chainExpiresMilliseconds: run.state.chainExpiresMilliseconds, attempt: attempt,
            parent: run.state.parent, root: run.state.root, lastCompletionResult: result,
            resetRequestID: run.state.resetRequestID,
            executionMilliseconds: change.now + delay,
            function: run.state.function?.successor, hasCorrectedChain: run.state.hasCorrectedChain)
        return Successor(
            state: state, input: request.input, header: EventLog.withoutMark(request.header), initiator: initiator,
            failure: failure)
    }

    // MARK: - Ends

    func end(with result: [UInt8], _ completedID: Int64, _ change: borrowing Change) {
        run.successor = nextByCron(failure: [], result: result, change)
        run.close(
            .completed,
            .workflowExecutionCompleted(
                result: result, workflowTaskCompletedEventID: completedID,
                newExecutionRunID: run.successor?.state.runID ?? ""), change)
    }

    /// The workflow's code has failed.
    func end(after failure: [UInt8], _ completedID: Int64, _ change: borrowing Change) {
        let (next, retryState) = retry(after: failure, change)
        run.successor = next
        run.close(
            .failed,
            .workflowExecutionFailed(
                failure: failure, retryState: retryState, workflowTaskCompletedEventID: completedID,
                newExecutionRunID: next?.state.runID ?? ""), change)
    }

    /// The time of the run is over, or that of the whole chain, which ends it.
    func timeOut(_ change: inout Change) { run.closeForcibly(.timedOut, prepareTimeout(change), &change) }

    /// The workflow's code has obeyed a request to cancel.
    func endAsCancelled(details: [UInt8], _ completedID: Int64, _ change: borrowing Change) {
        if run.ending.isCancelledByTimeout { return run.close(.timedOut, prepareTimeout(change), change) }
        run.close(
            .canceled, .workflowExecutionCanceled(workflowTaskCompletedEventID: completedID, details: details), change)
    }

    /// Sets the successor, and returns the last event.
    private func prepareTimeout(_ change: borrowing Change) -> EventAttributes {
        let failure = Temporal.Failure.ofWorkflowTimeout
        let (next, retryState) = hasExpired(change) ? (nil, .timeout) : retry(after: failure.encoded(), change)
        run.successor = next
        return .workflowExecutionTimedOut(retryState: retryState, newExecutionRunID: next?.state.runID ?? "")
    }

    private func hasExpired(_ change: borrowing Change) -> Bool {
        run.state.chainExpiresMilliseconds > 0 && change.now >= run.state.chainExpiresMilliseconds
    }

    /// A run may fail, time out or complete without having noticed its cancellation, and the next run would not know of it.
    /// The request of a timeout is only for its own run, unless the time of the chain is over.
    private func endsChain(_ change: borrowing Change) -> Bool {
        if run.ending.isCancelledByTimeout { return hasExpired(change) }
        return run.state.isCancelRequested && (run.isSwiftWorkflow || change.rules.cancelsChains)
    }

    /// The next attempt, or the next run of a schedule.
    private func retry(
        after failure: [UInt8], _ change: borrowing Change
    ) -> (next: Successor?, retryState: Temporal.RetryState) {
        if run.isSwiftWorkflow, endsChain(change) { return (nil, .cancelRequested) }
        let scheduled = nextByCron(failure: failure, result: run.state.lastCompletionResult, change)
        guard let policy = run.request.retryPolicy?.filled else { return (scheduled, .retryPolicyNotSet) }
        let decision = policy.nextAttempt(
            after: run.state.attempt, failure, now: change.now, end: run.state.chainExpiresMilliseconds, change.rules)
        guard case .after(let delay) = decision else { return (scheduled, decision.retryState) }
        if endsChain(change) {
            reached("a cancellation prevents the retry of a workflow")
            return (nil, .cancelRequested)
        }
        let next = makeSuccessor(
            run.request, attempt: run.state.attempt.saturatingSum(1), after: delay, .retry, failure: failure,
            result: run.state.lastCompletionResult, change)
        return (next, .inProgress)
    }

    private func nextByCron(failure: [UInt8], result: [UInt8], _ change: borrowing Change) -> Successor? {
        guard !endsChain(change), let schedule = CronSchedule(run.request.cronSchedule, zones: change.zones),
            let next = schedule.next(after: change.now, from: run.state.executionMilliseconds, change.rules)
        else { return nil }
        return makeSuccessor(
            run.request, attempt: 1, after: next - change.now, .cronSchedule, failure: failure, result: result, change)
    }

    // MARK: - Continue as new

    func continueAsNew(
        _ asked: Temporal.ContinueAsNewWorkflowExecutionCommandAttributes, _ completedID: Int64,
        _ change: borrowing Change
    ) {
        var next = run.request
        next.input = asked.input
        next.header = asked.header
        if let type = asked.workflowType, !type.name.isEmpty { next.workflowType = type }
        let queue = asked.taskQueue.name
        next.taskQueue = .normal(queue.isEmpty ? next.taskQueue.name : queue)
        if let timeout = asked.workflowRunTimeout, timeout.milliseconds > 0 { next.workflowRunTimeout = timeout }
        if let timeout = asked.workflowTaskTimeout, timeout.milliseconds > 0 { next.workflowTaskTimeout = timeout }
        // A Swift workflow has no way to pass its policy on, and an older chain may rely on keeping it.
        if asked.retryPolicy != nil || run.state.hasCorrectedChain && !run.isSwiftWorkflow {
            next.retryPolicy = asked.retryPolicy
        }
        next.workflowRunTimeout = .init(milliseconds: next.runTimeoutMilliseconds)
        next.cronSchedule = asked.cronSchedule
        next.memo = asked.memo
        next.searchAttributes = asked.searchAttributes
        next.searchAttributes?.clean(run.attributeTypes, change.rules)
        var delay = asked.backoffStartInterval.milliseconds
        if change.rules.brakesEveryContinuation {
            // An update or a signal may have ended the run's own delay early.
            delay = max(delay, Self.startIntervalMin - max(0, change.now - run.state.executionMilliseconds))
        } else if delay == 0 {
            delay = max(0, Self.startIntervalMin - (change.now - run.state.startedMilliseconds))
        }
        let successor = makeSuccessor(next, attempt: 1, after: delay, .workflow, change)
        let behavior = change.rules.obeysAllFields ? asked.initialVersioningBehavior : .unspecified
        successor.versioningBehavior = behavior
        run.successor = successor
        run.close(
            .continuedAsNew,
            .workflowExecutionContinuedAsNew(
                newExecutionRunID: successor.state.runID, workflowType: next.workflowType, taskQueue: next.taskQueue,
                input: asked.input, workflowRunTimeout: next.workflowRunTimeout,
                workflowTaskTimeout: .init(milliseconds: next.taskTimeoutMilliseconds),
                workflowTaskCompletedEventID: completedID, backoffStartInterval: asked.backoffStartInterval,
                header: asked.header, memo: asked.memo?.encoded() ?? [],
                searchAttributes: (change.rules.recordsDetails ? next.searchAttributes : asked.searchAttributes)?
                    .encoded() ?? [], inheritBuildID: asked.inheritBuildID, initialVersioningBehavior: behavior), change
        )
    }
}

/// A UUID of a time and random numbers (RFC 9562, version 7) as text.
public enum UUIDText {
    public static func make(milliseconds: Int64, _ random: inout SeededRandom) -> String {
        let high = UInt64(bitPattern: milliseconds) << 16 | 7 << 12 | random.next() >> 52
        let low = random.next() & ~(3 << 62) | 1 << 63
        return String(unsafeUninitializedCapacity: 36) { text in
            func put(_ bits: UInt64, in places: Range<Int>) {
                var rest = bits
                for place in places.reversed() {
                    let digit = UInt8(truncatingIfNeeded: rest) & 15
                    text[place] = digit &+ (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") &- 10)
                    rest >>= 4
                }
            }
            text.initialize(repeating: UInt8(ascii: "-"))
            put(high >> 32, in: 0..<8)
            put(high >> 16, in: 9..<13)
            put(high, in: 14..<18)
            put(low >> 48, in: 19..<23)
            put(low, in: 24..<36)
            return 36
        }
    }
}
