import RaftoralBase

/// How many activities a queue may hand out each second, as an operator has set it, or else as its workers ask for it.
struct RateLimit {
    var configured: Double?
    /// The part of the rate that this shard may use. It is below 1 while the home gives no turns.
    var fraction: Double = 1
    private var asked: Double?
    private var askedAt: Nanoseconds = 0
    private var lastTaskAt: Nanoseconds?
    /// The time that a test has skipped since the last task.
    private var leaps: Nanoseconds = 0

    /// What Go's and Java's SDKs send for no limit.
    static let unlimited: Double = 100_000
    /// A worker that asks for no limit does not lift that of another one, which may be busy and not poll for so long.
    private static let keptNanoseconds = Nanoseconds.seconds(70)

    /// Nil: no limit. 0 stops the queue.
    var perSecond: Double? { configured ?? asked }

    mutating func set(_ rate: Double?, now: Nanoseconds) {
        if let rate, rate >= 0, rate < Self.unlimited {
            (asked, askedAt) = (rate, now)
        } else if now > askedAt + Self.keptNanoseconds {
            asked = nil
        }
    }

    private var interval: Nanoseconds? { perSecond.map { Nanoseconds(min(1e9 / abs($0 * fraction), 1e18)) } }

    /// When the next task may leave.
    var nextTaskAt: Nanoseconds {
        guard let interval else { return 0 }
        return perSecond == 0 ? .max : lastTaskAt.map { $0 + interval - min($0 + interval, leaps) } ?? 0
    }

    /// A timer that is a little late does not lower the rate.
    mutating func spend(now: Nanoseconds) {
        guard perSecond != nil else { return }
        lastTaskAt = max(nextTaskAt, now - min(now, .milliseconds(10)))
        leaps = 0
    }

    mutating func leap(_ duration: Nanoseconds) { leaps += min(duration, .max - leaps) }
}

/// When each fairness key of a queue with a rate for its keys may hand out its next task.
struct KeyRates {
    /// Fairness keys of one task queue that wait for their rate. Further ones wait until one of them does so no more.
    static let countMax = 100_000

    private var times: [UTF8Key: Nanoseconds] = [:]
    private var pruneCount = 64

    func nextTaskAt(of key: UTF8Key, now: Nanoseconds) -> Nanoseconds {
        times[key] ?? (times.count < Self.countMax ? 0 : now + .seconds(1))
    }

    /// A timer that is a little late does not lower the rate.
    mutating func spend(_ key: UTF8Key, perSecond: Double, now: Nanoseconds) {
        times[key] = max(times[key] ?? now, now - min(now, .milliseconds(10))) + Nanoseconds(min(1e9 / perSecond, 1e18))
        if times.count >= pruneCount { prune(now: now) }
    }

    var isEmpty: Bool { times.isEmpty }

    mutating func leap(_ duration: Nanoseconds) { times = times.mapValues { $0 - min($0, duration) } }

    mutating func prune(now: Nanoseconds) {
        times = times.filter { $0.value > now }
        pruneCount = 2 * times.count + 64
    }
}

/// The rates of one task queue.
final class QueueRates {
    var whole = RateLimit()
    var ofKeys = KeyRates()
    /// Only in a spread namespace.
    var turns: RateTurns?

    /// New rates would hold no task back for longer.
    func areIdle(now: Nanoseconds) -> Bool { ofKeys.isEmpty && (whole.nextTaskAt <= now || whole.perSecond == 0) }
}

/// Events each second, over the last 15 to 30 s.
package struct RecentRate {
    private var counts = (earlier: 0, current: 0)
    private var period: UInt64 = 0

    /// The rates of a task queue cover one to two of these periods.
    private static let periodNanoseconds = Nanoseconds.seconds(15)

    package mutating func count(now: Nanoseconds) {
        advance(to: now)
        counts.current += 1
    }

    mutating func perSecond(now: Nanoseconds) -> Float {
        advance(to: now)
        return Float(counts.earlier + counts.current) * 1e9
            / Float(Self.periodNanoseconds + now % Self.periodNanoseconds)
    }

    private mutating func advance(to now: Nanoseconds) {
        let present = now / Self.periodNanoseconds
        guard present != period else { return }
        counts = (present == period + 1 ? counts.current : 0, 0)
        period = present
    }
}
