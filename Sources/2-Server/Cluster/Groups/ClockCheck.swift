import RaftoralBase

/// Compares the time of a group with its voters' times of day, which they send with their answers to heartbeats.
struct ClockCheck {
    /// A larger difference is reported, and a group that is so far behind catches up.
    static let clockDifferenceMillisecondsMax: Int64 = 30_000
    /// For how long a majority has to be ahead, so that a clock which is corrected at once ends no wait.
    static let agreementMilliseconds: UInt64 = 30_000
    /// A single voter has no witness, so it trusts a step of its clock only this soon after a restart.
    static let loneTrustMilliseconds: UInt64 = 600_000
    private static let readingLifeMilliseconds: UInt64 = 5_000

    private var readings = FlatMap<NodeID, (milliseconds: Int64, at: Nanoseconds)>()
    private(set) var behindSince: Nanoseconds?

    mutating func record(_ milliseconds: Int64, of voter: NodeID, at now: Nanoseconds) {
        readings[voter] = (min(milliseconds, ClusterClock.millisecondsMax), now)
    }

    /// The latest time that the clocks of a majority have reached. Nil: too few are known.
    func agreedMilliseconds(of voters: [NodeID], at now: Nanoseconds) -> Int64? {
        let times = voters.compactMap { readings[$0] }.filter {
            now < $0.at + .milliseconds(Self.readingLifeMilliseconds)
        }
        .map { $0.milliseconds + Int64((now - min(now, $0.at)) / 1_000_000) }
        return times.ordered().dropLast(voters.count / 2).last
    }

    /// Returns whether the group is to take the agreed time now.
    mutating func catchesUp(from time: Int64, to agreed: Int64?, at now: Nanoseconds) -> Bool {
        behindSince = agreed ?? time > time + Self.clockDifferenceMillisecondsMax ? behindSince ?? now : nil
        return behindSince.map { now >= $0 + .milliseconds(Self.agreementMilliseconds) } ?? false
    }
}
