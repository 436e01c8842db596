import RaftoralTemporalMessages

/// When a run begins its work and times out, whether another run follows it, and what that one inherits.
struct ChainPredictions {
    let all: Predictions

    /// Short runs that continue as new begin at most once in this time.
    private static let continuationMilliseconds: Int64 = 1_000

    func check() {
        let updatedIDs = Set(all.auditor.calls.filter { $0.effect.kind == .update }.map(\.workflowID))
        for run in all.runs {
            if run.isSample { checkTimes(of: run, isUpdated: updatedIDs.contains(run.workflowID)) }
            guard let end = run.end else { continue }
            let next = run.nextRunID.flatMap { all.evidence[$0] }
            if let next { checkInheritance(of: next, from: run, end) }
            if run.isSample { checkRetry(of: run, end, next) }
        }
    }

    private func checkTimes(of run: Run, isUpdated: Bool) {
        let last = run.events[run.events.count - 1]
        if run.status == .timedOut { all.expect("the timeout", of: run, at: last.time, notBefore: run.deadline) }
        all.expect("the timeout", of: run, at: last.time, soonAfter: run.deadline)
        guard run.origin == nil else { return }
        let task = run.events.first { $0.eventType == .workflowTaskScheduled }
        // A child in another shard waits for its parent's confirmation.
        if run.start.parentWorkflowExecution == nil {
            all.expect("the first task", of: run, at: (task ?? last).time, soonAfter: run.executionTime)
        }
        // An update or a request to cancel ends the delay.
        guard let task, !run.isAskedToCancel, !isUpdated else { return }
        all.expect("the first task", of: run, at: task.time, notBefore: run.executionTime)
    }

    private func checkInheritance(of next: Run, from run: Run, _ end: Temporal.HistoryEvent) {
        let (expect, former) = (all.expect(.successorsInherit, next.events[0], of: next), run.start)
        var predicted = Temporal.WorkflowExecutionStartedEventAttributes(
            workflowType: former.workflowType, taskQueue: former.taskQueue, input: former.input,
            workflowRunTimeout: .shortest(former.workflowRunTimeout), workflowTaskTimeout: former.workflowTaskTimeout,
            lastCompletionResult: run.status == .completed ? [] : former.lastCompletionResult,
            retryPolicy: former.retryPolicy ?? .init(), cronSchedule: former.cronSchedule, memo: former.memo,
            searchAttributes: run.isSample ? former.searchAttributes : [], header: former.header)
        if run.status == .continuedAsNew {
            let command = all.completion(upTo: end.eventID, in: run)?.request.commands.last
            guard case .continueAsNewWorkflowExecutionCommandAttributes(let asked) = command?.attributes else { return }
            predicted = run.start(continuedBy: asked)
            let rest = Self.continuationMilliseconds - max(0, end.time - run.executionTime)
            if run.isSample {
                predicted.firstWorkflowTaskBackoff = .of(max(asked.backoffStartInterval.inMilliseconds, rest))
            }
        }
        predicted.workflowExecutionTimeout = .shortest(former.workflowExecutionTimeout)
        predicted.firstExecutionRunID = former.firstExecutionRunID
        predicted.originalExecutionRunID = next.runID
        if run.isSample {
            predicted.priority = former.priority
            predicted.parentWorkflowExecution = former.parentWorkflowExecution ?? .init()
            predicted.parentInitiatedEventID = former.parentInitiatedEventID
            predicted.rootWorkflowExecution = former.rootWorkflowExecution
            expect.equal("expiration time", next.chainDeadline, run.chainDeadline)
            expect.equal("search attributes", next.start.searchAttributes, predicted.searchAttributes)
        }
        expect.fields(next.start, predicted)
        expect.equal("input", next.start.input, predicted.input)
        expect.equal("memo", next.start.memo, predicted.memo)
        expect.equal("cron schedule", next.start.cronSchedule, predicted.cronSchedule)
        expect.equal("time", next.beginTime, end.time)
    }

    private func checkRetry(of run: Run, _ end: Temporal.HistoryEvent, _ next: Run?) {
        let (expect, start) = (all.expect(.retriesFollowPolicy, end, of: run), run.start)
        var failure = Temporal.Failure(failureInfo: .timeoutFailureInfo(.init(timeoutType: .startToClose))).encoded()
        var shown: Temporal.RetryState?
        switch end.attributes {
        case .workflowExecutionFailedEventAttributes(let end): (failure, shown) = (end.failure, end.retryState)
        case .workflowExecutionTimedOutEventAttributes(let end): shown = end.retryState
        case .workflowExecutionCompletedEventAttributes: break
        default: return
        }
        let hasExpired = run.status == .timedOut && end.time >= run.chainDeadline
        var state =
            start.retryPolicy?.state(after: start.attempt, failure, at: end.time, deadline: run.chainDeadline)
            ?? .retryPolicyNotSet
        if state == .inProgress, run.isAskedToCancel { state = .cancelRequested }
        if let shown { expect.equal("retry state", shown, hasExpired ? .timeout : state) }
        if shown == .inProgress, let backoff = start.retryPolicy?.backoff(after: start.attempt, failure) {
            expect.fields(
                next?.start,
                .init(initiator: .retry, attempt: start.attempt + 1, firstWorkflowTaskBackoff: .of(backoff)))
        } else if !start.cronSchedule.isEmpty, !hasExpired, !run.isAskedToCancel {
            let time = CronTimes.next(start.cronSchedule, after: end.time, from: run.executionTime)
            expect.fields(
                next?.start, .init(initiator: .cronSchedule, attempt: 1, firstWorkflowTaskBackoff: .of(time - end.time))
            )
        } else {
            expect.equal("successor", run.nextRunID, "")
        }
        if let next { expect.equal("failure for its successor", !next.start.continuedFailure.isEmpty, shown != nil) }
    }
}

extension Run {
    /// The type, the queue and the timeouts are inherited unless the command sets them. Nothing else is.
    func start(continuedBy asked: Temporal.ContinueAsNewWorkflowExecutionCommandAttributes)
        -> Temporal.WorkflowExecutionStartedEventAttributes
    {
        let timeout = Temporal.Duration.shortest(
            asked.workflowRunTimeout.or(start.workflowRunTimeout), start.workflowExecutionTimeout)
        // The history does not show the task timeout that a short run timeout has hidden.
        let isHidden = asked.workflowTaskTimeout == nil && start.workflowTaskTimeout == start.workflowRunTimeout
        return .init(
            workflowType: asked.workflowType ?? start.workflowType, taskQueue: asked.taskQueue.or(start.taskQueue),
            input: asked.input,
            workflowRunTimeout: timeout,
            workflowTaskTimeout: isHidden
                ? nil : .taskTimeout(asked.workflowTaskTimeout.or(start.workflowTaskTimeout), within: timeout),
            initiator: .workflow, retryPolicy: asked.retryPolicy?.withDefaults ?? .init(), attempt: 1,
            cronSchedule: asked.cronSchedule,
            memo: asked.memo?.encoded() ?? [], searchAttributes: asked.searchAttributes?.encoded() ?? [],
            header: asked.header)
    }
}
