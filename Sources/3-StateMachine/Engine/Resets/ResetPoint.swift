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

    func replay(_ past: PastEvent) {
        guard past.isImport, case .workflowTaskCompletedEventAttributes(let end) = past.attributes else { return }
        addPoint(.init(binaryChecksum: end.binaryChecksum, workerVersionStamp: end.workerVersion), past.id, past.change)
    }

    func pass(toReset next: ResetRun, _ change: borrowing Change) {
        next.state.resetPoints = points.filter {
            $0.runID != run.state.runID || $0.firstWorkflowTaskCompletedID < next.pointID
        }
        guard let repair = next.resumed else { return }
        next.state.origins = run.state.origins.continued(by: run.state.runID, upTo: next.pointID)
        if repair.precedesParent {
            next.state.awaitsFamilyMilliseconds = change.now.saturatingSum(Self.awaitedFamilyMilliseconds)
        }
    }

    func pass(toSuccessor next: Successor, _: borrowing Change) { next.state.resetPoints = points }

    func obstacle(to _: Move) -> Move.Obstacle? { nil }
}
