import RaftoralBase

/// The time that a cluster goes by, as one node knows it: Unix time that passes like the monotonic clock (the one that goes
/// on while the machine is suspended), never goes back, and approaches the time of day slowly.
///
/// The leader tells its followers the time with its heartbeats, so that whoever leads next continues it. When no node
/// knows it, because all have been down, the time of day says for how long.
///
/// The leader's time of day would not do: setting its clock forward by a day would end every wait of a day.
///
/// - After all nodes were down, no voter knows the time, and only the clocks of the machines say how long that was. The
///   new leader uses the median of the voters' times of day (of an even number, the earlier one of the middle two), but
///   never a time before the newest one in the log. Waits that have expired in the meantime end at once.
/// - One clock among three that is ahead changes nothing. One that is behind may decide, until `ClockCheck` corrects that.
/// - After all nodes were down, wrong clocks on a majority look like a long outage. So does a wrong clock of a cluster
///   of one node. Start nodes only after the clock has been set (`After=time-sync.target`).
/// - If the clock was ahead when the cluster began, timestamps stay ahead for a long time. Durations are right anyway.
/// - A virtual machine does not notice when its host pauses it, because its clocks stop as well. If this happens to all
///   nodes at once, waits end later, by up to the length of the pause. `ClockCheck` corrects a long pause, and the time
///   of day a short one, by 1 % of the elapsed time.
struct ClusterClock {
    /// What is to be added to the monotonic clock, in nanoseconds.
    private var offset: Int64 = 0
    private var adjustedAt: Nanoseconds = 0
    /// Whether this node has led, or heard from one that knows the time, since it was started.
    private(set) var isKnown = false
    /// What is to be added to this node's monotonic clock for the time of day of peers that did not know the time either.
    private var peers = FlatMap<NodeID, Int64>()
    private let slewPartsPerMillion: Int64

    /// Adjustments are at least so far apart, so that they do not round to nothing.
    private static let adjustmentInterval = Nanoseconds.seconds(1)
    /// A follower's clock falls back towards its leader's by at most this share of the time that passes: more than two clocks
    /// ever differ by, and too little for a heartbeat that was held up to matter.
    private static let followedShare: Int64 = 8
    /// The year 2200. Times beyond it count as this: they would overflow in nanoseconds.
    static let millisecondsMax: Int64 = 7_258_118_400_000

    init(slewPartsPerMillionMax: UInt64) { slewPartsPerMillion = Int64(clamping: slewPartsPerMillionMax) }

    private static func offset(of milliseconds: Int64, _ now: Nanoseconds) -> Int64 {
        min(max(0, milliseconds), millisecondsMax) * 1_000_000 - Int64(clamping: now)
    }

    private func milliseconds(_ now: Nanoseconds) -> Int64 { (offset + Int64(clamping: now)) / 1_000_000 }

    // MARK: - Leading

    /// The time for what this node, which leads, takes into the log now.
    /// - Parameters:
    ///   - wall: the node's time of day, in milliseconds.
    ///   - newest: the newest time in the log; 0 when there is none.
    ///   - voters: who may lead, this node included.
    mutating func lead(at now: Nanoseconds, wall: Int64, newest: Int64, voters: [NodeID]) -> Int64 {
        let wallOffset = Self.offset(of: wall, now)
        if !isKnown {
            // A majority has just voted, and each said what time it is. Of an even number the earlier one of the middle:
            // one clock that is ahead must not fire every timer.
            let offsets = ([wallOffset] + voters.compactMap { peers[$0] }).ordered()
            offset = offsets[(offsets.count - 1) / 2]
            (isKnown, adjustedAt) = (true, now)
            peers = FlatMap()
        } else if now >= adjustedAt + Self.adjustmentInterval {
            let most = Int64(clamping: now - adjustedAt) / 1_000_000 * slewPartsPerMillion
            offset += min(max(wallOffset - offset, -most), most)
            adjustedAt = now
        }
        // What is in the log already is not known to be older than this node's clock says.
        offset = max(offset, Self.offset(of: newest, now))
        return milliseconds(now)
    }

    // MARK: - With the others

    /// What to tell a peer: the time or, when it is not known, the time of day below 0.
    func told(at now: Nanoseconds, wall: Int64) -> Int64 { isKnown ? milliseconds(now) : -max(1, wall) }

    /// What a peer has told.
    mutating func heard(_ told: Int64, from peer: NodeID, at now: Nanoseconds) {
        if told < 0 {
            if !isKnown { peers[peer] = Self.offset(of: 0 &- told, now) }
            return
        }
        let theirs = Self.offset(of: told, now)
        let elapsed = Int64(clamping: now - min(now, adjustedAt))
        offset = isKnown ? max(theirs, offset - elapsed / Self.followedShare) : theirs
        (isKnown, adjustedAt) = (true, now)
        peers = FlatMap()
    }
}
