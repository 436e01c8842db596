import RaftoralTemporalMessages

// What options mean, and their defaults. The engine has its own code for all this, which the auditor must not share.

extension Temporal.Duration {
    static func of(_ milliseconds: Int64) -> Self {
        .init(seconds: milliseconds / 1_000, nanos: Int32(milliseconds % 1_000) * 1_000_000)
    }

    /// The shortest of the timeouts that are set, or 0.
    static func shortest(_ timeouts: Self?...) -> Self {
        of(timeouts.map(\.inMilliseconds).filter { $0 > 0 }.min() ?? 0)
    }

    static func taskTimeout(_ asked: Self?, within runTimeout: Self?) -> Self {
        shortest(asked.or(of(10_000)), of(120_000), runTimeout)
    }
}

extension Temporal.Duration? {
    func or(_ other: Self) -> Self { inMilliseconds > 0 ? self : other }
    /// `Int64.max` if the timeout is not set.
    func deadline(from time: Int64) -> Int64 { inMilliseconds > 0 ? time + inMilliseconds : .max }
}

extension Temporal.TaskQueue? {
    func or(_ other: Self) -> Temporal.TaskQueue {
        .init(name: (self?.name.isEmpty == false ? self : other)?.name ?? "", kind: .normal)
    }
}

extension Temporal.RetryPolicy {
    var withDefaults: Self {
        let first = initialInterval.or(.of(1_000))
        return .init(
            initialInterval: first, backoffCoefficient: backoffCoefficient == 0 ? 2 : backoffCoefficient,
            maximumInterval: maximumInterval.or(.of(100 * first.inMilliseconds)), maximumAttempts: maximumAttempts,
            nonRetryableErrorTypes: nonRetryableErrorTypes)
    }

    /// In milliseconds. Precondition: the policy has its defaults.
    func backoff(after attempt: Int32, _ failure: [UInt8]) -> Int64 {
        if case .applicationFailureInfo(let info)? = (try? Temporal.Failure(decoding: failure))?.failureInfo,
            info.nextRetryDelay.inMilliseconds > 0
        {
            return info.nextRetryDelay.inMilliseconds
        }
        let grown = (1..<max(1, attempt)).reduce(Double(initialInterval.inMilliseconds)) { time, _ in
            time * backoffCoefficient
        }
        return Int64(min(grown, Double(maximumInterval.inMilliseconds)))
    }

    /// Returns `inProgress` if another attempt must follow.
    func state(after attempt: Int32, _ failure: [UInt8], at time: Int64, deadline: Int64) -> Temporal.RetryState {
        let isFinal =
            switch (try? Temporal.Failure(decoding: failure))?.failureInfo {
            case .applicationFailureInfo(let info): info.nonRetryable || nonRetryableErrorTypes.contains(info.type)
            case .serverFailureInfo(let info): info.nonRetryable
            case .canceledFailureInfo, .terminatedFailureInfo: true
            case .timeoutFailureInfo(let info):
                nonRetryableErrorTypes.contains(
                    "TemporalTimeout:" + (info.timeoutType == .heartbeat ? "Heartbeat" : "StartToClose"))
            default: false
            }
        if isFinal { return .nonRetryableFailure }
        if maximumAttempts > 0, attempt >= maximumAttempts { return .maximumAttemptsReached }
        return time + backoff(after: attempt, failure) < deadline ? .inProgress : .timeout
    }
}

extension Temporal.Priority {
    /// An activity or a child inherits each field that it leaves open.
    static func inheriting(_ own: [UInt8], from parent: [UInt8]) -> [UInt8] {
        (try? Self(decoding: parent + own))?.encoded() ?? []
    }
}

extension Temporal.WorkflowIdReusePolicy {
    package func allowsStart(after status: Temporal.WorkflowExecutionStatus) -> Bool {
        self != .rejectDuplicate && (self != .allowDuplicateFailedOnly || status != .completed)
    }
}

enum CronTimes {
    /// Knows `@every Ns`, and minutes, hours and weekdays in UTC with lists, ranges and steps.
    /// - Parameter origin: the time from which intervals count.
    static func next(_ schedule: String, after time: Int64, from origin: Int64) -> Int64 {
        let names = ["@hourly": "0 * * * *", "@daily": "0 0 * * *", "@weekly": "0 0 * * 0"]
        let fields = (names[schedule] ?? schedule).split(separator: " ")
        if fields.count == 2, let seconds = Int64(fields[1].dropLast()) {
            return time < origin ? origin : time + 1_000 * seconds - (time - origin) % (1_000 * seconds)
        }
        let sets = fields.map { Set($0.split(separator: ",").flatMap(values)) }
        let minute = (time / 60_000 + 1...time / 60_000 + 7 * 1_440).first { (minute: Int64) in
            // 1 January 1970 was a Thursday.
            let weekday = (minute / 1_440 + 4) % 7
            return sets[0].contains(minute % 60) && sets[1].contains(minute / 60 % 24) && sets[4].contains(weekday)
        }
        return (minute ?? 0) * 60_000
    }

    private static func values(_ term: Substring) -> [Int64] {
        let parts = term.split(separator: "/")
        let ends = parts[0].split(separator: "-").compactMap { Int64($0) }
        return Array(
            stride(from: ends.first ?? 0, through: ends.last ?? 59, by: parts.count > 1 ? Int(parts[1]) ?? 1 : 1))
    }
}
