import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

// How an activity without a workflow ends. Its last event is one that ends a workflow, and its last attempt stays in
// `abandonedActivities` for descriptions.
extension ExecutionMachine {
    func apply(
        _ request: Temporal.RequestCancelActivityExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let run = try find(.activity, id: request.activityID, runID: request.runID)
        let earlier = run.standaloneActivity.cancellation
        if !request.requestID.isEmpty, earlier?.requestID.isExactly(request.requestID) == true { return .done }
        let place = try run.placeOfStandalone()
        if let earlier { throw .precondition("cancellation already requested with request ID \(earlier.requestID)") }
        return update(run, &change) { run, change in
            run.standaloneActivity.cancellation = .init(
                requestID: request.requestID, identity: request.identity, reason: request.reason)
            run.activities.modify(place) { $0.cancelRequestedEventID = $0.scheduledEventID }
            // A worker that has it hears of it by its next heartbeat.
            guard run.activities[place].startedIndex == 0 else { return .done }
            var reason = Temporal.Payload(text: request.reason, type: "")
            reason.metadata["type"] = nil
            let details = Temporal.Payloads(payloads: [reason]).encoded()
            run.closeStandalone(.activityTaskCanceledEventAttributes(.init(details: details)), change)
            return .done
        }
    }

    func apply(
        _ request: Temporal.TerminateActivityExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let run = try find(.activity, id: request.activityID, runID: request.runID)
        if run.state.status == .terminated, run.standaloneActivity.isLastControl(request.requestID) { return .done }
        _ = try run.placeOfStandalone()
        return update(run, &change) { run, change in
            run.standaloneActivity.controlRequestID = request.requestID
            return run.terminate(.init(reason: request.reason, identity: request.identity), &change)
        }
    }

    func apply(
        _ request: Temporal.DeleteActivityExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        update(try find(.activity, id: request.activityID, runID: request.runID), &change) { run, change in
            if run.isRunning {
                _ = run.terminate(.init(reason: "Delete activity execution", identity: Self.identity), &change)
            }
            run.state.isDeleted = true
            run.shortenLingering(change)
            return .done
        }
    }
}

extension Execution {
    /// - Parameter end: the event that would end an activity of a workflow.
    func closeStandalone(_ end: Temporal.HistoryEvent.Attributes, _ change: borrowing Change) {
        var status = Temporal.WorkflowExecutionStatus.canceled
        let last: Temporal.HistoryEvent.Attributes
        var reporter: String?
        switch end {
        case .activityTaskCompletedEventAttributes(let end):
            (status, reporter) = (.completed, end.identity)
            last = .workflowExecutionCompletedEventAttributes(.init(result: end.result))
        case .activityTaskFailedEventAttributes(let end):
            (status, reporter) = (.failed, end.identity)
            last = .workflowExecutionFailedEventAttributes(.init(failure: end.failure, retryState: end.retryState))
        case .activityTaskTimedOutEventAttributes(let end):
            status = .timedOut
            last = .workflowExecutionFailedEventAttributes(.init(failure: end.failure, retryState: end.retryState))
        case .activityTaskCanceledEventAttributes(let end):
            last = .workflowExecutionCanceledEventAttributes(.init(details: end.details))
        default: invariantBroken("the event ends an activity")
        }
        guard let place = try? placeOfStandalone() else { invariantBroken("a running activity has its attempt") }
        activities.modify(place) { [now = change.now] in
            if let reporter, !reporter.isEmpty { $0.identity = reporter }
            if reporter != nil, $0.startedMilliseconds == 0 { $0.startedMilliseconds = now }
            if reporter != nil || $0.startedIndex > 0 { $0.endedMilliseconds = now }
            $0.requestID = ""
        }
        close(status, last, change)
    }

    /// Of an activity without a workflow. Nil: it has not ended. Precondition: the last event is in memory.
    package var activityOutcome: Temporal.ActivityExecutionOutcome? {
        guard !isRunning else { return nil }
        var info = [UInt8]()
        switch history.event(history.count)?.attributes {
        case .workflowExecutionCompletedEventAttributes(let end): return .init(value: .result(end.result))
        case .workflowExecutionFailedEventAttributes(let end):
            return .init(value: .failure(end.failure), retryState: end.retryState)
        case .workflowExecutionCanceledEventAttributes(let end):
            if !end.details.isEmpty { info.appendField(CanceledFailureField.details, end.details) }
            info.appendField(CanceledFailureField.identity, (standaloneActivity.cancellation?.identity ?? "").utf8)
            let failure = Temporal.Failure(message: "Activity canceled", failureInfo: .canceledFailureInfo(info))
            return .init(value: .failure(failure.encoded()))
        case .workflowExecutionTerminatedEventAttributes(let end):
            info.appendField(TerminatedFailureField.identity, end.identity.utf8)
            let failure = Temporal.Failure(message: end.reason, failureInfo: .terminatedFailureInfo(info))
            return .init(value: .failure(failure.encoded()))
        default: return nil
        }
    }
}
