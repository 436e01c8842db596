import RaftoralBase

/// The longest of some delays. It counts for as long as the work that it has held up may be in flight.
struct RecentDelay {
    /// Shorter delays are usual, and fit into every deadline.
    static let usualMillisecondsMax: UInt64 = 500
    /// The most that delays add to a deadline.
    static let slackMillisecondsMax: UInt64 = 30_000
    private static let memoryMilliseconds: UInt64 = 10_000

    private var longest: (slack: Nanoseconds, until: Nanoseconds) = (0, 0)
    /// The longest of the later ones, which takes over when that has expired.
    private var next: (slack: Nanoseconds, until: Nanoseconds) = (0, 0)

    /// A write may wait for the one before it, and then for the disk of a follower that has been called.
    static func slack(for delay: Nanoseconds) -> Nanoseconds {
        delay > .milliseconds(usualMillisecondsMax) ? 3 * min(delay, .milliseconds(slackMillisecondsMax) / 3) : 0
    }

    mutating func record(_ delay: Nanoseconds, now: Nanoseconds) {
        let slack = Self.slack(for: delay)
        guard slack > 0 else { return }
        if now >= longest.until { (longest, next) = (next, (0, 0)) }
        let until = now + slack + .milliseconds(Self.memoryMilliseconds)
        if slack >= longest.slack || now >= longest.until {
            (longest, next) = ((slack, until), (0, 0))
        } else if slack >= next.slack || now >= next.until {
            next = (slack, until)
        }
    }

    func slack(at now: Nanoseconds) -> Nanoseconds {
        now < longest.until ? longest.slack : now < next.until ? next.slack : 0
    }
}

/// How long the entries of a group take until they are committed, and on this node's disk. Deadlines around writes grow by that.
/// It follows one entry at a time, and counts ticks, because a blocked loop says nothing about disks.
struct CommitPace {
    /// A group whose entry has waited this long has stopped, although it has a leader.
    static let stalledCommitMilliseconds: UInt64 = 20_000

    var delays = RecentDelay()
    private var awaited: (index: LogIndex, term: Term)?
    private var waited: Nanoseconds = 0
    private var wasLastSlow = false

    /// - Parameter term: nil while the group has no leader.
    mutating func tick(_ length: Nanoseconds, term: Term?, last: LogIndex, done: LogIndex, now: Nanoseconds) {
        if let awaited, awaited.term == term, awaited.index <= last {
            waited += length
            guard done >= awaited.index else { return }
            // A single hang that has ended says nothing about the next writes.
            if !isStalled || wasLastSlow { delays.record(waited, now: now) }
            wasLastSlow = RecentDelay.slack(for: waited) > 0
        }
        waited = 0
        awaited = last > done ? term.map { (last, $0) } : nil
    }

    /// By the writes that have ended, so that a disk which hangs keeps no caller waiting.
    func slack(at now: Nanoseconds) -> Nanoseconds { delays.slack(at: now) }
    /// Also by the entry that still waits.
    func widestSlack(at now: Nanoseconds) -> Nanoseconds { max(slack(at: now), RecentDelay.slack(for: waited)) }
    var isStalled: Bool { waited >= .milliseconds(Self.stalledCommitMilliseconds) }
}
