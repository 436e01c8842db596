import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A last attempt whose end nobody has seen may still run while its step is paused. Until an operator answers, its worker's report
// or heartbeat ends the pause, and counts as if it had come in time. The attempt has given its slot away, and gets none back.

extension PendingActivity {
    /// The entry that has handed out the attempt which is started, or has lapsed.
    package var attemptIndex: LogIndex { isStarted ? startedIndex : pause?.lapsedIndex ?? 0 }

    mutating func resumeLapsedAttempt() {
        guard !isStarted else { return }
        startedIndex = attemptIndex
        pause = nil
        isQueued = true
        lastFailure = []
    }
}

extension ActivityPart {
    func resumeLapsedAttempt(for end: ExecutionCommand.EndActivity) {
        guard let index = lapsedIndex(end.target) else { return }
        // A body that its worker has aborted leaves the question open.
        let isKnown = end.outcome == .failed && Temporal.Failure(reading: end.content)?.leavesOutcomeUnknown != true
        guard end.outcome == .completed || isKnown else { return }
        reached("a late report answers a pause")
        modify(index) { $0.resumeLapsedAttempt() }
    }

    func resumeLapsedAttempt(for heartbeat: ExecutionCommand.Heartbeat, now: Int64) {
        // A heartbeat may arrive after the report of an abort, and then no further one comes.
        guard let index = lapsedIndex(heartbeat.target), case let activity = self[index],
            case .timeoutFailureInfo? = Temporal.Failure(reading: activity.lastFailure)?.failureInfo,
            activity.outlastsTimeout || now < activity.startedMilliseconds + activity.attemptMillisecondsMax
        else { return }
        modify(index) {
            $0.resumeLapsedAttempt()
            $0.heartbeatMilliseconds = now
        }
    }

    private func lapsedIndex(_ target: ActivityTarget) -> Int? {
        guard let token = target.token, token.startedIndex > 0,
            let index = run.activityMemory.open.index(ofEvent: token.scheduledEventID),
            self[index].pause?.lapsedIndex == token.startedIndex, self[index].tokenCheck == token.check,
            token.workflowHash == run.workflowHash
        else { return nil }
        return index
    }
}
