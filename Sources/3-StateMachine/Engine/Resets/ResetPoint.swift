import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The workflow task from which a reset continues. It fails in the new run.
struct ResetPoint {
    let scheduledEventID: Int64
    /// Nil: no worker had the task yet.
    let startedEventID: Int64?
    /// The event that has scheduled the task, if the history does not have it.
    private(set) var unstoredEvent: EventAttributes?

    /// Nil: no task was pending just before this event.
    init?(before eventID: Int64, of run: Execution, allowsPending: Bool) {
        let history = run.history
        // Readers see the events of the pending task before they are stored.
        if allowsPending, let task = run.workflowTask.pending,
            eventID > max(history.count, task.scheduledEventID), eventID <= run.visibleEventCount + 1
        {
            (scheduledEventID, startedEventID) = (task.scheduledEventID, nil)
            unstoredEvent = task.isTransient ? run.workflowTask.scheduled(task) : nil
            return
        }
        guard eventID > 1, eventID <= history.count else { return nil }
        var started: Int64?
        for id in (1..<eventID).reversed() {
            switch history.event(id)?.eventType {
            case .workflowTaskStarted: started = id
            case .workflowTaskScheduled:
                (scheduledEventID, startedEventID) = (id, started)
                return
            case .workflowTaskCompleted, .workflowTaskFailed, .workflowTaskTimedOut: return nil
            default: continue
            }
        }
        return nil
    }

    /// A task that a repair adds where none was pending.
    init?(insertedAt eventID: Int64, of run: Execution) {
        guard eventID > 1, eventID <= run.history.count else { return nil }
        (scheduledEventID, startedEventID) = (eventID, nil)
        unstoredEvent = .workflowTaskScheduled(
            taskQueue: .normal(run.request.taskQueue.name),
            startToCloseTimeout: .init(milliseconds: run.workflowTask.timeout), attempt: 1)
    }
}

extension ResetPart {
    /// Whether an ordinary reset to this event is possible at the current protocol level.
    package func hasPoint(before eventID: Int64) -> Bool {
        ResetPoint(before: eventID, of: run, allowsPending: true) != nil || run.swift.hasResetPoint(before: eventID)
    }
}

extension ExecutionState {
    /// Rebuilds the state of a reset from an event before its point.
    mutating func replay(_ event: Temporal.HistoryEvent, now: Int64) {
        let id = event.eventID
        guard let attributes = event.attributes else { return }
        replayVersioning(attributes)
        replayActivities(attributes, id: id, now: now)
        replayTimers(attributes, id: id, at: event.eventTime?.milliseconds ?? now)
        replayMessages(event, attributes)
        replayUpdates(attributes, id: id)
        replayOperations(attributes, id: id, now: now)
        switch attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            request.memo = try? Temporal.Memo(decoding: start.memo)
            request.searchAttributes = try? Temporal.SearchAttributes(decoding: start.searchAttributes)
        case .workflowTaskCompletedEventAttributes(let end): replayWorkflowTask(end)
        case .workflowExecutionOptionsUpdatedEventAttributes(let options):
            didAttach(options.attachedRequestID, eventID: id)
        case .workflowExecutionCancelRequestedEventAttributes: isCancelRequested = true
        case .upsertWorkflowSearchAttributesEventAttributes(let upsert):
            request.merge(upsert.searchAttributes?.indexedFields ?? [:])
        case .workflowPropertiesModifiedEventAttributes(let modified):
            request.merge(memo: modified.upsertedMemo?.fields ?? [:])
        default: return
        }
    }
}
