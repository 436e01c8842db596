import RaftoralArguments
import RaftoralTemporalMessages

/// The options of an activity, for starting one and for changing one or many.
struct ActivitySettings: ArgumentGroup {
    @Option(help: "The task queue of the activity's workers.") var taskQueue: String?
    @Option(
        "--start-to-close-timeout --attempt-timeout", help: .duration("The time limit for one attempt."),
        transform: TimeSpan.precise)
    var startToCloseTimeout: TimeSpan?
    @Option(help: .duration("The time limit for all attempts together."), transform: TimeSpan.precise)
    var scheduleToCloseTimeout: TimeSpan?
    @Option(help: .duration("The longest wait for a worker."), transform: TimeSpan.precise)
    var scheduleToStartTimeout: TimeSpan?
    @Option(help: .duration("The longest time between heartbeats."), transform: TimeSpan.precise)
    var heartbeatTimeout: TimeSpan?
    @Include var retry: RetryOptions
    @Include var order: PriorityOptions

    /// Names the given fields, and is nil if there are none.
    var mask: Temporal.FieldMask? {
        let fields: [(name: String, isGiven: Bool)] = [
            ("task_queue.name", taskQueue != nil), ("start_to_close_timeout", startToCloseTimeout != nil),
            ("schedule_to_close_timeout", scheduleToCloseTimeout != nil),
            ("schedule_to_start_timeout", scheduleToStartTimeout != nil),
            ("heartbeat_timeout", heartbeatTimeout != nil), ("priority", order.isGiven),
        ]
        let paths = fields.filter(\.isGiven).map(\.name) + retry.paths
        return paths.isEmpty ? nil : Temporal.FieldMask(paths: paths)
    }

    /// A job cannot read the priority of each activity first, so it names only the parts that change.
    var batchMask: Temporal.FieldMask? {
        mask.map { Temporal.FieldMask(paths: $0.paths.filter { $0 != "priority" } + order.paths) }
    }

    /// - Parameter priority: the current one, because `mask` replaces priority and fairness together.
    func values(keeping priority: [UInt8] = []) -> Temporal.ActivityOptions {
        .init(
            taskQueue: taskQueue.map { Temporal.TaskQueue(name: $0, kind: .normal) },
            scheduleToCloseTimeout: scheduleToCloseTimeout?.duration,
            scheduleToStartTimeout: scheduleToStartTimeout?.duration,
            startToCloseTimeout: startToCloseTimeout?.duration, heartbeatTimeout: heartbeatTimeout?.duration,
            retryPolicy: retry.applied(to: nil), priority: order.isGiven ? order.applied(to: priority) : nil)
    }

    func validateChange(restores: Bool) throws {
        guard restores == (mask == nil) else {
            throw UsageError("Give either the options to change, such as --attempts 5, or --restore-options.")
        }
    }
}
