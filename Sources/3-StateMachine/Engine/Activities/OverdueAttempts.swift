import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A compensation must not overtake its step. So a step can ask that its timeout ends no attempt: the worker aborts the body, and the
// attempt ends with that worker's report or with its lease. An attempt that continues is overdue, and its run counts as stuck.
//
// A reset schedules the activity anew, and a split keeps the attempt. An imported attempt ends with its lease.

extension Temporal.RetryPolicy {
    /// A step asks by this entry among its non-retryable error types.
    static let waitsOnTimeoutEntry = SDKName.ownTimeoutEntry

    var waitsOnTimeout: Bool { nonRetryableErrorTypes.contains(Self.waitsOnTimeoutEntry) }
}

extension PendingActivity {
    /// How long a worker has after the timeout to abort the body and to report, before the attempt counts as overdue.
    private static let abortMilliseconds: Int64 = 2_000

    /// Without a lease, only the timeout can end the attempt of a lost worker.
    var outlastsTimeout: Bool { waitsOnTimeout && attributes.heartbeatTimeout.milliseconds > 0 }
    var isOverdue: Bool { isStarted && overdueIndex == startedIndex.rawValue }

    /// From its start until the attempt times out or becomes overdue. 0: never.
    var attemptMillisecondsMax: Int64 {
        let timeout = attributes.startToCloseTimeout.milliseconds
        guard outlastsTimeout, timeout > 0 else { return timeout }
        return isOverdue ? 0 : timeout + Self.abortMilliseconds
    }
}

extension ActivityPart {
    func waitsOnTimeout(_ activity: Temporal.ScheduleActivityTaskCommandAttributes, _ rules: Rules) -> Bool {
        rules.waitsForOverdueAttempts && run.kind == .workflow && activity.retryPolicy?.waitsOnTimeout == true
    }
}
