import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// A schedule that starts nothing, although no operator has paused it.
struct ScheduleTrouble: Equatable, Sendable {
    enum Cause: String, CaseIterable, Sendable {
        /// It has paused itself, because a run has failed or timed out.
        case runFailed = "run_failed"
        /// It has paused itself, because its workflow cannot start.
        case cannotStart = "cannot_start"
        /// `restore --pause-schedules` has paused it.
        case restored
        /// A lost cluster may have acted on its next times.
        case awaitsRelease = "awaits_release"
        /// Its times are skipped or wait, behind a run that does not end.
        case blocked
    }

    // The notes of a pause tell its cause. So an operator who pauses the schedule with a reason has acknowledged the trouble.
    static let failureNotes = "paused due to workflow "
    static let refusalNotes = "paused because workflow "
    static let restoreNotes = "paused by the restore of a backup"

    let namespace: Namespace.Number
    let scheduleID: String
    let cause: Cause
    let sinceMilliseconds: Int64
    /// For people: "paused due to workflow failure: nightly-2026-12-27T03:00:00Z".
    let detail: String
    /// Of the run that blocks it; otherwise empty.
    let workflowID: String
}

extension Schedules {
    /// The schedules that start nothing, the oldest trouble first. It reads no healthy schedule.
    /// - Parameter now: in milliseconds.
    func troubles(at now: Int64) -> [ScheduleTrouble] {
        suspects.compactMap { self[$0]?.trouble(at: now) }.ordered {
            ($0.sinceMilliseconds, $0.namespace, $0.scheduleID) < ($1.sinceMilliseconds, $1.namespace, $1.scheduleID)
        }
    }
}

extension Schedule {
    /// A blocked schedule becomes a trouble only with time.
    var suspectedCause: ScheduleTrouble.Cause? {
        if progress.awaitsRelease, progress.dueMilliseconds > 0 { return .awaitsRelease }
        guard progress.state.paused else { return progress.blockedCount > 1 ? .blocked : nil }
        let notes = progress.state.notes
        if notes.hasPrefix(ScheduleTrouble.failureNotes) { return .runFailed }
        if notes.hasPrefix(ScheduleTrouble.refusalNotes) { return .cannotStart }
        return notes.hasPrefix(ScheduleTrouble.restoreNotes) ? .restored : nil
    }

    func trouble(at now: Int64) -> ScheduleTrouble? {
        guard let cause = suspectedCause else { return nil }
        if cause == .awaitsRelease {
            let time = CivilDate.text(seconds: progress.restoredMilliseconds / 1_000)
            return ScheduleTrouble(
                namespace: namespace, scheduleID: id, cause: cause, sinceMilliseconds: progress.restoredMilliseconds,
                detail: "its times since \(time) wait for the release, because the lost cluster may have acted on some",
                workflowID: "")
        }
        guard cause == .blocked else {
            // A pause from below protocol level 8 has no time.
            let lastStart = progress.lastStartMilliseconds
            return ScheduleTrouble(
                namespace: namespace, scheduleID: id, cause: cause,
                sinceMilliseconds: progress.pausedMilliseconds > 0 ? progress.pausedMilliseconds : lastStart,
                detail: progress.state.notes, workflowID: "")
        }
        // Overlap policies exist for runs that outlast a few times. So it takes 10 times and a minute, or 2 times and an hour.
        guard now - progress.blockedMilliseconds >= (progress.blockedCount >= 10 ? 60_000 : 3_600_000) else {
            return nil
        }
        let obstacle = progress.operation == nil ? "its workflow id is taken" : "a quota or a limit refuses new runs"
        let silence = progress.order.map { "the group of workflow \($0.content.workflowID) has not answered" }
        let reason = progress.running.map { "workflow \($0.workflowID) has not ended" } ?? silence ?? obstacle
        return ScheduleTrouble(
            namespace: namespace, scheduleID: id, cause: cause, sinceMilliseconds: progress.blockedMilliseconds,
            detail: "its last \(progress.blockedCount) times have started nothing, because \(reason)",
            workflowID: progress.running?.workflowID ?? "")
    }
}
