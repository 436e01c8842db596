import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft

/// Takes the steps of a split that fall to the leader of either side, and publishes what the group owns. It compares the group's
/// state with group 0's, so a new leader continues where the last one has stopped, and an entry that was lost is proposed again.
/// Tests/Models/split.pml checks the rules.
///
/// The steps of a split:
///
/// 1. A spare node that an open plan names becomes a learner of the source, and hands over the leadership of group 0
///    (`ReplicaKeeper`).
/// 2. The source's leader proposes `split` when all new nodes have kept in step for 1 s, or near for 10 s, and group 0
///    confirms a read. It asks group 0 to abort if a new node has copied nothing for 60 s, or the namespaces have been
///    frozen for 5 s.
/// 3. A learner whose store is at the `split` of its plan founds the new group, and campaigns at once.
/// 4. The new leader asks group 0 to commit when it has applied an entry of its term, so that a majority has the state.
/// 5. When the plan is decided, both leaders propose `end_split`. After an abort, each new node deletes its copy, and
///    is spare.
/// 6. When the source's leader has ended the split and removed the learners, it has group 0 settle the plan.
final class SplitKeeper {
    /// A split is aborted when its namespaces have been frozen for so long.
    private static let frozenMillisecondsMax: UInt64 = 5_000

    private let node: NodeContext
    private let local: LocalGroup
    private let membershipGroup: LocalGroup
    private let peers: PeerTable
    private var preparation: SplitPreparation?
    /// Followers keep it too, so that a change of the leader does not lengthen the pause.
    private var frozen: (plan: GroupID, since: Nanoseconds)?
    private var proposedPlan: GroupID?
    /// When the next entry may be proposed to each of the two groups; `.max` while one is under way.
    private var proposeAt = FlatMap<GroupID, Nanoseconds>()

    init(_ local: LocalGroup, membershipGroup: LocalGroup, peers: PeerTable) {
        (node, self.local, self.membershipGroup, self.peers) = (local.node, local, membershipGroup, peers)
    }

    private var group: RaftGroup { local.raft }
    private var state: MembershipState { peers.membership.state }
    private var bugs: InjectedBugs { group.injectedBugs }

    /// This node leads, a majority has stored an entry of its term, and its machine has all earlier ones.
    private var isInCharge: Bool {
        group.isLeader && group.appliedTerm == group.core.term && group.damage == nil && node.phase == .running
    }

    /// The steps for which calls wait. Call it in each turn of a split.
    func advance(now: Nanoseconds) {
        guard let split = group.machine.split, split.phase == .frozen else { return endMissedPlan() }
        if frozen?.plan != split.plan { frozen = (split.plan, now) }
        let isNewSide = split.plan == group.id
        guard isInCharge || isNewSide && bugs.contains(.commitsWithOneCopy), let plan = state.record(of: split.plan)
        else {
            return
        }
        if plan.phase != .planned {
            // The nodes of an aborted group delete their copies.
            if plan.hasServed || !isNewSide { end(plan, isCommitted: plan.hasServed) }
        } else if isNewSide {
            if bugs.contains(.servesBeforeCommit) { end(plan, isCommitted: true) }
            propose(.decideSplit(.init(groupID: plan.groupID, isCommitted: true)))
        } else if let frozen, now >= frozen.since + .milliseconds(Self.frozenMillisecondsMax),
            !bugs.contains(.neverAbortsSplits)
        {
            reached("a split stays frozen for too long")
            abort(
                plan, "its nodes did not form a group within \(Self.frozenMillisecondsMax / 1_000) s: check their logs")
        }
    }

    /// A plan that was aborted before it froze is ended too, so that a delayed `split` is refused. A group that was recovered from an
    /// old replica may even have missed commits.
    private func endMissedPlan() {
        guard isInCharge else { return }
        let last = group.machine.split?.plan ?? 0
        let missed = state.groups.first { $0.sourceGroupID == group.id && $0.groupID > last && $0.phase != .planned }
        if let missed {
            reached("a leader ends a split that has never frozen its group")
            end(missed, isCommitted: missed.hasServed)
        }
    }

    /// The steps before and after the pause.
    func reconcile(now: Nanoseconds) {
        advance(now: now)
        let (plan, split) = (state.plan(from: group.id), group.machine.split)
        if !isInCharge || preparation?.plan != plan { preparation = nil }
        // Only group 0 can end the pause. If just this node's link to its leader is broken, another replica hears the decision.
        if isInCharge, split?.phase == .frozen, membershipGroup.leader == .none, let frozen,
            now >= max(frozen.since, local.leadingSince) + .milliseconds(2 * Self.frozenMillisecondsMax),
            let successor = group.successor()
        {
            group.core.transferLeadership(to: successor)
        }
        guard isInCharge, split?.phase != .frozen, local.servesOwnGroup else { return }
        publish()
        guard let plan else { return }
        let isEnded = split?.plan ?? 0 >= plan.groupID
        if plan.phase == .planned {
            guard isEnded else { return prepare(plan, now: now) }
            abort(plan, group.machine.obstacle(toMoving: plan.namespaces) ?? "its namespaces have changed: try again")
        } else if isEnded, !group.hasConfChangeInFlight, !plan.founders.contains(where: group.members.contains) {
            propose(.settleSplit(.init(groupID: plan.groupID)))
        }
    }

    private func prepare(_ plan: GroupRecord, now: Nanoseconds) {
        let preparation = preparation ?? SplitPreparation(plan, local, membershipGroup: membershipGroup, peers: peers)
        self.preparation = preparation
        if let obstacle = preparation.obstacle(now: now) { return abort(plan, obstacle) }
        guard local.takesCommands else { return }
        preparation.check(now: now) { [weak self] in
            guard let self, isInCharge, state.record(of: plan.groupID)?.phase == .planned,
                group.machine.split?.plan ?? 0 < plan.groupID, group.machine.wait(beforeMoving: plan.namespaces) == nil,
                propose(entry: .split(plan: plan.groupID, founders: plan.founders, namespaces: plan.namespaces))
            else { return }
            proposedPlan = plan.groupID
            node.log(.notice, "splitting the group", ["group": "\(group.id)", "new": "\(plan.groupID)"])
        }
    }

    private func end(_ plan: GroupRecord, isCommitted: Bool) {
        if bugs.contains(.endsOnlyOwnAborts), !isCommitted, proposedPlan != plan.groupID { return }
        guard propose(entry: .end(plan: plan.groupID, isCommitted: isCommitted, namespaces: plan.namespaces)) else {
            return
        }
        node.log(
            .notice, "ending a split",
            ["new": "\(plan.groupID)", "outcome": "\(isCommitted ? "committed" : "aborted")"])
    }

    private func abort(_ plan: GroupRecord, _ reason: String) {
        guard propose(.decideSplit(.init(groupID: plan.groupID, isCommitted: false, abortReason: reason))) else {
            return
        }
        node.log(.warning, "aborting a split", ["new": "\(plan.groupID)", "reason": "\(reason)"])
    }

    /// Group 1 gets the calls that no group claims. It publishes only its shards, and a name that is claimed under an older number.
    private func publish() {
        var owned = group.machine.ownedNamespaces
        if group.id == .firstWorkflows {
            let claimed = Set(state.claims.filter { $0.groupID != group.id }.flatMap { $0.namespaces.map(\.name) })
            owned.removeAll { $0.hashRange.isWhole && !claimed.contains($0.name) }
        }
        let known = state.claims(of: group.id)
        guard owned != known?.namespaces ?? [], group.appliedIndex >= known?.appliedIndex ?? 0 else { return }
        propose(
            .publishNamespaces(
                .init(groupID: group.id, appliedIndex: group.appliedIndex, namespaces: owned, nodeID: node.id)))
    }

    // MARK: - One entry at a time

    private func propose(entry: SplitEntry) -> Bool { propose(group.machine.payload(for: entry), to: local) }

    @discardableResult
    private func propose(_ command: MembershipCommand) -> Bool { propose(command.encoded(), to: membershipGroup) }

    private func propose(_ payload: @autoclosure () -> [UInt8], to target: LocalGroup) -> Bool {
        guard !local.awaitsUpgrade, node.clock.now >= proposeAt[target.id] ?? 0 else { return false }
        proposeAt[target.id] = .max
        target.proposeUrgently(payload()) { [weak self, id = target.id] _ in
            guard let self else { return }
            // An entry that is refused, or has no effect, must not be repeated in every turn.
            proposeAt[id] = node.clock.now + .milliseconds(node.limits.raft.tickMilliseconds)
        }
        return true
    }
}
