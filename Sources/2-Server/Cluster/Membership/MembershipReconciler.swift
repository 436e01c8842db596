import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft

/// The membership (group 0) says who is in the cluster. The leader of each group brings the group's configuration there, one change
/// at a time. It compares states and does not follow events, so a lost change is made again on the next pass.
///
/// An outdated membership is harmless: a node leaves a group only if the membership says that it was removed, not if it
/// is missing there.
final class MembershipReconciler {
    private let node: NodeContext
    private let groups: [RaftGroup]
    /// Group 0.
    private let group: LocalGroup
    private let peers: PeerTable
    let replacements: Replacements
    private var leaderlessSince: Nanoseconds?
    private var askedWhetherRemovedAt: Nanoseconds = 0
    /// A member has reported that the membership is without this node, so this node hands its leadership over.
    var isRemovalReported = false
    /// In addition, other nodes lead all groups.
    private var isRemovalConfirmed = false
    /// Since when no group needs this removed node.
    private var unneededSince: Nanoseconds?
    /// Members that have never connected, and since when this leader waits for them.
    private var unseenSince: [NodeID: Nanoseconds] = [:]

    init(node: NodeContext, groups: [RaftGroup], membershipGroup: LocalGroup, peers: PeerTable) {
        self.node = node
        self.groups = groups
        group = membershipGroup
        self.peers = peers
        replacements = Replacements(node: node, groups: groups, membershipGroup: membershipGroup, peers: peers)
    }

    private var membership: MembershipMachine { peers.membership }

    /// Without the replicas of a split that is not committed. Also without a former replica of a refounded group: those may still
    /// elect a leader, which must leave the new members alone.
    private var currentGroups: [RaftGroup] {
        if membership.isExpelled(node.id) { return [group.raft] }
        return groups.filter { $0.ownPlan == nil && membership.state.record(of: $0.id)?.exists != false }
    }

    /// A cluster of one group has zones only if a member names one.
    private var spreadsVoters: Bool {
        !membership.isUndivided || membership.state.members.contains { !$0.givenZone.isEmpty }
    }

    var isRemoved: Bool { isRemovalReported || membership.isRemoved(node.id) }

    /// May stop the node.
    func reconcile(now: Nanoseconds) {
        if isRemovalConfirmed || membership.isRemoved(node.id) && isReleased(now) {
            return node.stop(because: .removed(node.id))
        }
        let (known, needed) = (node.configuration.protocolLevel, membership.state.protocolLevel)
        guard needed <= known else { return node.stop(because: .protocolTooOld(known: known, needed: needed)) }
        announceOneself()
        dropUnseenMembers(now: now)
        replacements.reconcile(now: now)
        askWhetherRemoved(now)
        for group in currentGroups where group.isLeader { reconcileConfiguration(of: group, now: now) }
    }

    private func reconcileConfiguration(of group: RaftGroup, now: Nanoseconds) {
        guard !group.hasConfChangeInFlight, !isSettled(group) else { return }
        let changes: [ConfChangeSingle]
        switch plan(for: group, now: now).next {
        case .none: return
        case .handOver(let successor):
            group.core.transferLeadership(to: successor)
            return node.requestTurn()
        case .change(let wanted): changes = wanted
        }
        do {
            try group.proposeConfChange(changes)
            group.observePromotions(changes)
            let text = changes.map { "\($0.kind) \($0.node)" }.joined(separator: ", ")
            node.log(.info, "changing configuration", ["group": "\(group.id)", "change": "\(text)"])
            node.requestTurn()
        } catch {
            // A transfer under way or too much that is not committed: the next look tries again.
            node.log(.debug, "configuration change put off", ["group": "\(group.id)", "reason": "\(error)"])
        }
    }

    private func isSettled(_ group: RaftGroup) -> Bool {
        !spreadsVoters
            && MembershipPlan.isSettled(
                group.configuration, leader: node.id, wanted: membership.state.members.map(\.nodeID),
                removed: removedNodeIDs)
            && !membership.state.members.contains { $0.isNonVoter || $0.successorNodeID != .none }
    }

    /// With this node itself when a member said so: its own copy of the membership may never hear of it.
    private var removedNodeIDs: [NodeID] { membership.state.removedNodeIDs + (isRemovalReported ? [node.id] : []) }

    func plan(for group: RaftGroup, now: Nanoseconds) -> MembershipPlan {
        let members = group.members
        let patience = Nanoseconds.milliseconds(node.limits.node.silentVoterMilliseconds)
        let (records, bugs) = (membership.state.members(of: group.id), node.configuration.injectedBugs)
        let superseded = records.filter { $0.successorNodeID != .none && !bugs.contains(.promotesBesideFormer) }
        let nonVoters = records.filter { $0.isNonVoter && !bugs.contains(.promotesNonVoters) }
        let (wanted, founders) = (Set(records.map(\.nodeID)), founders(learningFrom: group))
        // Only the founders of known plans leave: this copy of the membership may lack a plan that an earlier leader knew.
        let former = membership.state.groups.filter { $0.isSplit && $0.sourceGroupID == group.id }.flatMap(\.founders)
        let leaving = Set(former).intersection(group.configuration.learners).subtracting(wanted).subtracting(founders)
        return MembershipPlan(
            leader: node.id, wanted: wanted,
            removed: leaving.union(removedNodeIDs), configuration: group.configuration,
            fresh: Set(members.filter { peers.isFresh($0, now) }),
            caughtUp: Set(members.filter { group.isCaughtUp($0, limits: node.limits.node) && peers.isAlive($0, now) }),
            // A new leader has heard of nobody yet.
            longSilent: now < group.leadingSince + patience
                ? [] : Set(members.filter { now >= (peers.lastHeard[$0] ?? 0) + patience && $0 != node.id }),
            voterCountMax: node.limits.node.voterCountMax,
            superseded: superseded.reduce(into: [:]) { $0[$1.nodeID] = $1.successorNodeID },
            nonVoters: Set(nonVoters.map(\.nodeID)), founders: founders,
            placement: Placement(spreadsVoters ? records : []))
    }

    private func founders(learningFrom group: RaftGroup) -> Set<NodeID> {
        guard let plan = membership.state.plan(from: group.id), plan.phase == .planned else { return [] }
        // The group's own state may know the outcome before this copy of the membership does.
        if let last = group.machine.split,
            last.plan > plan.groupID || last.plan == plan.groupID && last.phase != .frozen
        {
            return []
        }
        return Set(plan.founders)
    }

    /// The first group in which too few living voters would stay, as this node, which has to lead group 0, sees it.
    /// - Parameter other: the member's workflow group, if this node is not in it.
    func groupThatWouldStop(without member: NodeID, other: (id: GroupID, configuration: ConfState)?) -> (
        group: GroupID, forecast: RemovalForecast
    )? {
        let now = node.clock.now
        let removed = Set(membership.state.removedNodeIDs)
        var affected = groups.filter { $0.id == .membership || $0.id == membership.state.group(ofNode: member) }
            .map { (id: $0.id, configuration: $0.configuration) }
        if let other { affected.append(other) }
        for group in affected {
            let forecast = RemovalForecast(group.configuration, removing: member, removed: removed) {
                peers.isFresh($0, now)
            }
            if !forecast.keepsQuorum { return (group.id, forecast) }
        }
        return nil
    }

    /// A joiner whose answer was lost, and that never asked again, has left a member that nobody is.
    private func dropUnseenMembers(now: Nanoseconds) {
        guard group.isLeader else {
            unseenSince = [:]
            return
        }
        let unseen = membership.state.members.filter { member in
            member.protocolLevel == 0 && member.nodeID != node.id && !peers.isAlive(member.nodeID, now)
                && !groups.contains { $0.configuration.isVoter(member.nodeID) }
                && !isFirstOfGroup(member) && membership.state.obstacle(toRemoving: member) == nil
        }
        unseenSince = unseenSince.filter { known in unseen.contains { $0.nodeID == known.key } }
        for member in unseen {
            let since = unseenSince[member.nodeID] ?? now
            unseenSince[member.nodeID] = since
            guard now >= since + .milliseconds(node.limits.node.unseenMemberMilliseconds), group.proposalCount == 0,
                group.takesCommands
            else { continue }
            node.log(.warning, "dropping a member that never came", ["node": "\(member.nodeID)"])
            let removal = MembershipCommand.Remove(nodeID: member.nodeID)
            group.propose(.remove(removal)) { _ in }
        }
    }

    /// The node that has refounded a group has its only copy, and may be started much later.
    private func isFirstOfGroup(_ member: MembershipRecord) -> Bool {
        !membership.isUndivided && !member.isSpare && membership.state.members(of: member.group).first == member
    }

    /// The groups continue counting a removed node until their configurations are without it: in a cluster of two nothing
    /// could ever be committed again if it stopped before. Then it stays for a moment, to tell what was committed last.
    /// It may never hear that it is out; so it does not wait for that indefinitely once no leader speaks to it.
    private func isReleased(_ now: Nanoseconds) -> Bool {
        let groups = currentGroups
        let isMember = groups.contains { $0.members.contains(node.id) }
        if groups.contains(where: { $0.isLeader || $0.hearsLeader && $0.members.contains(node.id) }) {
            unneededSince = nil
            return false
        }
        let since = unneededSince ?? now
        unneededSince = since
        let electionTimeout =
            Nanoseconds.milliseconds(node.limits.raft.tickMilliseconds) * UInt64(node.limits.raft.electionTicks)
        return now >= since + (isMember ? 20 : 2) * electionTimeout
    }

    /// A node that was removed while it was away is not spoken to any more. After a while without a leader it asks the
    /// members that it knows, one after the other.
    private func askWhetherRemoved(_ now: Nanoseconds) {
        guard node.phase == .running, !group.raft.hearsLeader, membership.member(node.id) != nil
        else {
            leaderlessSince = nil
            return
        }
        let since = leaderlessSince ?? now
        leaderlessSince = since
        let pause = Nanoseconds.milliseconds(node.limits.node.proposalTimeoutMilliseconds)
        guard now >= since + pause, now >= askedWhetherRemovedAt + pause else { return }
        askedWhetherRemovedAt = now
        let others = membership.state.members.filter { $0.nodeID != node.id }.compactMap {
            peers.address(of: $0.nodeID)
        }
        guard let target = others.randomElement(using: &node.random) else { return }
        let client = NodeClient(
            environment: node.environment, limits: node.limits.wire, target: target,
            random: SeededRandom(seed: node.random.next()))
        // The member may be in another workflow group, even in one that this node has not heard of.
        let request = ClusterStatusRequest(allGroups: !membership.isUndivided || isRemovalReported)
        client.call(
            ClusterServicePath.status, request, ClusterStatusResponse.self,
            timeout: Discovery.attemptTimeout + .milliseconds(request.allGroups ? GroupSurvey.timeoutMilliseconds : 0)
        ) { [weak self] result in
            client.close()
            guard let self, node.phase == .running, let answer = try? result.get(), isWithoutUs(answer) else { return }
            // Not here, inside a callback of the connection.
            isRemovalReported = true
            // With leaders that are none of ours nobody needs our votes.
            isRemovalConfirmed = (membership.member(node.id)?.groupIDs ?? []).allSatisfy { id in
                answer.groups.contains {
                    $0.groupID == id && $0.leaderNodeID != .none && $0.leaderNodeID != self.node.id
                }
            }
        }
    }

    /// Whether a state of the membership that follows the one that has this node has it no more.
    private func isWithoutUs(_ answer: ClusterStatusResponse) -> Bool {
        guard answer.clusterID == node.clusterID, !group.raft.hearsLeader,
            membership.member(node.id) != nil, let theirs = answer.groups.first(where: { $0.groupID == .membership })
        else { return false }
        return theirs.appliedIndex >= group.appliedIndex && !answer.members.contains { $0.nodeID == node.id }
    }

    /// A node announces its address and what it knows, once it is there and whenever that has changed.
    private func announceOneself() {
        guard let member = membership.member(node.id) else { return }
        let address = node.address.description
        let level = node.configuration.protocolLevel
        let isNonVoter = node.configuration.isNonVoter && membership.rules.hasSuccessors
        let zone = membership.rules.hasGroups ? node.configuration.zone ?? "" : ""
        guard
            member.address != address || member.givenZone != zone || member.protocolLevel != level
                || member.isNonVoter != isNonVoter
        else {
            return
        }
        guard group.leader != .none else {
            // Nobody speaks to an address that is no longer ours. A stream that we open tells the new one.
            if member.address != address { group.members.forEach(peers.greet) }
            return
        }
        guard group.proposalCount == 0 else { return }
        let change = MembershipCommand.SetAddress(
            nodeID: node.id, address: address, protocolLevel: level, isNonVoter: isNonVoter, zone: zone)
        group.propose(.setAddress(change)) { _ in }
    }
}
