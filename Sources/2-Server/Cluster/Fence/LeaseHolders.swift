import RaftoralMessages
import RaftoralBase

/// Which nodes may still have a lease, by the renewals that this node has seen. A planned switch waits for no other one.
struct LeaseHolders {
    private var seen: [(record: FenceState.Record, since: Nanoseconds)] = []

    mutating func follow(_ records: [FenceState.Record], now: Nanoseconds) {
        guard !seen.elementsEqual(records, by: { $0.record == $1 }) else { return }
        seen = records.map { record in seen.first { $0.record == record } ?? (record, now) }
    }

    /// A node has proposed its renewal before this one saw it, so its lease ends within the bound. A tenth allows for drift.
    func mayHaveLease(by record: FenceState.Record, now: Nanoseconds) -> Bool {
        guard let bound = record.boundMilliseconds else { return false }
        return seen.first { $0.record == record }.map { now < $0.since + .milliseconds(bound) / 10 * 11 } ?? true
    }
}

extension [StopClusterResponse] {
    /// After a split, both groups remember the leases of all its nodes. A node answers only in its present group.
    package var unconfirmedNodeIDs: [NodeID] {
        Set(flatMap(\.unconfirmedNodeIDs)).subtracting(flatMap(\.confirmedNodeIDs)).ordered()
    }
}
