import RaftoralEngineMessages
import RaftoralTemporalMessages

// The events of an operation, and what they mean after a reset.
extension PendingOperation {
    func event(for step: OperationStep) -> EventAttributes {
        let (id, requestID) = (scheduledEventID, scheduled.requestID)
        switch step {
        case .started:
            return .nexusOperationStarted(
                scheduledEventID: id, operationID: token, requestID: requestID, operationToken: token)
        case .ended(let end) where end.kind == .completed:
            return .nexusOperationCompleted(scheduledEventID: id, result: end.content, requestID: requestID)
        case .ended(let end):
            let failure = failure(causedBy: end.content)
            return switch end.kind {
            case .canceled: .nexusOperationCanceled(scheduledEventID: id, failure: failure, requestID: requestID)
            case .timedOut: .nexusOperationTimedOut(scheduledEventID: id, failure: failure, requestID: requestID)
            default: .nexusOperationFailed(scheduledEventID: id, failure: failure, requestID: requestID)
            }
        case .cancellationAnswered(let failure):
            let (requested, completed) = (cancellation?.requestedEventID ?? 0, cancellation?.completedEventID ?? 0)
            guard let failure else {
                return .nexusOperationCancelRequestCompleted(
                    requestedEventID: requested, workflowTaskCompletedEventID: completed, scheduledEventID: id)
            }
            return .nexusOperationCancelRequestFailed(
                requestedEventID: requested, workflowTaskCompletedEventID: completed, failure: failure,
                scheduledEventID: id)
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

extension EventAttributes {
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

extension ExecutionState {
    /// Applies a past event to the open operations, whose timeouts begin again. Returns false if it concerns none of them.
    @discardableResult
    mutating func replayOperations(_ event: EventAttributes, id eventID: Int64, now: Int64) -> Bool {
        var scheduledEventID = event.answeredOperation
        switch event {
        case .nexusOperationScheduledEventAttributes(var scheduled):
            scheduled.input = []
            operations.append(PendingOperation(scheduled, eventID: eventID, at: now))
            return true
        case .nexusOperationCancelRequestedEventAttributes(let cancel): scheduledEventID = cancel.scheduledEventID
        default: break
        }
        guard let index = operations.firstIndex(where: { $0.scheduledEventID == scheduledEventID }) else {
            return false
        }
        switch event {
        case .nexusOperationStartedEventAttributes(let started):
            operations[index].start(token: started.operationToken, at: now)
            // A repair may have renewed the id, by which the handler reports the result.
            if !started.requestID.isEmpty { operations[index].scheduled.requestID = started.requestID }
        case .nexusOperationCancelRequestedEventAttributes(let cancel):
            operations[index].requestCancel(eventID: eventID, completedID: cancel.workflowTaskCompletedEventID, at: now)
        case .nexusOperationCancelRequestCompletedEventAttributes:
            operations[index].cancellation?.attempts.end(failure: nil, at: now)
            return operations[index].cancellation != nil
        case .nexusOperationCancelRequestFailedEventAttributes(let failed):
            operations[index].cancellation?.attempts.end(failure: failed.failure, at: now)
            return operations[index].cancellation != nil
        default: operations.remove(at: index)
        }
        return true
    }
}

extension OperationPart {
    /// Repeats an event of an operation from before the reset point, because its handler would not report it again.
    func reapply(operationEvent event: Temporal.HistoryEvent, _ change: borrowing Change) {
        guard let attributes = event.attributes, attributes.answeredOperation != nil,
            run.state.replayOperations(attributes, id: 0, now: change.now)
        else { return }
        run.append(attributes, change, links: event.links)
    }

    /// An import refuses a running run with an open operation, and an ended one must not call its handler again.
    func replay(_ past: PastEvent) {
        if !past.isImport { run.state.replayOperations(past.attributes, id: past.id, now: past.change.now) }
    }

    func pass(toReset next: ResetRun, _ change: borrowing Change) {
        next.state.takenDeliveries = next.last.state.takenDeliveries
        // The handler would answer the old request id of a retried operation with the old outcome.
        for eventID in change.rules.hasRepairs ? next.command.repair?.retriedEventIDs ?? [] : [] {
            guard let index = next.state.operations.firstIndex(where: { $0.scheduledEventID == eventID }) else {
                continue
            }
            next.state.operations[index].scheduled.requestID = change.makeRunID(
                "\(next.command.runID) operation \(eventID)")
        }
    }

    /// A repeated delivery reaches the newest run of the workflow.
    func pass(toSuccessor next: Successor, _: borrowing Change) {
        next.state.takenDeliveries = run.state.takenDeliveries
    }

    func obstacle(to _: Move) -> Move.Obstacle? { open.isEmpty ? nil : .nexusOperation }
}
