import RaftoralBase
import RaftoralRaft

/// Slows the election timer of a node without a leader, by withholding ticks from its core. A vote counts only once it is stored, so
/// a round has to outlast the writes of a majority. With healthy disks, the first two rounds keep their usual time.
struct ElectionPace {
    /// What a node knows about the disks that an election needs.
    struct Disks {
        /// This node's last write to its log, or the one in flight if that is longer.
        var ownWrite: Nanoseconds = 0
        var isWriting = false
        var hasSlowPeer = false
    }

    /// A round takes at most this many election timeouts.
    static let stretchMax: UInt64 = 32
    /// The same while no disk is known to be slow.
    private static let healthyStretchMax: UInt64 = 2

    private var ledTerm: Term?
    private var withheldCount: UInt64 = 0

    mutating func passesTick(role: Role, hasLeader: Bool, term: Term, _ disks: Disks, timeout: Nanoseconds) -> Bool {
        if hasLeader || ledTerm == nil { ledTerm = term }
        guard !hasLeader else { return true }
        // Terms rise only after a pre-vote, so a partition adds no rounds. A pre-vote itself stores nothing.
        let round = role == .preCandidate ? 0 : term.rawValue - min(term, ledTerm ?? term).rawValue
        var stretch: UInt64 = round > 2 ? Self.healthyStretchMax : 1
        if disks.hasSlowPeer, round > 1 { stretch = 1 << min(2 * (round - 1), 5) }
        if round > 0 || disks.isWriting { stretch = max(stretch, 3 * disks.ownWrite / max(1, timeout)) }
        // The vote may be in the first slow write, whose length is not known yet.
        if round > 0, disks.isWriting, disks.ownWrite > timeout / 2 { stretch = max(stretch, Self.stretchMax / 2) }
        withheldCount += 1
        guard withheldCount >= min(stretch, Self.stretchMax) else { return false }
        withheldCount = 0
        return true
    }
}
