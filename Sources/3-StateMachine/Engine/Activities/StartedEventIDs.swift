/// The ids of the start events that an entry has added, by the ids of the events that scheduled their activities.
struct StartedEventIDs {
    /// Most entries add one at most, and then need no table.
    private var newest: (scheduled: Int64, started: Int64)?
    private var older: [Int64: Int64] = [:]

    subscript(scheduled: Int64) -> Int64? { newest?.scheduled == scheduled ? newest?.started : older[scheduled] }

    mutating func insert(_ started: Int64, for scheduled: Int64) {
        if let newest { older[newest.scheduled] = newest.started }
        newest = (scheduled, started)
    }
}
