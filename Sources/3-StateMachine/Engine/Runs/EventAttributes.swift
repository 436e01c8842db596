import RaftoralTemporalMessages

package typealias EventAttributes = Temporal.HistoryEvent.Attributes

extension EventAttributes {
    /// Of the event that ends an activity: the id of the event that scheduled it.
    var endedActivity: Int64? {
        switch self {
        case .activityTaskCompletedEventAttributes(let end): end.scheduledEventID
        case .activityTaskFailedEventAttributes(let end): end.scheduledEventID
        case .activityTaskTimedOutEventAttributes(let end): end.scheduledEventID
        case .activityTaskCanceledEventAttributes(let end): end.scheduledEventID
        default: nil
        }
    }

    /// Of the event that ends a child, or says that it could not begin: the id of the event that asked for it.
    var endedChild: Int64? {
        switch self {
        case .childWorkflowExecutionCompletedEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionFailedEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionTimedOutEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionCanceledEventAttributes(let end): end.initiatedEventID
        case .childWorkflowExecutionTerminatedEventAttributes(let end): end.initiatedEventID
        case .startChildWorkflowExecutionFailedEventAttributes(let end): end.initiatedEventID
        default: nil
        }
    }

    /// Of the event that says what became of a message to another run: the id of the event that sent it.
    var answeredMessage: Int64? {
        switch self {
        case .childWorkflowExecutionStartedEventAttributes(let answer): answer.initiatedEventID
        case .startChildWorkflowExecutionFailedEventAttributes(let answer): answer.initiatedEventID
        case .externalWorkflowExecutionSignaledEventAttributes(let answer): answer.initiatedEventID
        case .signalExternalWorkflowExecutionFailedEventAttributes(let answer): answer.initiatedEventID
        case .externalWorkflowExecutionCancelRequestedEventAttributes(let answer): answer.initiatedEventID
        case .requestCancelExternalWorkflowExecutionFailedEventAttributes(let answer): answer.initiatedEventID
        default: nil
        }
    }

    /// A signal or an update, for which a function may wait.
    var isMessage: Bool { eventType == .workflowExecutionSignaled || eventType == .workflowExecutionUpdateAccepted }

    /// The events before this one are copies from the run that was reset or repaired.
    var marksReset: Bool {
        if case .workflowTaskFailedEventAttributes(let end) = self { end.cause == .resetWorkflow } else { false }
    }

    var isEnd: Bool { endedActivity != nil || endedChild != nil }

    /// Of an event that may be buffered.
    var payloadByteCount: Int {
        switch self {
        case .activityTaskStartedEventAttributes(let event): event.lastFailure.count
        case .activityTaskCompletedEventAttributes(let event): event.result.count
        case .activityTaskFailedEventAttributes(let event): event.failure.count
        case .activityTaskTimedOutEventAttributes(let event): event.failure.count
        case .activityTaskCanceledEventAttributes(let event): event.details.count
        case .childWorkflowExecutionStartedEventAttributes(let event): event.header.count
        case .childWorkflowExecutionCompletedEventAttributes(let event): event.result.count
        case .childWorkflowExecutionFailedEventAttributes(let event): event.failure.count
        case .childWorkflowExecutionCanceledEventAttributes(let event): event.details.count
        case .nexusOperationCompletedEventAttributes(let event): event.result.count
        case .nexusOperationFailedEventAttributes(let event): event.failure.count
        case .nexusOperationCanceledEventAttributes(let event): event.failure.count
        case .nexusOperationCancelRequestFailedEventAttributes(let event): event.failure.count
        case .workflowExecutionOptionsUpdatedEventAttributes(let event): event.attachedCompletionCallbacks.byteCount
        case .workflowExecutionSignaledEventAttributes(let event): event.input.count + event.header.count
        default: 0
        }
    }
}

extension Temporal.EventType {
    /// SDKs that do not know such an event pass over it.
    @inline(__always)
    var mayBeIgnored: Bool {
        switch self {
        case .nexusOperationCancelRequestCompleted, .nexusOperationCancelRequestFailed: true
        case .workflowExecutionOptionsUpdated, .workflowExecutionPaused, .workflowExecutionUnpaused: true
        default: false
        }
    }
}
