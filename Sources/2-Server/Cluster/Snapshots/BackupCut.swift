import RaftoralBase
import RaftoralTransport

/// Stops one replica before its first entry that is later than a time, until a backup has pinned that state. Confined to the loop.
///
/// - The command picks a time a moment ahead of all groups' clocks. One replica of each group applies nothing later
///   until it has pinned its store. No entry is earlier than an entry of another group that it depends on, so these
///   states are consistent.
/// - The files decide the splits, not group 0, whose entries have no reliable time. A split counts as committed exactly
///   if its new group has a file. The command reads the membership before it picks the time and after all stores are
///   pinned, and begins again if the groups differ. A side that is still frozen in its file ends the split after the
///   restore, as it would after a crash.
final class BackupCut {
    /// How far the time of a backup may be ahead of a group's clock. The backup waits for it.
    static let cutLeadMillisecondsMax: Int64 = 600_000
    /// For how long a replica applies nothing while its store takes the state for a backup. After that the backup fails.
    private static let cutHoldMillisecondsMax: UInt64 = 5_000

    private enum State {
        case waiting(until: Nanoseconds, (GRPCStatus?) -> Void)
        case holding(until: Nanoseconds)
        case released
    }

    private let group: LocalGroup
    private let milliseconds: Int64
    private let isCancelled: () -> Bool
    private var state = State.released
    private var isProposing = false
    /// Of the last entry before the cut, once the replica is there. An image of another index is not of this cut.
    private(set) var index: LogIndex?

    init(of group: LocalGroup, at milliseconds: Int64, isCancelled: @escaping () -> Bool) {
        (self.group, self.milliseconds, self.isCancelled) = (group, milliseconds, isCancelled)
    }

    private var node: NodeContext { group.node }

    var missed: GRPCStatus {
        GRPCStatus(.aborted, "node \(node.id) has passed the time of the backup in group \(group.id): try again")
    }

    /// `completion` gets nil when the replica stands at the cut. Then `release` must follow.
    func reach(completion: @escaping (GRPCStatus?) -> Void) {
        guard group.raft.machine.logMilliseconds <= milliseconds else { return completion(missed) }
        let lead = max(0, milliseconds - group.logMilliseconds)
        guard lead <= Self.cutLeadMillisecondsMax else {
            return completion(
                GRPCStatus(
                    .outOfRange,
                    "the clock of group \(group.id) is \(lead / 1_000) s behind the time of the backup: "
                        + "check the clocks of all nodes"))
        }
        let patience = Nanoseconds.milliseconds(UInt64(lead) + node.limits.node.proposalTimeoutMilliseconds)
        state = .waiting(until: node.clock.now + patience, completion)
        (group.raft.cutMilliseconds, group.raft.isAtCut) = (milliseconds, false)
        advance()
    }

    func release() {
        if case .released = state { return }
        (state, group.raft.cutMilliseconds) = (.released, .max)
        node.requestTurn()
    }

    private func advance() {
        switch state {
        case .released: return
        case .holding(let deadline): if node.clock.now >= deadline || node.phase == .stopped { return release() }
        case .waiting(let deadline, let completion):
            if let failure = obstacle(until: deadline) {
                release()
                return completion(failure)
            }
            if group.raft.isAtCut {
                index = group.appliedIndex
                state = .holding(until: node.clock.now + .milliseconds(Self.cutHoldMillisecondsMax))
                completion(nil)
            } else if group.logMilliseconds > milliseconds, !isProposing {
                // An idle group has no later entry by itself.
                isProposing = true
                group.proposeUrgently(group.raft.machine.payload(for: .time)) { [weak self] _ in
                    self?.isProposing = false
                }
            }
        }
        _ = node.clock.schedule(after: .milliseconds(node.limits.raft.tickMilliseconds)) { [weak self] in
            self?.advance()
        }
    }

    private func obstacle(until deadline: Nanoseconds) -> GRPCStatus? {
        // An image from the leader may have taken the place of the entries.
        if group.raft.machine.logMilliseconds > milliseconds { return missed }
        guard node.phase != .running || isCancelled() || node.clock.now >= deadline else { return nil }
        return GRPCStatus(
            .unavailable,
            "node \(node.id) has not reached the time of the backup in group \(group.id): ask another node")
    }
}
