import RaftoralArguments
import RaftoralTemporalMessages

/// The retry policy of a workflow or an activity.
struct RetryOptions: ArgumentGroup {
    @Option(help: "The maximum number of attempts; 0 for no limit.") var attempts: Int32?
    @Option(help: .duration("The wait before the second attempt."), transform: TimeSpan.precise)
    var retryInterval: TimeSpan?
    @Option(help: .duration("The longest wait between attempts."), transform: TimeSpan.precise)
    var retryMaxInterval: TimeSpan?
    @Option(help: "The factor by which the wait grows after each attempt.") var retryBackoff: Double?

    func validate() throws {
        if let retryBackoff, !retryBackoff.isFinite || retryBackoff < 1 {
            throw UsageError("--retry-backoff must be at least 1.")
        }
    }

    /// The given fields, as an update mask names them.
    var paths: [String] {
        let fields: [(name: String, isGiven: Bool)] = [
            ("maximum_attempts", attempts != nil), ("initial_interval", retryInterval != nil),
            ("maximum_interval", retryMaxInterval != nil), ("backoff_coefficient", retryBackoff != nil),
        ]
        return fields.filter(\.isGiven).map { "retry_policy.\($0.name)" }
    }

    func applied(to old: Temporal.RetryPolicy?) -> Temporal.RetryPolicy? {
        guard !paths.isEmpty else { return old }
        var policy = old ?? Temporal.RetryPolicy()
        if let attempts { policy.maximumAttempts = attempts }
        if let retryInterval { policy.initialInterval = retryInterval.duration }
        if let retryMaxInterval { policy.maximumInterval = retryMaxInterval.duration }
        if let retryBackoff { policy.backoffCoefficient = retryBackoff }
        return policy
    }
}

/// The order of tasks in their queue.
struct PriorityOptions: ArgumentGroup {
    @Option(help: "From 1 (first) to 5 (last). Tasks without a priority have 3.") var priority: Int32?
    @Option(help: "The tenant or group that gets a fair share of the task queue.") var fairnessKey: String?
    @Option(help: "The relative size of that share.") var fairnessWeight: Float?

    var isGiven: Bool { !paths.isEmpty }

    /// The given fields, as an update mask names them.
    var paths: [String] {
        let fields: [(name: String, isGiven: Bool)] = [
            ("priority_key", priority != nil), ("fairness_key", fairnessKey != nil),
            ("fairness_weight", fairnessWeight != nil),
        ]
        return fields.filter(\.isGiven).map { "priority.\($0.name)" }
    }

    /// Takes and returns an encoded `Priority`.
    func applied(to old: [UInt8]) -> [UInt8] {
        guard isGiven else { return old }
        var result = (try? Temporal.Priority(decoding: old)) ?? Temporal.Priority()
        if let priority { result.priorityKey = priority }
        if let fairnessKey { result.fairnessKey = fairnessKey }
        if let fairnessWeight { result.fairnessWeight = fairnessWeight }
        return result.encoded()
    }
}
