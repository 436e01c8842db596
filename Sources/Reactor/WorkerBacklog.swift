import RaftoralBase

/// Estimates how far the worker on one connection is behind, and so how long its requests may wait to be read together
/// (docs/internals/decisions/0042-batching.md).
struct WorkerBacklog {
    /// A pause is the time for which the worker holds a task, divided by this. A pause that starves the worker shrinks by itself.
    static let heldTimeDivisor: UInt64 = 16
    /// A worker with fewer tasks in flight is never behind, however slow they are.
    static let taskCountMin: UInt64 = 8
    /// Longer times count as this, so that one slow task has little weight. An estimate also expires after this time.
    static let sampleMillisecondsMax: UInt64 = 250

    /// Moving averages of the times of a task, and of the time between two tasks.
    private var held: Nanoseconds = 0
    private var total: Nanoseconds = 0
    private var interval = Nanoseconds.milliseconds(Self.sampleMillisecondsMax)
    private var recordedAt: Nanoseconds = 0

    /// By Little's law, the number of tasks in flight is their time divided by the interval between them.
    var isBehind: Bool { total > interval * Self.taskCountMin }

    mutating func record(heldMilliseconds: Int64, totalMilliseconds: Int64, now: Nanoseconds) {
        if hasExpired(now) { self = WorkerBacklog() } else { interval = Self.average(interval, now - recordedAt) }
        recordedAt = now
        held = Self.average(held, Self.sample(heldMilliseconds))
        total = Self.average(total, Self.sample(totalMilliseconds))
    }

    /// 0: the next request is read at once.
    func pauseMilliseconds(now: Nanoseconds) -> UInt64 {
        guard held > interval * Self.taskCountMin, !hasExpired(now) else { return 0 }
        return held / Self.heldTimeDivisor / .milliseconds(1)
    }

    private func hasExpired(_ now: Nanoseconds) -> Bool { now - recordedAt > .milliseconds(Self.sampleMillisecondsMax) }

    private static func sample(_ milliseconds: Int64) -> Nanoseconds {
        .milliseconds(min(UInt64(clamping: milliseconds), sampleMillisecondsMax))
    }

    private static func average(_ old: Nanoseconds, _ sample: Nanoseconds) -> Nanoseconds { (7 * old + sample) / 8 }
}
