import RaftoralEngineMessages
import RaftoralTemporalMessages

// A repair gives an activity what its next attempt would have got. The history has neither heartbeat details nor the options that
// an operator has changed, so the run keeps those of its failed activities.
extension ActivityPart {
    /// What a run knows of the heartbeat details of an activity that has not completed.
    package enum Progress {
        case nothing, kept, lost
        /// The activity ended below protocol level 9, on the source of an import that does not say so, or before a reset.
        case unknown
    }

    /// Failed activities whose heartbeat details a run keeps for a repair.
    static let failedActivityCountMax = 2_000
    /// Heartbeat details that a run keeps for a repair, besides those of its last failed activity. The oldest are dropped first.
    static let failedDetailsByteCountMax = 1 << 20

    var failedByteCount: Int {
        run.state.failedActivities.reduce(0) {
            $0 + 32 + $1.heartbeatDetails.count + ($1.changedAttributes.map { 200 + $0.optionByteCount } ?? 0)
        }
    }

    func rememberFailure(of activity: PendingActivity, _ change: borrowing Change) {
        guard change.rules.resumesSteps else { return }
        if run.state.failedActivitiesEventID == 0 { run.state.failedActivitiesEventID = run.history.nextEventID }
        guard !activity.heartbeatDetails.isEmpty || activity.hasChangedOptions else { return }
        if run.state.failedActivities.count >= Self.failedActivityCountMax {
            run.state.failedActivities.removeFirst()
            run.state.failedActivitiesEventID = run.history.nextEventID
        }
        var byteCount = 0
        for index in run.state.failedActivities.indices.reversed() {
            byteCount += run.state.failedActivities[index].heartbeatDetails.count
            if byteCount > Self.failedDetailsByteCountMax { run.state.failedActivities[index].heartbeatDetails = [] }
        }
        run.state.failedActivities.append(FailedActivity(activity))
    }

    /// No repair follows such an end.
    func forgetFailuresOfFinishedRun() {
        guard [.completed, .continuedAsNew, .canceled].contains(run.state.status) else { return }
        run.state.failedActivities = []
        run.state.failedActivitiesEventID = 0
    }

    /// The activities that are open, or were when the run ended.
    package var unfinished: [PendingActivity] { Array(open) + abandoned }

    /// - Parameter endID: the event that has ended the activity.
    package func progress(ofFailed scheduledID: Int64, endID: Int64) -> Progress {
        if let failed = run.state.failedActivities.last(where: { $0.scheduledEventID == scheduledID }) {
            return failed.hadNoDetails ? .nothing : failed.heartbeatDetails.isEmpty ? .lost : .kept
        }
        let firstID = run.state.failedActivitiesEventID
        return firstID > 0 && endID >= firstID ? .nothing : .unknown
    }

    /// - Parameter pointID: the new run has the events before this one.
    func pass(toRepair next: inout ExecutionState, _ repair: Repair, before pointID: Int64) {
        var kept: [Int64: FailedActivity] = [:]
        for failed in run.state.failedActivities + unfinished.map(FailedActivity.init) {
            kept[failed.scheduledEventID] = failed
        }
        for index in next.activities.indices {
            let old = kept[next.activities[index].scheduledEventID]
            next.activities[index].heartbeatDetails = old?.heartbeatDetails ?? []
            if let attributes = old?.changedAttributes {
                next.activities[index].attributes = attributes
                next.activities[index].optionByteCount = Int64(attributes.optionByteCount)
                next.activities[index].hasChangedOptions = true
            }
            next.activities[index].isHeld = repair.holdsActivities
        }
        next.holdsRepairedActivities = repair.holdsActivities
        let retried = Set(repair.retriedEventIDs)
        next.failedActivities = run.state.failedActivities.filter {
            $0.scheduledEventID < pointID && !retried.contains($0.scheduledEventID)
        }
        next.failedActivitiesEventID = min(run.state.failedActivitiesEventID, pointID)
    }

    /// The code has replayed the history of a repair, and has neither ended nor cancelled the activities that are still open.
    func didCompleteTask(_ change: borrowing Change) {
        guard run.state.holdsRepairedActivities else { return }
        run.state.holdsRepairedActivities = false
        for activity in Array(open) where activity.isHeld && !activity.isStarted {
            guard let index = open.index(ofEvent: activity.scheduledEventID) else { continue }
            modify(index) { [now = change.now, isPaused = run.isPaused] in
                $0.scheduledMilliseconds = now
                $0.attemptMilliseconds = now
                $0.isQueued = false
                $0.isHeld = isPaused
            }
        }
    }

    /// Repeats the start or the end of an activity that was open at the point of a repair, so that it does not run again.
    func reapply(outcome event: Temporal.HistoryEvent, _ startedIDs: inout StartedEventIDs, _ change: borrowing Change)
    {
        guard let attributes = event.attributes, let index = attributes.reportedStep.flatMap(open.index(ofEvent:))
        else { return }
        if attributes.endedActivity != nil { _ = run.activityMemory.open.remove(at: index) }
        run.appendLinked(attributes, &startedIDs, change, time: event.eventTime)
    }

    /// Ends the activities that the workflow had cancelled before the point of its repair. Their attempts belong to the old run.
    func endCancelled(_ change: borrowing Change) {
        for activity in Array(open) where activity.cancelRequestedEventID > 0 {
            guard let index = open.index(ofEvent: activity.scheduledEventID) else { continue }
            _ = run.activityMemory.open.remove(at: index)
            run.append(
                .activityTaskCanceled(
                    latestCancelRequestedEventID: activity.cancelRequestedEventID,
                    scheduledEventID: activity.scheduledEventID, identity: ExecutionMachine.identity), change)
        }
    }
}

extension FailedActivity {
    fileprivate init(_ activity: PendingActivity) {
        self.init(
            scheduledEventID: activity.scheduledEventID, heartbeatDetails: activity.heartbeatDetails,
            hadNoDetails: activity.heartbeatDetails.isEmpty,
            changedAttributes: activity.hasChangedOptions ? activity.attributes : nil)
    }
}
