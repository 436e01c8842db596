import RaftoralBase

/// The runs that have messages for one shard, in the order of their turns.
struct SenderQueue {
    /// Runs with messages for one other group that the leader keeps in memory. As many may wait for a receiver that is not ready.
    /// It finds further ones in the state store.
    static let queuedSenderCountMax = 4_000
    private static let firstPause = Nanoseconds.milliseconds(20)
    private static let lastPause = Nanoseconds.seconds(10)

    /// A run has found no room, so the store has to be read again.
    var hasOverflowed = false
    private var ready: Deque<LogIndex> = []
    private var members: Set<LogIndex> = []
    private var pauses: [LogIndex: (end: Nanoseconds, length: Nanoseconds)] = [:]
    private var firstEnd = Nanoseconds.max

    var readyCount: Int { ready.count }
    var count: Int { ready.count + pauses.count { $0.value.end < .max && !members.contains($0.key) } }

    func isPaused(_ run: LogIndex) -> Bool { pauses[run] != nil }

    /// - Parameter isExempt: from the limit, because the caller bounds such runs.
    mutating func add(_ run: LogIndex, isExempt: Bool = false) {
        guard !members.contains(run) else { return }
        guard isExempt || ready.count < Self.queuedSenderCountMax else {
            hasOverflowed = true
            return
        }
        members.insert(run)
        ready.append(run)
    }

    mutating func endPauses(at now: Nanoseconds) {
        guard now >= firstEnd else { return }
        for run in pauses.filter({ $0.value.end <= now }).keys.ordered() {
            pauses[run]?.end = .max
            add(run, isExempt: true)
        }
        firstEnd = pauses.values.map(\.end).min() ?? .max
    }

    func first(_ count: Int) -> [LogIndex] { Array(ready.prefix(count)) }

    /// The caller then adds the run again, pauses it, or says that it has succeeded.
    mutating func removeFirst() { members.remove(ready.removeFirst()) }

    mutating func didSucceed(_ run: LogIndex) { pauses[run] = nil }

    /// Each pause is twice as long as the one before, because each attempt costs the receiver a log entry.
    mutating func pause(_ run: LogIndex, at now: Nanoseconds) {
        guard isPaused(run) || pauses.count < Self.queuedSenderCountMax else {
            hasOverflowed = true
            return
        }
        // An attempt that a change of the run has caused does not make the pause longer.
        if let pause = pauses[run], pause.end < .max { return }
        let length = pauses[run].map { min(2 * $0.length, Self.lastPause) } ?? Self.firstPause
        pauses[run] = (now + length, length)
        firstEnd = min(firstEnd, now + length)
    }
}
