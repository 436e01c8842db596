import RaftoralBase
import RaftoralLibC

/// Decides whether the loop stays awake while another thread writes for it, because a wake-up takes as long as a fast disk's
/// `fdatasync`. It never does so for a caller or a peer, and the writing threads never do: Benchmarks/README.md has the gains.
///
/// - The loop stays awake for up to 500 µs, after 8 waits that were about as short. It yields its core between two looks:
///   without that, three nodes on 2 cores wrote at half the rate.
/// - A caller that takes longer than the node gains next to nothing, so a wait for such a caller counts as a long one.
/// - A thread that yields to a busy process waits for its whole time slice. After two such losses, it sleeps at once
///   for 200 ms.
/// - Staying awake only helps a caller that waits for each answer. So it stops for 50 ms after a write of 4 or more
///   entries, and while a worker is behind. Under a CPU quota it is off.
struct BusyWait {
    /// Short waits after which a thread stays awake. The answers to the heartbeats of an idle cluster are fewer.
    static let shortWaitCountMin = 8
    /// A longer wait for a caller or a peer shows that the node is lightly loaded.
    static let callerMicrosecondsMax: UInt64 = 150
    /// A thread that loses its core for longer may have competitors. Asleep, it would have been preferred to them.
    static let yieldMicrosecondsMax: UInt64 = 1_000
    /// Two such losses within so many waits are no accident.
    static let waitCountBetweenLossesMin = 16
    /// For so long a thread that has met competitors sleeps at once.
    static let restMilliseconds: UInt64 = 200
    /// A write of so many log entries shows that callers share the wake-ups, and suspends busy waiting.
    static let batchEntryCountMax = 4
    /// For so long the loop does not busy-wait after a sign that much work is in flight.
    static let suspensionMilliseconds: UInt64 = 50

    private let span: Nanoseconds
    /// Rises with each short wait, and falls by `shortWaitCountMin` with a long one.
    private var shortCount = 0
    /// Of those without sleep, and the start of the last one.
    private var waitCountSinceLoss = Self.waitCountBetweenLossesMin
    private var countedStart: Nanoseconds = 0
    private var restEnd: Nanoseconds = 0

    init(microsecondsMax: UInt64) { span = min(microsecondsMax, 1_000_000) * 1_000 }

    func isAllowed(at now: Nanoseconds) -> Bool { now >= restEnd }

    mutating func suspend(at now: Nanoseconds) {
        restEnd = max(restEnd, now + .milliseconds(Self.suspensionMilliseconds))
    }

    /// Whether the wait that began at `start` continues without sleep.
    func continues(since start: Nanoseconds, now: Nanoseconds) -> Bool {
        shortCount >= Self.shortWaitCountMin && isAllowed(at: now) && now - min(now, start) < span
    }

    /// With or without sleep. The added half is for the wake-ups that staying awake would save.
    mutating func didWait(for duration: Nanoseconds, onOwnWork: Bool = true) {
        let limit = onOwnWork ? span + span / 2 : Self.callerMicrosecondsMax * 1_000
        let change = duration < limit ? 1 : -Self.shortWaitCountMin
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
