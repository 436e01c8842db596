import RaftoralBase
import RaftoralClusterViews

/// Spreads the leaders of several workflow groups over the zones.
///
/// A node gets the lead in this way once in each incarnation. If it gives the lead away, because of its disk, the archive or an
/// operator, that decision holds.
final class LeaderSpread {
    /// The node that should lead a group gets the lead when it has kept up with the log for so long.
    private static let steadyMilliseconds: UInt64 = 30_000

    private let node: NodeContext
    private let group: RaftGroup
    private let peers: PeerTable
    private let admission: PeerAdmission
    private let disk: DiskMonitor
    /// The incarnation in which each voter was last seen to lead, or was offered the lead.
    private var led = FlatMap<NodeID, Incarnation>()
    private var term: Term = 0
    private var steady: (node: NodeID, since: Nanoseconds)?

    init(node: NodeContext, group: RaftGroup, peers: PeerTable, admission: PeerAdmission, disk: DiskMonitor) {
        (self.node, self.group, self.peers, self.admission, self.disk) = (node, group, peers, admission, disk)
    }

    func reconcile(now: Nanoseconds) {
        guard !peers.membership.isUndivided else { return }
        if group.leader != .none, group.core.term != term {
            term = group.core.term
            for (voter, _) in led where !group.configuration.isVoter(voter) { led[voter] = nil }
            led[group.leader] = incarnation(of: group.leader)
        }
        let earlier = steady.take()
        guard let wanted = wantedLeader(now) else { return }
        let since = earlier.flatMap { $0.node == wanted ? $0.since : nil } ?? now
        steady = (wanted, since)
        guard now >= since + .milliseconds(Self.steadyMilliseconds) else { return }
        led[wanted] = incarnation(of: wanted)
        node.log(.notice, "spreading the leaders over the zones", ["group": "\(group.id)", "to": "\(wanted)"])
        group.core.transferLeadership(to: wanted)
        node.requestTurn()
    }

    private func incarnation(of member: NodeID) -> Incarnation? { admission.instances.known[member]?.incarnation }

    private func wantedLeader(_ now: Nanoseconds) -> NodeID? {
        let state = peers.membership.state
        guard group.isLeader, state.workflowGroups.count > 1, state.plan(from: group.id) == nil,
            let rank = state.workflowGroups.firstIndex(of: group.id)
        else { return nil }
        let placement = Placement(state.members(of: group.id).filter { !$0.isNonVoter })
        guard let wanted = placement.leader(among: group.configuration.voters, ofGroupAt: rank),
            peers.membership.member(wanted)?.zone != peers.membership.member(node.id)?.zone,
            led[wanted] != incarnation(of: wanted), disk.isHealthy(wanted), peers.isFresh(wanted, now),
            let progress = group.progress(of: wanted), progress.state == .replicate,
            progress.match + node.limits.node.caughtUpEntryCount >= group.core.commitIndex
        else { return nil }
        return wanted
    }
}
