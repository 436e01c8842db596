import RaftoralTemporalMessages

extension Temporal.HistoryEvent.Attributes {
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

    /// Of the event that ends a run: the run that follows it.
    var nextRunID: String? {
        let id =
            switch self {
            case .workflowExecutionCompletedEventAttributes(let end): end.newExecutionRunID
            case .workflowExecutionFailedEventAttributes(let end): end.newExecutionRunID
            case .workflowExecutionTimedOutEventAttributes(let end): end.newExecutionRunID
            case .workflowExecutionContinuedAsNewEventAttributes(let end): end.newExecutionRunID
            default: ""
            }
        return id.isEmpty ? nil : id
    }

    /// A signal or an update, for which a function may wait.
    var isMessage: Bool {
        switch self {
        case .workflowExecutionSignaledEventAttributes, .workflowExecutionUpdateAcceptedEventAttributes: true
        default: false
        }
    }

    var isEnd: Bool { endedActivity != nil || endedChild != nil }

    mutating func setStartedEventID(_ id: Int64) {
        switch self {
        case .activityTaskCompletedEventAttributes(var end):
            end.startedEventID = id
            self = .activityTaskCompletedEventAttributes(end)
        case .activityTaskFailedEventAttributes(var end):
            end.startedEventID = id
            self = .activityTaskFailedEventAttributes(end)
        case .activityTaskTimedOutEventAttributes(var end):
            end.startedEventID = id
            self = .activityTaskTimedOutEventAttributes(end)
        case .activityTaskCanceledEventAttributes(var end):
            end.startedEventID = id
            self = .activityTaskCanceledEventAttributes(end)
        case .childWorkflowExecutionCompletedEventAttributes(var end):
            end.startedEventID = id
            self = .childWorkflowExecutionCompletedEventAttributes(end)
        case .childWorkflowExecutionFailedEventAttributes(var end):
            end.startedEventID = id
            self = .childWorkflowExecutionFailedEventAttributes(end)
        case .childWorkflowExecutionTimedOutEventAttributes(var end):
            end.startedEventID = id
            self = .childWorkflowExecutionTimedOutEventAttributes(end)
        case .childWorkflowExecutionCanceledEventAttributes(var end):
            end.startedEventID = id
            self = .childWorkflowExecutionCanceledEventAttributes(end)
        case .childWorkflowExecutionTerminatedEventAttributes(var end):
            end.startedEventID = id
            self = .childWorkflowExecutionTerminatedEventAttributes(end)
        default: break
        }
    }

    /// An event about another workflow gets the id of the namespace, which is always that of its own run.
    func naming(_ namespace: @autoclosure () -> String) -> Self {
        switch self {
        case .startChildWorkflowExecutionInitiatedEventAttributes(var event):
            event.namespaceID = namespace()
            return .startChildWorkflowExecutionInitiatedEventAttributes(event)
        case .startChildWorkflowExecutionFailedEventAttributes(var event):
            event.namespaceID = namespace()
            return .startChildWorkflowExecutionFailedEventAttributes(event)
        case .childWorkflowExecutionStartedEventAttributes(var event):
            event.namespaceID = namespace()
            return .childWorkflowExecutionStartedEventAttributes(event)
        case .childWorkflowExecutionCompletedEventAttributes(var event):
            event.namespaceID = namespace()
            return .childWorkflowExecutionCompletedEventAttributes(event)
        case .childWorkflowExecutionFailedEventAttributes(var event):
            event.namespaceID = namespace()
            return .childWorkflowExecutionFailedEventAttributes(event)
        case .childWorkflowExecutionCanceledEventAttributes(var event):
            event.namespaceID = namespace()
            return .childWorkflowExecutionCanceledEventAttributes(event)
        case .childWorkflowExecutionTimedOutEventAttributes(var event):
            event.namespaceID = namespace()
            return .childWorkflowExecutionTimedOutEventAttributes(event)
        case .childWorkflowExecutionTerminatedEventAttributes(var event):
            event.namespaceID = namespace()
            return .childWorkflowExecutionTerminatedEventAttributes(event)
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(var event):
            event.namespaceID = namespace()
            return .signalExternalWorkflowExecutionInitiatedEventAttributes(event)
        case .signalExternalWorkflowExecutionFailedEventAttributes(var event):
            event.namespaceID = namespace()
            return .signalExternalWorkflowExecutionFailedEventAttributes(event)
        case .externalWorkflowExecutionSignaledEventAttributes(var event):
            event.namespaceID = namespace()
            return .externalWorkflowExecutionSignaledEventAttributes(event)
        case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(var event):
            event.namespaceID = namespace()
            return .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(event)
        case .requestCancelExternalWorkflowExecutionFailedEventAttributes(var event):
            event.namespaceID = namespace()
            return .requestCancelExternalWorkflowExecutionFailedEventAttributes(event)
        case .externalWorkflowExecutionCancelRequestedEventAttributes(var event):
            event.namespaceID = namespace()
            return .externalWorkflowExecutionCancelRequestedEventAttributes(event)
        default: return self
        }
    }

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
