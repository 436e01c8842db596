import RaftoralBase
import RaftoralEngine

// During a deployment, workers of two SDKs poll one queue. The engine defers a task that an older worker must not have
// (`SDKPart`). The leader avoids that where it can, because a deferred task loses its place.
extension TaskQueue {
    /// After a worker of a newer SDK has taken a task, the next such task waits this long for its next poll.
    private static let newerWorkerMilliseconds: UInt64 = 500

    /// Puts a poll first that may take the task. Without one, returns the time until which the task waits for it.
    func choosePoller(for task: QueuedTask, of run: Execution, now: Nanoseconds) -> Nanoseconds? {
        guard run.sdk.format > 0, let first = pollers.first else { return nil }
        let activity: Int64? = if case .activity(_, let eventID) = task { eventID } else { nil }
        if !run.sdk.admits(first.sdkFormat, activity: activity) {
            guard let newer = pollers.first(where: { run.sdk.admits($0.sdkFormat) }) else {
                // A lobby sends its next poll only when this one has left.
                return now < newerWorkerExpectedUntil && watches == nil ? newerWorkerExpectedUntil : nil
            }
            remove(newer)
            addFirst(newer)
        }
        newerWorkerExpectedUntil = now + .milliseconds(Self.newerWorkerMilliseconds)
        return nil
    }
}
