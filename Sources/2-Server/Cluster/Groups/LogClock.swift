import RaftoralBase

/// The times of a log entry, in Unix milliseconds. They are equal unless the clock of another group is ahead.
package struct EntryTime: Equatable {
    /// Of timers and timestamps: the group's `ClusterClock`.
    package var workflows: Int64
    /// Of cuts and watermarks: no entry is earlier than an entry of another group that it depends on.
    package var log: Int64

    mutating func raise(to other: EntryTime) {
        (workflows, log) = (max(workflows, other.workflows), max(log, other.log))
    }
}

/// A hybrid logical clock for `EntryTime.log` (Tests/Models/log_clock.pml). It jumps to any later time, and then passes a little
/// slower than the group's clock, until that has caught up. It must keep passing, or an archive would have no times to restore to.
struct LogClock {
    /// Slower than a `ClusterClock` that falls back to the time of day.
    private static let speedPercent: Int64 = 98

    private var jump: (milliseconds: Int64, at: Nanoseconds)?

    func milliseconds(at now: Nanoseconds, workflows: Int64) -> Int64 {
        guard let jump else { return workflows }
        return max(
            workflows, jump.milliseconds + Int64((now - min(now, jump.at)) / 1_000_000) * Self.speedPercent / 100)
    }

    mutating func raise(to time: Int64, at now: Nanoseconds) {
        let time = min(time, ClusterClock.millisecondsMax)
        if time > milliseconds(at: now, workflows: 0) { jump = (time, now) }
    }
}
