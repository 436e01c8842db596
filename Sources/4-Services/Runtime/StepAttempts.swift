import RaftoralBase
import RaftoralModel

/// How often and at what pace a step is tried. The waits between attempts are not durable: a new owner begins with the first attempt.
public struct RetryPolicy: Equatable, Sendable {
    public var attemptCountMax: UInt32
    /// Before the second attempt.
    public var initialBackoff: Duration
    /// By which each pause is longer than the one before.
    public var backoffFactor: Double
    public var backoffMax: Duration
    /// No attempt begins later than this after the first one. Nil: only their number counts.
    public var durationMax: Duration?
    /// Nil: the workflow or the namespace chooses.
    private(set) var choice: OnMaxAttempts?

    public init(
        attemptCountMax: UInt32 = 3, initialBackoff: Duration = .milliseconds(100), backoffFactor: Double = 2,
        backoffMax: Duration = .seconds(10), durationMax: Duration? = nil
    ) {
        self.durationMax = durationMax
        self.attemptCountMax = attemptCountMax
        self.initialBackoff = initialBackoff
        self.backoffFactor = backoffFactor
        self.backoffMax = backoffMax
    }

    /// Three attempts, 100 ms and 200 ms apart.
    public static let `default` = RetryPolicy()
    /// One attempt.
    public static let none = RetryPolicy(attemptCountMax: 1)

    /// As many attempts as `duration` allows, 100 ms apart at first and 10 s in the end.
    public static func `for`(_ duration: Duration) -> RetryPolicy {
        RetryPolicy(attemptCountMax: .max, durationMax: duration)
    }

    /// Any number of attempts, 1 s apart at first and 100 s in the end.
    public static let untilItSucceeds = RetryPolicy(
        attemptCountMax: .max, initialBackoff: .seconds(1), backoffMax: .seconds(100))

    /// This policy with the step's own choice, which counts before those of the workflow and the namespace:
    /// `retry: .default.onMaxAttempts(.fail)`. The end of `durationMax` fails a step in any case, also a paused one.
    public func onMaxAttempts(_ choice: OnMaxAttempts) -> RetryPolicy {
        var policy = self
        policy.choice = choice
        return policy
    }

    /// The pause after the given attempt, counted from 1.
    func backoff(after attempt: UInt32) -> Nanoseconds {
        let longest = Double(backoffMax.nanoseconds)
        var pause = Double(initialBackoff.nanoseconds)
        for _ in 1..<max(1, min(attempt, 64)) where pause < longest { pause *= max(1, backoffFactor) }
        return Nanoseconds(exactly: min(pause, longest).rounded()) ?? backoffMax.nanoseconds
    }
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

/// Names one attempt of one step, for use as an idempotency key in other systems.
///
/// The description is the same for all attempts of the step by any owner, which is what makes a charge or a booking
/// happen once; `attemptDescription` differs between attempts. The description has at most 36 characters, and no other
/// step has it, in any cluster. A repair keeps it.
public struct StepToken: Hashable, Sendable, CustomStringConvertible {
    var keys: StepKeys
    /// 0 in a run whose keys follow positions.
    var keyNumber: UInt64 = 0
    public var run: RunID {
        get { keys.run }
        set { keys.run = newValue }
    }
    public var position: UInt32 {
        didSet { if keyNumber != 0 { keyNumber = keyNumber &+ UInt64(position) &- UInt64(oldValue) } }
    }
    public var epoch: Epoch
    /// From 1 in each epoch. After a pause, the numbers continue from the attempts before it.
    public var attempt: UInt32

    public var description: String { keys[position, number: keyNumber] }
    public var attemptDescription: String { "\(description)-\(epoch)-\(attempt)" }
}
