import Glibc
import RaftoralBase

/// Decides whether a thread looks for what it expects instead of sleeping, because a wake-up takes as long as a fast disk's
/// `fdatasync`. It does so only while waits are short, and while no other thread needs the core for long.
///
/// - On a virtual machine, the wake-ups of one write take longer than its `fdatasync`. A thread stays awake for up to
///   500 µs, after 8 waits that were about as short. It yields its core between two looks: without that, three nodes on
///   2 cores wrote at half the rate.
/// - A thread that yields to a busy process waits for its whole time slice. After two such losses, it sleeps at once
///   for 200 ms.
/// - Staying awake only helps a caller that waits for each answer. So it stops for 50 ms after a write of 4 or more
///   entries, and while a worker is behind. Under a CPU quota it is off.
struct BusyWait {
    /// Short waits after which a thread stays awake. The answers to the heartbeats of an idle cluster are fewer.
    static let shortWaitCountMin = 8
    /// A thread that loses its core for longer may have competitors. Asleep, it would have been preferred to them.
    static let yieldMicrosecondsMax: UInt64 = 1_000
    /// Two such losses within so many waits are no accident.
    static let waitCountBetweenLossesMin = 16
    /// For so long a thread that has met competitors sleeps at once.
    static let restMilliseconds: UInt64 = 200
    /// A write of so many log entries shows that callers share the wake-ups, and suspends busy waiting.
    static let batchEntryCountMax = 4
    /// For so long no thread busy-waits after a sign that much work is in flight.
    static let suspensionMilliseconds: UInt64 = 50

    private let span: Nanoseconds
    /// Rises with each short wait, and falls by `shortWaitCountMin` with a long one.
    private var shortCount = 0
    /// Of those without sleep, and the start of the last one.
    private var waitCountSinceLoss = Self.waitCountBetweenLossesMin
    private var countedStart: Nanoseconds = 0
    private var restEnd: Nanoseconds = 0

    init(microsecondsMax: UInt64) { span = min(microsecondsMax, 1_000_000) * 1_000 }

    /// Whether the wait that began at `start` continues without sleep.
    func continues(since start: Nanoseconds, now: Nanoseconds) -> Bool {
        shortCount >= Self.shortWaitCountMin && now >= restEnd && now - min(now, start) < span
    }

    /// With or without sleep. The added half is for the wake-ups that staying awake would save.
    mutating func didWait(for duration: Nanoseconds) {
        let change = duration < span + span / 2 ? 1 : -Self.shortWaitCountMin
        shortCount = min(max(0, shortCount + change), 2 * Self.shortWaitCountMin)
    }

    /// Lets other threads have the core, if the wait continues. False: the thread has to sleep.
    mutating func yield(since start: Nanoseconds, clock: () -> Nanoseconds) -> Bool {
        let now = clock()
        guard continues(since: start, now: now) else { return false }
        sched_yield()
        if start != countedStart { (countedStart, waitCountSinceLoss) = (start, waitCountSinceLoss + 1) }
        let end = clock()
        if end - now > Self.yieldMicrosecondsMax * 1_000 {
            if waitCountSinceLoss < Self.waitCountBetweenLossesMin {
                restEnd = end + .milliseconds(Self.restMilliseconds)
            }
            waitCountSinceLoss = 0
        }
        return true
    }
}
