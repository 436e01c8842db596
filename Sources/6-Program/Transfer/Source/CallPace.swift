import RaftoralBase

/// Spaces calls evenly. The rate halves when the server throttles, and then recovers by 5 % a second.
struct CallPace {
    private let limit: Double
    /// In calls a second.
    private(set) var rate: Double
    private var next: Nanoseconds = 0
    private var halvedAt: Nanoseconds?

    init(callsPerSecond: Int) {
        limit = Double(max(1, callsPerSecond))
        rate = limit
    }

    /// Takes the next free slot, and returns how long the call must wait for it.
    mutating func reserve(at now: Nanoseconds) -> Nanoseconds {
        // Timers are coarse, so a slot that has just passed is still given out.
        let slot = max(next, now - min(now, .milliseconds(20)))
        next = slot + Nanoseconds(1e9 / rate)
        return slot - min(slot, now)
    }

    mutating func succeeded() { rate = min(limit, rate + 0.05) }

    mutating func throttled(at now: Nanoseconds) {
        // The calls that were under way together fail together, and count once.
        if let halvedAt, now < halvedAt + .seconds(1) { return }
        halvedAt = now
        rate = max(1, rate / 2)
    }
}
