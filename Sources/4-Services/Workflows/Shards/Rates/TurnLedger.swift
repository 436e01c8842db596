import RaftoralBase
import RaftoralMessages

/// The home's leader hands out the time of each rate of its spread namespaces, in the order of the wishes. Nothing is stored, so the
/// first turns of a new leader may overlap the last ones of the former.
struct TurnLedger {
    private var ends: [UInt64: (time: Nanoseconds, interval: Nanoseconds)] = [:]
    private var pruneAt: Nanoseconds = 0

    /// Returns the delay, or nil if too many rates have turns.
    mutating func reserve(_ wish: TurnWish, now: Nanoseconds) -> Nanoseconds? {
        if now >= pruneAt { (ends, pruneAt) = (ends.filter { $0.value.time > now }, now + .seconds(5)) }
        guard ends.count < KeyRates.countMax || ends[wish.rate] != nil else { return nil }
        var start = now
        if let end = ends[wish.rate], end.time > now {
            // After a rise of the rate, the turns that are reserved pass faster.
            start += Nanoseconds(
                Double(end.time - now) * min(1, Double(wish.intervalNanoseconds) / Double(max(1, end.interval))))
        }
        let span = Double(start - now) + Double(wish.intervalNanoseconds) * Double(wish.count)
        ends[wish.rate] = (now + Nanoseconds(min(span, 1e18)), wish.intervalNanoseconds)
        return start - now
    }
}
