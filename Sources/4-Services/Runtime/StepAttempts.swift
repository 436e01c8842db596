import RaftoralBase
import RaftoralModel

/// How often and at what pace a step is tried. Attempts and delays outlast the run's owner, and an attempt that is lost with it counts.
public struct RetryPolicy: Equatable, Sendable {
    public var attemptCountMax: UInt32
    /// Before the second attempt.
    public var initialBackoff: Duration
    /// By which each pause is longer than the one before.
    public var backoffFactor: Double
    public var backoffMax: Duration
    /// No attempt begins later than this after the first one, apart from the time in which the run has no owner. Nil: only their
    /// number counts.
    public var durationMax: Duration?
    /// Nil: the workflow chooses.
    private(set) var choice: OnMaxAttempts?

    public init(
        attemptCountMax: UInt32 = 43, initialBackoff: Duration = .seconds(1), backoffFactor: Double = 2,
        backoffMax: Duration = .seconds(100), durationMax: Duration? = nil
    ) {
        self.durationMax = durationMax
        self.attemptCountMax = attemptCountMax
        self.initialBackoff = initialBackoff
        self.backoffFactor = backoffFactor
        self.backoffMax = backoffMax
    }

    /// 43 attempts within about an hour, 1 s apart at first and 100 s in the end.
    public static let `default` = RetryPolicy()
    /// One attempt.
    public static let none = RetryPolicy(attemptCountMax: 1)

    /// As many attempts as `duration` allows, 100 ms apart at first and 10 s in the end.
    public static func `for`(_ duration: Duration) -> RetryPolicy {
        RetryPolicy(
            attemptCountMax: .max, initialBackoff: .milliseconds(100), backoffMax: .seconds(10), durationMax: duration)
    }

    /// Any number of attempts, 1 s apart at first and 100 s in the end.
    public static let untilItSucceeds = RetryPolicy(attemptCountMax: .max)

    /// This policy with the step's own choice, which counts before that of the workflow:
    /// `retry: .default.onMaxAttempts(.fail)`. The end of `durationMax` fails a step in any case, also a paused one.
    public func onMaxAttempts(_ choice: OnMaxAttempts) -> RetryPolicy {
        var policy = self
        policy.choice = choice
        return policy
    }

    /// As `backoff(after:)`, unless the error of the attempt names its own delay.
    func backoff(after attempt: UInt32, _ error: any Error) -> Nanoseconds {
        guard let later = error as? RetryLater else { return backoff(after: attempt) }
        return min(later.delay.nanoseconds, .seconds(RetryLater.retryDelaySecondsMax))
    }

    /// The pause after the given attempt, counted from 1.
    func backoff(after attempt: UInt32) -> Nanoseconds {
        let longest = Double(backoffMax.nanoseconds)
        var pause = Double(initialBackoff.nanoseconds)
        for _ in 1..<max(1, min(attempt, 64)) where pause < longest { pause *= max(1, backoffFactor) }
        return Nanoseconds(exactly: min(pause, longest).rounded()) ?? backoffMax.nanoseconds
    }
}

/// Fails an attempt of a step, and names the delay before the next one: `throw RetryLater("too many requests", delay: .seconds(30))`.
///
/// The delay replaces the backoff once, and is cut to 24 hours. The attempt counts as any other.
public struct RetryLater: Error, Equatable, Sendable, CustomStringConvertible {
    /// The delay that a Swift step names by `RetryLater`. A longer one is cut.
    static let retryDelaySecondsMax: UInt64 = 86_400

    public var message: String
    public var delay: Duration

    public init(_ message: String = "", delay: Duration) {
        self.message = message
        self.delay = delay
    }

    public var description: String { message.isEmpty ? "asked for a retry in \(delay)" : message }
}

extension Duration {
    /// Rounded up; 0 when negative, the largest number when there is no larger one.
    package var nanoseconds: Nanoseconds { roundedUp(unitsPerSecond: 1_000_000_000) }

    /// Rounded up; 0 when negative.
    package var milliseconds: UInt64 { roundedUp(unitsPerSecond: 1000) }

    @inline(__always)
    private func roundedUp(unitsPerSecond: Int64) -> UInt64 {
        guard self > .zero else { return 0 }
        let (seconds, attoseconds) = components
        let (whole, isOverflow) = UInt64(seconds).multipliedReportingOverflow(by: UInt64(unitsPerSecond))
        let unit = 1_000_000_000_000_000_000 / unitsPerSecond
        let (sum, isLarger) = whole.addingReportingOverflow(UInt64((attoseconds + unit - 1) / unit))
        return isOverflow || isLarger ? .max : sum
    }
}

/// The idempotency key of a step, for other systems.
///
/// It is the same for all attempts of the step by any owner, which makes a charge or a booking happen once. It has at most 36
/// characters, and no other step has it, in any cluster. A repair keeps it.
public typealias StepToken = String

extension String {
    /// In the body of the step that has this key: the number of its attempt. 0 anywhere else.
    ///
    /// The numbers continue after a pause, and with a new owner.
    public var attempt: UInt32 { StepAttempt.current.flatMap { $0.key == self ? $0.attempt : nil } ?? 0 }
}

/// One attempt of one step.
package struct StepAttempt: Sendable {
    package let keys: StepKeys
    /// 0 in a run whose keys follow positions.
    let keyNumber: UInt64
    package let position: UInt32
    package let epoch: Epoch
    /// From 1, and in a run that does not store its attempts from 1 in each epoch. After a pause, the numbers continue from the attempts before it.
    package var attempt: UInt32
    /// Nil for a value that is computed once.
    var stream: StepStream?

    /// Nil outside the body of a step.
    package static var current: StepAttempt? { StepScope.current?.attempt }

    package var run: RunID { keys.run }
    var key: String { keys[position, number: keyNumber] }
}
