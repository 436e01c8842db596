import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// What an operator can see and change of an open activity, with or without a workflow.
package struct ActivityModel: Equatable {
    package struct Options: Equatable {
        package var queue: String
        package var timeoutSeconds: Int64
        package var attemptCountMax: Int32

        package init(_ queue: String?, _ timeout: Temporal.Duration?, _ policy: Temporal.RetryPolicy?) {
            self.queue = queue ?? ""
            timeoutSeconds = timeout?.seconds ?? 0
            attemptCountMax = policy?.maximumAttempts ?? 0
        }
    }

    package var options: Options
    package private(set) var isPaused: Bool
    package private(set) var attempt: Int32
    package private(set) var details: String

    package init(_ info: Temporal.ActivityExecutionInfo) {
        options = Options(info.taskQueue, info.startToCloseTimeout, info.retryPolicy)
        isPaused = info.runState == .paused
        attempt = info.attempt
        details = Temporal.text(of: info.heartbeatDetails)
    }

    package init(_ info: Temporal.PendingActivityInfo) {
        let shown = info.activityOptions
        options = Options(shown?.taskQueue?.name, shown?.startToCloseTimeout, shown?.retryPolicy)
        isPaused = info.state == .paused
        attempt = info.attempt
        details = Temporal.text(of: info.heartbeatDetails)
    }

    package mutating func apply(_ reset: Temporal.ResetActivityExecutionRequest, original: Options) {
        attempt = 1
        if !reset.keepPaused { isPaused = false }
        if reset.resetHeartbeat { details = "" }
        if reset.restoreOriginalOptions { options = original }
    }

    package mutating func apply(_ update: Temporal.UpdateActivityExecutionOptionsRequest, original: Options) {
        let asked = update.activityOptions
        let new = Options(asked?.taskQueue?.name, asked?.startToCloseTimeout, asked?.retryPolicy)
        let paths = update.updateMask?.paths ?? []
        if update.restoreOriginal { options = original }
        if paths.contains("task_queue.name") { options.queue = new.queue }
        if paths.contains("start_to_close_timeout") { options.timeoutSeconds = new.timeoutSeconds }
        if paths.contains("retry_policy.maximum_attempts") { options.attemptCountMax = new.attemptCountMax }
    }

    /// Whether a standalone activity may take the id of one that has ended.
    package static func allows(_ policy: Temporal.ActivityIdReusePolicy, after status: Temporal.ActivityExecutionStatus)
        -> Bool
    {
        policy != .rejectDuplicate && (policy != .allowDuplicateFailedOnly || status != .completed)
    }
}
