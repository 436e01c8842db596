import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Predicts the description of an open activity. Its waits are so long that only calls change it.
struct ActivityForecast {
    enum Flag { case keepPaused, restore, heartbeat, attempts, jitter }

    /// The options by their paths in a mask. Each has a number, from which its value follows. 0 means that it is not set.
    struct Options {
        static let paths = [
            "task_queue.name", "schedule_to_close_timeout", "schedule_to_start_timeout", "start_to_close_timeout",
            "heartbeat_timeout",
            "retry_policy.initial_interval", "retry_policy.backoff_coefficient", "retry_policy.maximum_interval",
            "retry_policy.maximum_attempts", "retry_policy.non_retryable_error_types",
            "priority.priority_key", "priority.fairness_key", "priority.fairness_weight",
        ]

        private var numbers: [Int64]

        init(_ number: Int64) { numbers = Self.paths.map { _ in number } }

        mutating func set(_ path: String, to number: Int64) {
            for index in numbers.indices where Self.paths[index].hasPrefix(path) { numbers[index] = number }
        }

        var message: Temporal.ActivityOptions {
            func value(_ index: Int, _ base: Int64) -> Int64 { numbers[index] == 0 ? 0 : base + numbers[index] }
            let policy = Temporal.RetryPolicy(
                initialInterval: .init(seconds: value(5, 100)), backoffCoefficient: Double(value(6, 1)),
                maximumInterval: .init(seconds: value(7, 4_000)), maximumAttempts: Int32(value(8, 50)),
                nonRetryableErrorTypes: numbers[9] == 0 ? [] : ["Final\(numbers[9])"])
            let priority = Temporal.Priority(
                priorityKey: Int32(numbers[10] % 6), fairnessKey: numbers[11] == 0 ? "" : "key-\(numbers[11])",
                fairnessWeight: Float(numbers[12]))
            return .init(
                taskQueue: .init(name: "queue-\(numbers[0])"), scheduleToCloseTimeout: .init(seconds: value(1, 90_000)),
                scheduleToStartTimeout: .init(seconds: value(2, 50_000)),
                startToCloseTimeout: .init(seconds: value(3, 20_000)),
                heartbeatTimeout: .init(seconds: value(4, 7_000)), retryPolicy: policy, priority: priority.encoded())
        }
    }

    let id: String
    let type: String
    let original: Options
    var options: Options
    var attempt: Int32 = 1
    var scheduled: Temporal.Timestamp?
    var ended: Temporal.Timestamp?
    /// Nil once the attempt is in its queue.
    var due: Temporal.Timestamp?
    var task: Exercise.ActivityTask?
    var worker = ""
    var details: [UInt8] = []
    var failure: [UInt8] = []
    var pause: Temporal.PendingActivityInfo.PauseInfo?
    /// The flags of a reset that waits for the end of the attempt.
    var pendingReset: [Flag]?

    init(_ id: String, type: String, number: Int64) {
        self.id = id
        self.type = type
        original = Options(number)
        options = original
    }

    var queue: String { options.message.taskQueue?.name ?? "" }

    var command: Temporal.ScheduleActivityTaskCommandAttributes {
        let asked = original.message
        return .init(
            activityID: id, activityType: .init(name: type), taskQueue: asked.taskQueue,
            input: Temporal.payloads(text: id),
            scheduleToCloseTimeout: asked.scheduleToCloseTimeout, scheduleToStartTimeout: asked.scheduleToStartTimeout,
            startToCloseTimeout: asked.startToCloseTimeout, heartbeatTimeout: asked.heartbeatTimeout,
            retryPolicy: asked.retryPolicy, priority: asked.priority)
    }

    func start(in namespace: String) -> Temporal.StartActivityExecutionRequest {
        let asked = command
        return .init(
            namespace: namespace, requestID: "start-\(id)", activityID: id, activityType: asked.activityType,
            taskQueue: asked.taskQueue,
            scheduleToCloseTimeout: asked.scheduleToCloseTimeout, scheduleToStartTimeout: asked.scheduleToStartTimeout,
            startToCloseTimeout: asked.startToCloseTimeout, heartbeatTimeout: asked.heartbeatTimeout,
            retryPolicy: asked.retryPolicy,
            input: asked.input, priority: asked.priority ?? [])
    }

    /// The wait before the current attempt.
    var backoffSeconds: Int64 {
        let policy = options.message.retryPolicy ?? .init()
        var seconds = policy.initialInterval?.seconds ?? 0
        for _ in 2..<max(2, attempt) {
            seconds = min(seconds * Int64(policy.backoffCoefficient), policy.maximumInterval?.seconds ?? 0)
        }
        return seconds
    }

    var info: Temporal.PendingActivityInfo {
        let options = options.message
        let seconds = options.scheduleToCloseTimeout?.seconds ?? 0
        let expiry = scheduled.map { Temporal.Timestamp(seconds: $0.seconds + seconds, nanos: $0.nanos) }
        var state: Temporal.PendingActivityState = pause == nil ? .scheduled : .paused
        if task != nil { state = pause == nil ? .started : .pauseRequested }
        return .init(
            activityID: id, activityType: .init(name: type), state: state, heartbeatDetails: details,
            lastStartedTime: task?.startedTime,
            attempt: attempt, maximumAttempts: options.retryPolicy?.maximumAttempts ?? 0,
            expirationTime: seconds == 0 ? nil : expiry,
            lastFailure: failure, lastWorkerIdentity: worker, lastAttemptCompleteTime: ended,
            nextAttemptScheduleTime: due,
            paused: pause != nil, priority: options.priority, pauseInfo: pause, activityOptions: options)
    }

    /// The description of a standalone activity, in the form that workflows use.
    static func pending(_ info: Temporal.ActivityExecutionInfo) -> Temporal.PendingActivityInfo {
        let isPaused = info.status == .paused || info.runState == .pauseRequested
        let isStarted = info.runState == .started || info.runState == .pauseRequested
        let options = Temporal.ActivityOptions(
            taskQueue: .init(name: info.taskQueue), scheduleToCloseTimeout: info.scheduleToCloseTimeout,
            scheduleToStartTimeout: info.scheduleToStartTimeout, startToCloseTimeout: info.startToCloseTimeout,
            heartbeatTimeout: info.heartbeatTimeout, retryPolicy: info.retryPolicy, priority: info.priority)
        return .init(
            activityID: info.activityID, activityType: info.activityType, state: info.runState,
            heartbeatDetails: info.heartbeatDetails,
            lastHeartbeatTime: info.lastHeartbeatTime, lastStartedTime: isStarted ? info.lastStartedTime : nil,
            attempt: info.attempt,
            maximumAttempts: info.retryPolicy?.maximumAttempts ?? 0, scheduledTime: info.scheduleTime,
            expirationTime: info.expirationTime,
            lastFailure: info.lastFailure, lastWorkerIdentity: info.lastWorkerIdentity,
            currentRetryInterval: info.currentRetryInterval,
            lastAttemptCompleteTime: info.lastAttemptCompleteTime,
            nextAttemptScheduleTime: info.nextAttemptScheduleTime,
            paused: isPaused, priority: info.priority, pauseInfo: isPaused ? .init() : nil, activityOptions: options)
    }
}
