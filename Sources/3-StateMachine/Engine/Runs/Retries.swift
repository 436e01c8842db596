import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// Whether a failed attempt is followed by another one.
enum RetryDecision: Equatable {
    case after(milliseconds: Int64)
    case never(Temporal.RetryState)

    var retryState: Temporal.RetryState { if case .never(let state) = self { state } else { .inProgress } }
}

extension Temporal.RetryPolicy {
    /// With the server's defaults where nothing is said: from 1 s on, doubled each time up to 100 times the first wait, without end.
    package var filled: Temporal.RetryPolicy {
        var policy = self
        if policy.initialInterval.milliseconds == 0 { policy.initialInterval = .init(milliseconds: 1_000) }
        // Whatever is no number of at least 1 is none.
        if !(policy.backoffCoefficient >= 1) { policy.backoffCoefficient = 2 }
        if policy.maximumInterval.milliseconds == 0 {
            policy.maximumInterval = .init(milliseconds: policy.initialInterval.milliseconds * 100)
        }
        return policy
    }

    /// Of its list of error types, in memory.
    var typeByteCount: Int { nonRetryableErrorTypes.reduce(0) { $0 + 16 + $1.utf8.count } }

    /// After so many attempts the wait between them grows no further. Each takes a multiplication.
    private static let growingAttemptCountMax: Int32 = 10_000

    /// The wait after attempt `attempt` has failed.
    func delay(after attempt: Int32, _ rules: Rules) -> Int64 {
        var delay = Double(initialInterval.milliseconds)
        let longest = Double(maximumInterval.milliseconds)
        // Multiplied one by one: every node gets the same number, whatever its library for powers does.
        var left = min(attempt, rules.boundsBackoffSteps ? Self.growingAttemptCountMax : .max).saturatingSum(-1)
        while left > 0, delay < longest, backoffCoefficient > 1 {
            delay *= backoffCoefficient
            left -= 1
        }
        // Zero times infinity is no number, and gets the longest wait.
        return Int64(saturating: delay < longest ? delay : longest)
    }

    /// - Parameter end: no attempt begins at this time or later; 0: whenever.
    func nextAttempt(after attempt: Int32, _ failure: [UInt8], now: Int64, end: Int64, _ rules: Rules) -> RetryDecision
    {
        var delay = delay(after: attempt, rules)
        let read =
            rules.readsAllFailures ? Temporal.Failure(reading: failure) : try? Temporal.Failure(decoding: failure)
        switch read?.failureInfo {
        case .canceledFailureInfo, .terminatedFailureInfo: return .never(.nonRetryableFailure)
        case .applicationFailureInfo(let application):
            if application.nonRetryable || nonRetryableErrorTypes.contains(application.type) {
                return .never(.nonRetryableFailure)
            }
            if let asked = application.nextRetryDelay, asked.milliseconds > 0 { delay = asked.milliseconds }
        case .serverFailureInfo(let server) where server.nonRetryable: return .never(.nonRetryableFailure)
        case .timeoutFailureInfo(let timeout)
        where nonRetryableErrorTypes.contains("TemporalTimeout:" + timeout.timeoutType.title):
            return .never(.nonRetryableFailure)
        case .timeoutFailureInfo(let timeout) where rules.readsAllFailures:
            if ![.startToClose, .heartbeat].contains(timeout.timeoutType) { return .never(.timeout) }
        default: break
        }
        if maximumAttempts > 0, attempt >= maximumAttempts { return .never(.maximumAttemptsReached) }
        if end > 0, now + delay >= end { return .never(.timeout) }
        return .after(milliseconds: delay)
    }
}

extension PendingActivity {
    func nextAttempt(after failure: [UInt8], now: Int64, _ rules: Rules) -> RetryDecision {
        guard let policy = attributes.retryPolicy else { return .never(.retryPolicyNotSet) }
        return policy.nextAttempt(after: countedAttempt, failure, now: now, end: closeDeadlineMilliseconds, rules)
    }
}
