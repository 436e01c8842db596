import RaftoralEngineMessages
import RaftoralTemporalMessages

/// Checks that each event fits those before it. Ended runs pass it, too, because a reset replays their events in `apply`.
struct HistoryCheck {
    /// What an event has begun and no later one has ended.
    enum Work: String {
        case activity, timer, child, message, update
        case attempt = "attempt of an activity"
        case operation = "Nexus operation"

        fileprivate var limit: Int {
            switch self {
            case .activity, .attempt, .operation, .update: ActivityPart.openActivityCountMax
            case .timer: TimerPart.openTimerCountMax
            case .child: ChildPart.openChildCountMax
            // Temporal's server counts starts, signals and cancel requests separately.
            case .message: 3 * OutboxPart.outgoingCountMax
            }
        }
    }

    /// Events of an imported run that admit or accept an update, or that attach a request id.
    private static let requestEventCountMax = 12_000

    /// The ids of the events that have asked for the work.
    private(set) var open: [Work: Set<Int64>] = [:]
    /// The events of the pending workflow task.
    private(set) var scheduledID: Int64?
    private(set) var startedID: Int64?
    private(set) var hasHadTask = false
    /// An event since the last completed task needs a worker.
    private(set) var hasNews = false
    private var requestEventCount = 0
    private var hasEnded = false
    private var id: Int64 = 0

    /// Checks the event's place and its values, which have the same rules in the histories of workers and of Swift workflows.
    mutating func take(_ event: EventAttributes, id: Int64) throws(ImportRefusal) {
        self.id = id
        let type = event.eventType
        if hasEnded { throw .damage("the event follows the end of the run", at: id) }
        if id > 1, type == .workflowExecutionStarted { throw .damage("the run starts a second time", at: id) }
        hasEnded = type.closingStatus != nil
        switch event {
        case .activityTaskScheduledEventAttributes(let activity):
            // Zero times infinity is no number.
            if let policy = activity.retryPolicy, policy.initialInterval.milliseconds == 0,
                !policy.backoffCoefficient.isFinite
            {
                throw .damage("the activity's retry policy is invalid", at: id)
            }
        case .childWorkflowExecutionStartedEventAttributes(let start):
            guard let child = start.workflowExecution, child.isValid else {
                throw .damage("the child has no valid workflow id or run id", at: id)
            }
        default: return
        }
    }

    /// Checks that the event that was taken last refers only to open work.
    mutating func link(_ event: EventAttributes) throws(ImportRefusal) {
        let type = event.eventType
        hasNews = type != .workflowTaskCompleted && (hasNews || type.needsWorker)
        if type.isOfWorkflowTask { return try takeTask(event) }
        try takeBeginning(event)
        try takeEnd(event)
        guard requestEventCount <= Self.requestEventCountMax else {
            throw .obstacle("the run has more than \(Self.requestEventCountMax) updates and attached starts", at: id)
        }
    }

    private mutating func takeTask(_ event: EventAttributes) throws(ImportRefusal) {
        switch event {
        case .workflowTaskScheduledEventAttributes: (scheduledID, startedID, hasHadTask) = (id, nil, true)
        case .workflowTaskStartedEventAttributes(let start):
            guard start.scheduledEventID == scheduledID else { throw missing("workflow task", start.scheduledEventID) }
            startedID = id
        case .workflowTaskCompletedEventAttributes(let end) where end.startedEventID != startedID:
            throw missing("workflow task", end.startedEventID)
        default: (scheduledID, startedID) = (nil, nil)
        }
    }

    private mutating func takeBeginning(_ event: EventAttributes) throws(ImportRefusal) {
        switch event {
        case .activityTaskScheduledEventAttributes: try begin(.activity)
        case .activityTaskStartedEventAttributes(let start):
            guard open[.activity]?.contains(start.scheduledEventID) == true else {
                throw missing("activity", start.scheduledEventID)
            }
            open[.attempt, default: []].insert(start.scheduledEventID)
        case .timerStartedEventAttributes: try begin(.timer)
        case .startChildWorkflowExecutionInitiatedEventAttributes:
            try begin(.child)
            try begin(.message)
        case .signalExternalWorkflowExecutionInitiatedEventAttributes,
            .requestCancelExternalWorkflowExecutionInitiatedEventAttributes:
            try begin(.message)
        case .nexusOperationScheduledEventAttributes: try begin(.operation)
        case .workflowExecutionUpdateAcceptedEventAttributes:
            requestEventCount += 1
            try begin(.update)
        case .workflowExecutionUpdateAdmittedEventAttributes: requestEventCount += 1
        case .workflowExecutionOptionsUpdatedEventAttributes(let options) where !options.attachedRequestID.isEmpty:
            requestEventCount += 1
        default: return
        }
    }

    private mutating func takeEnd(_ event: EventAttributes) throws(ImportRefusal) {
        if let activity = event.endedActivity {
            try end(.activity, activity)
            open[.attempt]?.remove(activity)
        }
        if let message = event.answeredMessage { try end(.message, message) }
        if let child = event.endedChild { try end(.child, child) }
        switch event {
        case .timerFiredEventAttributes(let timer): try end(.timer, timer.startedEventID)
        case .timerCanceledEventAttributes(let timer): try end(.timer, timer.startedEventID)
        case .workflowExecutionUpdateCompletedEventAttributes(let update): try end(.update, update.acceptedEventID)
        case .nexusOperationCompletedEventAttributes, .nexusOperationFailedEventAttributes,
            .nexusOperationCanceledEventAttributes, .nexusOperationTimedOutEventAttributes:
            try end(.operation, event.answeredOperation ?? 0)
        default: return
        }
    }

    private mutating func begin(_ work: Work) throws(ImportRefusal) {
        guard open[work, default: []].count < work.limit else {
            throw .obstacle("this \(work.rawValue) exceeds the limit of \(work.limit) open ones", at: id)
        }
        open[work, default: []].insert(id)
    }

    private mutating func end(_ work: Work, _ eventID: Int64) throws(ImportRefusal) {
        if open[work]?.remove(eventID) == nil { throw missing(work.rawValue, eventID) }
    }

    private func missing(_ work: String, _ eventID: Int64) -> ImportRefusal {
        .damage("the event refers to event \(eventID), which is no open \(work)", at: id)
    }
}

extension Temporal.WorkflowExecution {
    var isValid: Bool { workflowID.isValidName && runID.isValidName }
}

extension String {
    var isValidName: Bool { !isEmpty && utf8.count <= Validation.nameByteCountMax }
}

extension Temporal.EventType {
    /// Nil unless such an event ends its run.
    var closingStatus: Temporal.WorkflowExecutionStatus? {
        switch self {
        case .workflowExecutionCompleted: .completed
        case .workflowExecutionFailed: .failed
        case .workflowExecutionCanceled: .canceled
        case .workflowExecutionTerminated: .terminated
        case .workflowExecutionTimedOut: .timedOut
        case .workflowExecutionContinuedAsNew: .continuedAsNew
        default: nil
        }
    }

    var isOfWorkflowTask: Bool {
        switch self {
        case .workflowTaskScheduled, .workflowTaskStarted, .workflowTaskCompleted, .workflowTaskFailed,
            .workflowTaskTimedOut:
            true
        default: false
        }
    }

    /// False for what a worker has asked for, and for what no workflow code sees.
    fileprivate var needsWorker: Bool {
        switch self {
        case .activityTaskScheduled, .activityTaskCancelRequested, .timerStarted, .timerCanceled, .markerRecorded,
            .startChildWorkflowExecutionInitiated, .signalExternalWorkflowExecutionInitiated,
            .requestCancelExternalWorkflowExecutionInitiated, .upsertWorkflowSearchAttributes,
            .workflowPropertiesModified, .nexusOperationScheduled, .nexusOperationCancelRequested,
            .workflowExecutionUpdateAccepted, .workflowExecutionUpdateCompleted, .workflowExecutionOptionsUpdated,
            .workflowExecutionPaused:
            false
        default: true
        }
    }
}
