import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// The description of a workflow lists its operations and its callbacks.
extension PendingOperation {
    var info: Temporal.PendingNexusOperationInfo {
        .init(
            endpoint: scheduled.endpoint, service: scheduled.service, operation: scheduled.operation,
            operationID: token, scheduleToCloseTimeout: scheduled.scheduleToCloseTimeout,
            scheduledTime: .init(milliseconds: scheduledMilliseconds),
            state: isStarted ? .started : attempts.isBackingOff ? .backingOff : .scheduled,
            attempt: attempts.endedCount, lastAttemptCompleteTime: attempts.endTime,
            lastAttemptFailure: attempts.lastFailure, nextAttemptScheduleTime: attempts.nextTime,
            cancellationInfo: cancellation?.info, scheduledEventID: scheduledEventID, operationToken: token,
            scheduleToStartTimeout: scheduled.scheduleToStartTimeout, startToCloseTimeout: scheduled.startToCloseTimeout
        )
    }
}

extension OperationCancellation {
    fileprivate var info: Temporal.NexusOperationCancellationInfo {
        .init(
            requestedTime: .init(milliseconds: requestedMilliseconds), state: state, attempt: attempts.endedCount,
            lastAttemptCompleteTime: attempts.endTime, lastAttemptFailure: attempts.lastFailure,
            nextAttemptScheduleTime: attempts.nextTime)
    }

    private var state: Temporal.NexusOperationCancellationState {
        if attempts.dueMilliseconds > 0 { return attempts.isBackingOff ? .backingOff : .scheduled }
        // The cancellation waits for the start of its operation.
        if attempts.endedCount == 0 { return .unspecified }
        return attempts.lastFailure.isEmpty ? .succeeded : .failed
    }
}

extension PendingCallback {
    var info: Temporal.CallbackInfo {
        .init(
            callback: callback,
            trigger: .init(
                variant: updateID.isEmpty
                    ? .workflowClosed(.init()) : .updateWorkflowExecutionCompleted(.init(updateID: updateID))),
            registrationTime: .init(milliseconds: registeredMilliseconds), state: state, attempt: attempts.endedCount,
            lastAttemptCompleteTime: attempts.endTime, lastAttemptFailure: attempts.lastFailure,
            nextAttemptScheduleTime: attempts.nextTime, requestID: requestID)
    }
}

extension NexusAttempts {
    fileprivate var endTime: Temporal.Timestamp? { endedCount == 0 ? nil : .init(milliseconds: endedMilliseconds) }
    fileprivate var nextTime: Temporal.Timestamp? { isBackingOff ? .init(milliseconds: dueMilliseconds) : nil }
}
