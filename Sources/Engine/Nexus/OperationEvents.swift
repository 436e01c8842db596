import RaftoralEngineMessages
import RaftoralTemporalMessages

// The events of an operation, and what they mean after a reset.
extension PendingOperation {
    func event(for step: OperationStep) -> Temporal.HistoryEvent.Attributes {
        let (id, requestID) = (scheduledEventID, scheduled.requestID)
        switch step {
        case .started:
            return .nexusOperationStartedEventAttributes(
                .init(scheduledEventID: id, operationID: token, requestID: requestID, operationToken: token))
        case .ended(let end) where end.kind == .completed:
            return .nexusOperationCompletedEventAttributes(
                .init(scheduledEventID: id, result: end.content, requestID: requestID))
        case .ended(let end) where end.kind == .canceled:
            return .nexusOperationCanceledEventAttributes(
                .init(scheduledEventID: id, failure: failure(causedBy: end.content), requestID: requestID))
        case .ended(let end) where end.kind == .timedOut:
            return .nexusOperationTimedOutEventAttributes(
                .init(scheduledEventID: id, failure: failure(causedBy: end.content), requestID: requestID))
        case .ended(let end):
            return .nexusOperationFailedEventAttributes(
                .init(scheduledEventID: id, failure: failure(causedBy: end.content), requestID: requestID))
        case .cancellationAnswered(let failure):
            let (requested, completed) = (cancellation?.requestedEventID ?? 0, cancellation?.completedEventID ?? 0)
            guard let failure else {
                return .nexusOperationCancelRequestCompletedEventAttributes(
                    .init(requestedEventID: requested, workflowTaskCompletedEventID: completed, scheduledEventID: id))
            }
            return .nexusOperationCancelRequestFailedEventAttributes(
                .init(
                    requestedEventID: requested, workflowTaskCompletedEventID: completed, failure: failure,
                    scheduledEventID: id))
        }
    }

    private func failure(causedBy cause: [UInt8]) -> [UInt8] {
        let info = Temporal.NexusOperationFailureInfo(
            scheduledEventID: scheduledEventID, endpoint: scheduled.endpoint, service: scheduled.service,
            operation: scheduled.operation, operationID: token, operationToken: token)
        return Temporal.Failure(
            message: "nexus operation completed unsuccessfully", cause: cause,
            failureInfo: .nexusOperationExecutionFailureInfo(info)
        ).encoded()
    }
}

extension Temporal.HistoryEvent.Attributes {
    /// If this event reports on an operation, the id of the event that scheduled the operation.
    var answeredOperation: Int64? {
        switch self {
        case .nexusOperationStartedEventAttributes(let event): event.scheduledEventID
        case .nexusOperationCompletedEventAttributes(let event): event.scheduledEventID
        case .nexusOperationFailedEventAttributes(let event): event.scheduledEventID
        case .nexusOperationCanceledEventAttributes(let event): event.scheduledEventID
        case .nexusOperationTimedOutEventAttributes(let event): event.scheduledEventID
        case .nexusOperationCancelRequestCompletedEventAttributes(let event): event.scheduledEventID
        case .nexusOperationCancelRequestFailedEventAttributes(let event): event.scheduledEventID
        default: nil
        }
    }
}

extension [PendingOperation] {
    /// Applies a past event to the open operations, whose timeouts begin again. Returns false if it concerns none of them.
    @discardableResult
    mutating func replay(_ event: Temporal.HistoryEvent.Attributes, eventID: Int64, now: Int64) -> Bool {
        var scheduledEventID = event.answeredOperation
        switch event {
        case .nexusOperationScheduledEventAttributes(var scheduled):
            scheduled.input = []
            append(PendingOperation(scheduled, eventID: eventID, at: now))
            return true
        case .nexusOperationCancelRequestedEventAttributes(let cancel): scheduledEventID = cancel.scheduledEventID
        default: break
        }
        guard let index = firstIndex(where: { $0.scheduledEventID == scheduledEventID }) else { return false }
        switch event {
        case .nexusOperationStartedEventAttributes(let started):
            self[index].start(token: started.operationToken, at: now)
        case .nexusOperationCancelRequestedEventAttributes(let cancel):
            self[index].requestCancel(eventID: eventID, completedID: cancel.workflowTaskCompletedEventID, at: now)
        case .nexusOperationCancelRequestCompletedEventAttributes:
            self[index].cancellation?.attempts.end(failure: nil, at: now)
            return self[index].cancellation != nil
        case .nexusOperationCancelRequestFailedEventAttributes(let failed):
            self[index].cancellation?.attempts.end(failure: failed.failure, at: now)
            return self[index].cancellation != nil
        default: remove(at: index)
        }
        return true
    }
}

extension OperationPart {
    /// Repeats an event of an operation from before the reset point, because its handler would not report it again.
    func reapply(operationEvent event: Temporal.HistoryEvent, _ change: borrowing Change) {
        guard let attributes = event.attributes, attributes.answeredOperation != nil,
            run.state.operations.replay(attributes, eventID: 0, now: change.now)
        else { return }
        run.append(attributes, change, links: event.links)
    }
}

extension ExecutionState {
    mutating func replayOperations(_ attributes: Temporal.HistoryEvent.Attributes, id: Int64, now: Int64) {
        operations.replay(attributes, eventID: id, now: now)
    }
}
