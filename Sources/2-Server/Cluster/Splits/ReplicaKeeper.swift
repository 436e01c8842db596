import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage

/// Compares the replica that this node has with the one that the membership gives it. A start after a crash takes the same steps.
///
/// | the membership says | the node should have |
/// |---|---|
/// | spare | no replica |
/// | founder of an open split | a learner of the source; once that is exactly at the split, the new group |
/// | member of a group | that group: founded if the node has or can derive its first state, else empty |
final class ReplicaKeeper {
    /// After a commit, a new node gives its copy up once it has applied nothing for so long. Until then it may reach the split.
    private static let lateFounderMilliseconds: UInt64 = 2_000
    /// A node whose disk had no space to change its group tries again after this time.
    private static let regroupRetryMilliseconds: UInt64 = 5_000
    /// Between the first campaigns of two founders, so that they do not split the vote.
    private static let campaignStaggerTicks = 3

    private let node: NodeContext
    private let membershipGroup: RaftGroup
    private let local: LocalGroup
    private let peers: PeerTable
    private let stores: GroupStores
    /// The start of the node sets it when it has ended.
    var mayRegroup = false
    private let regroupsFrom: Nanoseconds
    /// Since this node founded its group; nil if it has not, or an election has begun.
    private var founderTickCount: Int?

    init(
        _ local: LocalGroup, membershipGroup: RaftGroup, peers: PeerTable, stores: GroupStores,
        _ inheritance: Inheritance?
    ) {
        (node, self.local, self.membershipGroup) = (local.node, local, membershipGroup)
        (self.peers, self.stores) = (peers, stores)
        regroupsFrom =
            inheritance?.hasFailed == true ? node.clock.now + .milliseconds(Self.regroupRetryMilliseconds) : 0
        founderTickCount = inheritance?.isFounder == true ? 0 : nil
        followMembership()
    }

    private var group: RaftGroup { local.raft }
    private var state: MembershipState { peers.membership.state }

    /// Call it whenever the membership may have changed, before the other group applies anything.
    func followMembership() {
        let splits = state.groups.filter { $0.sourceGroupID == group.id }
        let isMember = state.group(ofNode: node.id) == group.id && (group.ownPlan == nil || isMembershipStored)
        // A voter that is removed from the cluster works until its group can continue without it.
        let plan = isMember || group.isVoter ? nil : splits.last(where: { $0.founders.contains(node.id) })
        (group.ownPlan, group.isAbandoned) = (plan?.groupID, plan?.phase == .aborted)
        local.newestCommittedPlan = splits.last(where: \.hasServed)?.groupID
        // The first node of a recovered group leads at once, before it knows of the splits that its state may have missed.
        let isUninformed = group.configuration.voters == [node.id] && state.highestNodeID < node.id
        local.isGuest =
            isUninformed || peers.membership.isExpelled(node.id) || group.id == .spare || plan != nil
            || [.aborted, .removed].contains(state.record(of: group.id)?.phase)
    }

    /// A learner of an aborted plan may be assigned to the source before it has deleted its copy. It keeps the copy, but acknowledges
    /// nothing as a member while a restart could still find it spare, and delete the copy after all.
    private var isMembershipStored: Bool { stores[.membership]?.writtenIndex == membershipGroup.appliedIndex }

    /// Nil: the node keeps its replica for now.
    var next: NextReplica? {
        guard membershipGroup.damage == nil, let assigned = state.group(ofNode: node.id) else { return nil }
        if assigned != .spare { return assigned == group.id ? nil : replica(of: assigned) }
        guard let plan = state.plan(ofNode: node.id), plan.phase == .planned else {
            return group.id == .spare ? nil : NextReplica(group: .spare)
        }
        if group.id == plan.sourceGroupID { return founding }
        return group.id == plan.groupID ? nil : NextReplica(group: plan.sourceGroupID)
    }

    private func replica(of assigned: GroupID) -> NextReplica? {
        if group.ownPlan == assigned {
            if isAtSplit { return founding }
            let quiet = UInt64(group.quietTickCount) * node.limits.raft.tickMilliseconds
            if !group.hasReachedOwnPlan, quiet < Self.lateFounderMilliseconds { return nil }
        }
        // Another release may derive another state.
        guard let record = state.record(of: assigned), !record.isSplit, record.founders.contains(node.id),
            record.protocolLevel == node.configuration.protocolLevel
        else { return NextReplica(group: assigned) }
        return NextReplica(group: assigned, origin: .derived(record))
    }

    /// All founders must begin with the same state, and a later one may lack what moves.
    private var isAtSplit: Bool {
        guard let plan = group.ownPlan, let split = group.machine.split, split.plan == plan, group.damage == nil,
            group.incoming == nil
        else { return false }
        return split.phase == .frozen && split.index == group.appliedIndex
            || group.injectedBugs.contains(.foundsFromLateState)
    }

    private var founding: NextReplica? {
        guard isAtSplit, let split = group.machine.split, local.store?.writtenIndex == group.appliedIndex else {
            return nil
        }
        return NextReplica(group: split.plan, origin: .split(founders: split.founders))
    }

    /// Returns whether the node should regroup now.
    func advance() -> Bool {
        if isAtSplit { storeApplied() }
        return mayRegroup && node.phase == .running && node.clock.now >= regroupsFrom && next != nil
    }

    private func storeApplied() {
        guard let store = local.store, store.writtenIndex < group.appliedIndex, !store.isAwaited else { return }
        stores.whenCurrent(group.id) { _ in }
    }

    /// A learner of a split does beforehand what would lengthen the pause.
    func reconcile(now: Nanoseconds) {
        if group.isAbandoned, stores[.membership]?.isAwaited == false {
            stores.whenCurrent(.membership) { [weak self] _ in self?.followMembership() }
        }
        guard let plan = group.ownPlan.flatMap({ state.record(of: $0) }), plan.phase == .planned else { return }
        guard membershipGroup.isLeader,
            let successor = membershipGroup.successor(where: {
                !plan.founders.contains($0) && stores.disk.isHealthy($0)
            })
        else { return }
        membershipGroup.core.transferLeadership(to: successor)
    }

    /// Founders do not wait for an election timeout. They repeat their pre-votes, because the others may still be restarting.
    func tick() {
        // A learner of a split keeps its store current, because calls will wait for its last batch.
        if group.ownPlan != nil, !group.isAbandoned { storeApplied() }
        guard let count = founderTickCount else { return }
        guard group.core.term == group.appliedTerm, group.leader == .none, count < 4 * node.limits.raft.electionTicks
        else {
            founderTickCount = nil
            return
        }
        founderTickCount = count + 1
        let rank = group.configuration.voters.firstIndex(of: node.id) ?? 0
        if count >= rank * Self.campaignStaggerTicks { try? group.core.campaign() }
    }
}
