import RaftoralBase
import RaftoralTemporalMessages

// What a task tells a worker whose number of polls scales by itself. The two times are those of Temporal's server.
extension Poller {
    /// A task that has waited longer for a poll advises its worker to poll more.
    private static let backlogMilliseconds: Int64 = 200
    /// A poll that has waited so long for its task advises its worker to poll less.
    private static let idleMilliseconds: UInt64 = 1_000

    /// Notes how long the task that this poll is to get has waited.
    package func meetTask(ageMilliseconds: Int64, of queue: TaskQueue, hasBacklog: Bool) {
        // If other polls wait too, a rate or a limit holds the tasks back, and more polls would not help.
        isBehind = hasBacklog && ageMilliseconds > Self.backlogMilliseconds && queue.pollers.isEmpty
    }

    package func advice(now: Nanoseconds) -> Temporal.PollerScalingDecision? {
        if let arrival, now >= arrival + .milliseconds(Self.idleMilliseconds) {
            return .init(pollRequestDeltaSuggestion: -1)
        }
        return isBehind ? .init(pollRequestDeltaSuggestion: 1) : nil
    }
}
