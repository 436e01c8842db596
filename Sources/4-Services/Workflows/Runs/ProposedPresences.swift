import RaftoralEngineMessages

/// The presences in those of a leader's entries that may still be applied.
struct ProposedPresences {
    /// While proposals keep failing, the oldest elements are merged into one that excuses no more than any of them.
    static let countMax = 64

    private(set) var all: [Presence] = []

    mutating func add(_ presence: Presence) {
        guard presence.untilMilliseconds != all.last?.untilMilliseconds else { return }
        all.append(presence)
        guard all.count > Self.countMax else { return }
        let oldest = all.removeFirst()
        all[0] = Presence(
            sinceMilliseconds: min(oldest.sinceMilliseconds, all[0].sinceMilliseconds),
            untilMilliseconds: max(oldest.untilMilliseconds, all[0].untilMilliseconds),
            slackMilliseconds: min(oldest.slackMilliseconds, all[0].slackMilliseconds))
    }

    mutating func removeAll() {
        if !all.isEmpty { all.removeAll(keepingCapacity: true) }
    }
}
