import RaftoralBase
import RaftoralTemporalMessages

// What the server decides by itself follows from the options in the histories: when time is up, what is retried, and what fails.
extension Auditor {
    func checkPolicies(_ evidence: Evidence) {
        for run in evidence.runs where !revivedIDs.contains(run.workflowID) {
            checkEnd(of: run, evidence)
            if run.type == Self.pausingType, !failedStepIDs.contains(run.workflowID) { checkSwiftPauses(of: run) }
            for step in run.steps {
                guard let end = step.end, !run.isInherited(end),
                    let (rule, problem) = problem(with: end, of: step, in: run, evidence)
                else { continue }
                report(rule, "event \(end.eventID) of \(run.name) \(problem)")
            }
        }
    }

    private func problem(with end: Temporal.HistoryEvent, of step: Run.Step, in run: Run, _ evidence: Evidence) -> (
        Rule, String
    )? {
        let (sent, answered) = (step.begin.time, end.time)
        switch (step.begin.attributes, end.eventType) {
        case (.timerStartedEventAttributes(let timer), .timerFired):
            return answered < sent + timer.startToFireTimeout.inMilliseconds ? (.timesAreKept, "fires early") : nil
        case (.nexusOperationScheduledEventAttributes(let operation), .nexusOperationTimedOut):
            let timeout = operation.scheduleToCloseTimeout.inMilliseconds
            return timeout == 0 || answered < sent + timeout ? (.timesAreKept, "times out early") : nil
        case (.activityTaskScheduledEventAttributes(let activity), .activityTaskTimedOut),
            (.activityTaskScheduledEventAttributes(let activity), .activityTaskFailed):
            // `ActivityPredictions` has the exact rules.
            if run.isSample { return nil }
            let isRetried =
                activity.retryPolicy?.maximumAttempts == 0 && step.withdrawalTime == nil && !end.forbidsRetry
            // The timeout of the run also bounds its activities.
            guard run.start.workflowRunTimeout.inMilliseconds == 0 else { return nil }
            if isRetried { return (.retriesFollowPolicy, "ends an activity that has attempts left") }
            if activity.retryPolicy?.nonRetryableErrorTypes == [OnMaxAttempts.pause.errorType],
                step.withdrawalTime == nil, !end.forbidsRetry, !end.isAnswer
            {
                return (.outagesPause, "ends an activity that should have paused")
            }
            let isEarly =
                end.eventType == .activityTaskTimedOut && answered < sent + activity.startToCloseTimeout.inMilliseconds
            return isEarly ? (.timesAreKept, "times out early") : nil
        case (
            .signalExternalWorkflowExecutionInitiatedEventAttributes(let signal), .signalExternalWorkflowExecutionFailed
        ):
            let id = signal.workflowExecution?.workflowID ?? ""
            let wasOpen = evidence.runs(of: id).contains {
                $0.beginTime < sent && answered < $0.end?.time ?? .max
                    && (!signal.childWorkflowOnly || $0.start.parentWorkflowExecution == run.execution)
            }
            return wasOpen && hasOneClock && !incompleteIDs.contains(id)
                ? (.failuresHaveCauses, "fails a signal to the open \(id)") : nil
        case (.startChildWorkflowExecutionInitiatedEventAttributes(let child), .startChildWorkflowExecutionFailed):
            let id = child.workflowID
            let wasTaken = evidence.runs(of: id).contains {
                !hasOneClock || $0.beginTime <= answered && sent <= $0.end?.time ?? .max
                    || !child.workflowIDReusePolicy.allowsStart(after: $0.status)
            }
            return wasTaken || incompleteIDs.contains(id) ? nil : (.failuresHaveCauses, "finds the free id \(id) taken")
        default: return nil
        }
    }

    /// Without an answer, only a cancellation fails a step, and nothing fails a compensation.
    private func checkSwiftPauses(of run: Run) {
        var isCancelled = false
        for event in run.events {
            if event.eventType == .workflowExecutionCancelRequested { isCancelled = true }
            guard case .markerRecordedEventAttributes(let marker) = event.attributes, !marker.failure.isEmpty,
                !isCancelled || marker.markerName.hasPrefix("step/undo ")
            else { continue }
            report(.outagesPause, "event \(event.eventID) of \(run.name) ends a Swift step that should have paused")
        }
    }

    private func checkEnd(of run: Run, _ evidence: Evidence) {
        guard let end = run.end, !run.isOfSwift, !run.isSample else { return }
        let timeout = run.start.workflowRunTimeout.inMilliseconds
        if end.eventType == .workflowExecutionTimedOut, timeout == 0 || end.time < run.beginTime + timeout {
            report(.timesAreKept, "\(run.name) times out early")
        }
        guard end.eventType == .workflowExecutionFailed || end.eventType == .workflowExecutionCompleted else { return }
        let isRetried =
            end.eventType == .workflowExecutionFailed && run.start.attempt < run.start.retryPolicy?.maximumAttempts ?? 0
        let continues = (isRetried || !run.start.cronSchedule.isEmpty) && !run.isAskedToCancel
        if continues != (run.nextRunID?.isEmpty == false) {
            report(
                .retriesFollowPolicy,
                "attempt \(run.start.attempt), \(run.name), has \(continues ? "no" : "a") successor")
        }
        guard isRetried, let next = run.nextRunID.flatMap({ evidence[$0] }), next.start.attempt != run.start.attempt + 1
        else { return }
        report(.retriesFollowPolicy, "\(next.name) is attempt \(next.start.attempt), after \(run.start.attempt)")
    }

    /// The first run of a workflow gets its first task only while fewer than `limit` others are at work. Children may borrow slots.
    /// - Parameter since: a time after which the limit has not changed, by the one clock of all these runs.
    package func checkLimit(_ limit: Int, of type: String, since: Int64, in stored: [Run]) {
        let runs = stored.filter { $0.type == type && $0.start.parentWorkflowExecution == nil }
        guard hasOneClock, !runs.contains(where: { revivedIDs.contains($0.workflowID) }) else { return }
        for run in runs where run.beginsChain && run.beginTime > since {
            guard let time = run.firstTaskTime else { continue }
            let count = runs.count { $0.firstTaskTime ?? .max < time && time < $0.end?.time ?? .max }
            if count >= limit { report(.limitsHold, "\(run.name) begins its work beside \(count) others") }
        }
    }
}

extension Auditor {
    /// The identity of whoever answers paused steps.
    package static let answerer = "on call"
    /// All steps of this Swift workflow pause. After them it waits for a signal.
    package static let pausingType = "fragile"
}

extension Temporal.HistoryEvent {
    fileprivate var isAnswer: Bool {
        if case .activityTaskFailedEventAttributes(let end) = attributes {
            end.identity == Auditor.answerer
        } else {
            false
        }
    }

    fileprivate var forbidsRetry: Bool {
        guard case .activityTaskFailedEventAttributes(let end) = attributes,
            case .applicationFailureInfo(let info)? = (try? Temporal.Failure(decoding: end.failure))?.failureInfo
        else { return false }
        return info.nonRetryable
    }
}
