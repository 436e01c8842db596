import RaftoralBase

/// How much an entry may read of other runs than its own. It follows from the replicated state alone, so all replicas stop at the
/// same run. Further entries do the rest.
///
/// While needs are collected, a run that is not in memory costs nothing. A fetch has its own bound, and the needs are collected
/// again after it.
struct EntryBudget {
    /// The other runs that one log entry reads, with their histories. The run that exceeds this is the last one.
    static let byteCountMax = 8 << 20

    private var counted: Set<LogIndex>
    private var byteCount = 0

    init(beside own: Execution) { counted = [own.id.index] }

    var isSpent: Bool { byteCount > Self.byteCountMax }

    mutating func count(_ run: Execution?) {
        guard let run, counted.insert(run.id.index).inserted else { return }
        byteCount += run.fetchedByteCount
    }
}

extension Execution {
    /// What a replica may have to read from its store for this run.
    package var fetchedByteCount: Int {
        var count = history.byteCount + openByteCount + signals.idByteCount + updates.waitingByteCount
        for event in state.bufferedEvents { count += event.attributes?.payloadByteCount ?? 0 }
        for activity in activities.abandoned { count += activity.byteCount }
        return count + activities.failedByteCount
    }
}

extension ExecutionMachine {
    /// The first of these receivers, as far as the budget of an entry reaches. Looks each of them up.
    func affordable(_ receivers: [RunName], beside own: Execution, _ lookUp: (RunName) -> Execution?) -> [RunName] {
        guard !receivers.isEmpty else { return receivers }
        var budget = EntryBudget(beside: own)
        for (index, name) in receivers.enumerated() {
            // A message names 2 runs at most, and the first one must be delivered.
            if rules.boundsEntries, budget.isSpent, index >= 2 { return Array(receivers[..<index]) }
            budget.count(lookUp(name))
        }
        return receivers
    }
}
