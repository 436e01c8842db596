import RaftoralBase

/// Turns a node's renewals into its lease. All times are readings of that node's `continuousNow`.
///
/// A renewal that the archive has accepted was proposed before any seal. So a lease that counts from the proposal ends before a
/// standby has waited for the bound.
struct LeaseRenewals {
    /// The time between two renewals of a node. With `--archive-lag-max` it is at most a quarter of the bound.
    static let renewalMillisecondsMax: UInt64 = 10_000
    /// Renewals that wait for the archive. Older ones are forgotten, which can only delay a lease.
    private static let unarchivedRenewalCountMax = 1_024

    let boundMilliseconds: UInt64?
    /// It is 0 before the first lease.
    private(set) var end: Nanoseconds = 0
    private var unarchived: Deque<(index: LogIndex, end: Nanoseconds)> = []

    init(boundMilliseconds: UInt64?) {
        self.boundMilliseconds = boundMilliseconds.map { min(max($0, 1), FenceEntry.leaseMillisecondsMax) }
    }

    var interval: Nanoseconds { .milliseconds(min((boundMilliseconds ?? .max) / 4, Self.renewalMillisecondsMax)) }

    /// - Parameter index: that of the renewal, or a later one.
    mutating func didApply(at index: LogIndex, proposedAt reading: Nanoseconds) {
        guard let boundMilliseconds else { return }
        if unarchived.count == Self.unarchivedRenewalCountMax { unarchived.removeFirst() }
        unarchived.append((index, reading + .milliseconds(boundMilliseconds)))
    }

    mutating func didArchive(through index: LogIndex) {
        while let first = unarchived.first, first.index <= index {
            end = max(end, first.end)
            unarchived.removeFirst()
        }
    }
}
