import RaftoralBase
import RaftoralRouter
import RaftoralTransport

/// Whether this node is fit to serve: each of its groups has a leader, and the node keeps confirming by linearizable reads
/// that its state is as new as everything acknowledged anywhere. A node that stays unfit sends its clients away.
/// Once it has started, it needs no group 0. Among several groups it is enough that the node can serve its own workflow group, or forward to another one.
///
/// Checks the groups on every tick, and retries reads that got no answer. Timeouts are counted in ticks, because a blocked
/// event loop says nothing about the health of peers and disks.
final class Readiness {
    private struct GroupState {
        /// A read was confirmed, and the group has neither stalled nor been without a leader for long since.
        var isCaughtUp = false
        var isProbing = false
        /// The node has caught up since its start.
        var wasCaughtUp = false
        var ticksSinceConfirmation: UInt64 = 0
        var leaderlessTicks: UInt64 = 0
        /// For which the state store has kept the group from taking commands.
        var heldUpTicks: UInt64 = 0
    }

    /// Among several groups a node reads group 0 this much less often: it stays ready without that group, and all nodes ask one leader.
    private static let membershipProbeFactor: UInt64 = 10

    private let node: NodeContext
    private let groups: [RaftGroup]
    private let disk: DiskMonitor
    private let reconciler: MembershipReconciler
    private let local: LocalGroup
    /// The router keeps a handler that keeps this.
    private unowned let router: Router
    private let server: GRPCServer
    private let fence: Fence
    private var states = FlatMap<GroupID, GroupState>()
    /// The write to the log that is under way, by its beginning, and for how long it has been.
    private var write: (since: Nanoseconds?, ticks: UInt64) = (nil, 0)
    private var unreadyTicks: UInt64 = 0
    private var lastReasons: [String] = []

    /// The reasons have changed.
    var onChange: () -> Void = {}
    /// The node is about to send its clients away.
    var onDismissal: () -> Void = {}

    init(
        _ local: LocalGroup, groups: [RaftGroup], disk: DiskMonitor, reconciler: MembershipReconciler, router: Router,
        fence: Fence
    ) {
        self.fence = fence
        (self.local, node) = (local, local.node)
        self.groups = groups.filter { $0.id != .spare }
        self.disk = disk
        self.reconciler = reconciler
        self.router = router
        server = router.server
        node.problems.add("forwarding") { [weak router] in router?.forwardingProblem.map { [$0] } ?? [] }
    }

    /// Empty: ready. In plain words what is missing.
    var reasons: [String] {
        let obstacles = node.problems.obstacles
        if !obstacles.isEmpty { return obstacles }
        if router.isAmongGroups, servesAnyGroup { return [] }
        let others = reasonsBesideFence
        // Whatever else is wrong is the likelier cause of a missing lease.
        guard others.isEmpty || fence.isStopped, let problem = fence.problem else { return others }
        return [problem] + others
    }

    var reasonsBesideFence: [String] {
        if node.phase != .running { return ["the node is shutting down"] }
        if reconciler.isRemoved { return ["the node was removed from the cluster"] }
        // Only changes of the members need group 0.
        let works = local.servesOwnGroup && hasStarted(.membership) && reason(local.raft) == nil
        var reasons = works && groups[0].damage == nil ? [] : groups.compactMap(reason)
        // Whoever replaces one disk after the other waits for readiness.
        if let former = reconciler.replacements.awaitedPredecessor {
            reasons.append("the node has not replaced node \(former) yet")
        }
        if let diskProblem { reasons.append(diskProblem) }
        if let obstacle = router.obstacleToForwarding { reasons.append(obstacle) }
        if router.isAmongGroups, !local.servesOwnGroup, !router.reachesOtherGroup {
            reasons.append("the node serves no workflow group, and reaches none")
        }
        // A group without a leader cannot rise, but the members that need an upgrade are worth naming in any case.
        if let floor = reasons.isEmpty ? local.groupFloor : local.membership.upgradeAdvice(for: node.id) {
            reasons.append(floor)
        }
        return reasons
    }

    var isReady: Bool { reasons.isEmpty }

    /// Why other replicas should get the calls for this node's workflow group; nil when it is fit for them.
    var obstacleToOwnGroup: String? {
        guard local.servesOwnGroup else { return "node \(node.id) serves no workflow group" }
        return fence.isStopped ? fence.problem : reason(local.raft) ?? diskProblem ?? fence.problem
    }

    private var servesAnyGroup: Bool {
        let servesOwn = local.servesOwnGroup
        guard !servesOwn || local.membership.hasSeveralGroups else { return false }
        // A node that cannot write would forward by an ever older map.
        guard node.phase == .running, !reconciler.isRemoved, reconciler.replacements.awaitedPredecessor == nil,
            diskProblem == nil, !fence.isStopped, !local.awaitsUpgrade
        else { return false }
        guard hasStarted(.membership), !servesOwn || hasStarted(local.id) else { return false }
        return obstacleToOwnGroup == nil && router.obstacleToForwarding == nil || router.reachesOtherGroup
    }

    /// Whoever restarts one node after the other waits for readiness, and must not take the majority of a group that works.
    private func hasStarted(_ group: GroupID) -> Bool {
        guard let state = states[group] else { return false }
        return state.wasCaughtUp
            || (group == .membership || router.findsNoOtherReplica(of: group))
                && state.leaderlessTicks > 6 * UInt64(node.limits.raft.electionTicks)
    }

    private var diskProblem: String? {
        isLeftBehind || write.ticks >= stalledTicks ? disk.problem(node.clock.now) : nil
    }

    /// The node has its leaders and a healthy disk, and lacks only their entries.
    var isCatchingUp: Bool {
        !disk.isFull && groups.allSatisfy { $0.leader != .none } && groups.contains { reason($0) != nil }
    }

    private func reason(_ group: RaftGroup) -> String? {
        if group.damage != nil { return group.damageReason }
        if group.leader == .none { return "group \(group.id) has no leader" }
        if disk.stalls(group) { return "group \(group.id) commits nothing, because disks do not end their writes" }
        guard let state = states[group.id], state.isCaughtUp else { return "group \(group.id) has not caught up" }
        return state.heldUpTicks >= stalledTicks ? "group \(group.id) waits for its state store" : nil
    }

    /// Others continue and this node cannot follow. When all are full, its reads are as good as theirs.
    private var isLeftBehind: Bool {
        disk.isFull
            && groups.contains { group in
                let leaders = disk.peerConditions[group.leader]
                return !group.isLeader && group.leader != .none && leaders != .full && leaders != .fullMajority
            }
    }

    /// A node with an obstacle serves no client, not even before its first tick.
    func begin() { if !node.problems.obstacles.isEmpty { updateDismissal(reasons) } }

    /// Why the node sends its clients away; empty if it does not.
    var lastingReasons: [String] { server.dismissal == nil ? [] : lastReasons }

    func tick() {
        for group in groups { watch(group) }
        write = (
            disk.writingSince, disk.writingSince.map { $0 == write.since ? write.ticks + 1 : 0 } ?? 0
        )
        let reasons = reasons
        unreadyTicks = reasons.isEmpty ? 0 : unreadyTicks + 1
        updateDismissal(reasons)
        guard reasons != lastReasons else { return }
        lastReasons = reasons
        onChange()
    }

    private func watch(_ group: RaftGroup) {
        var state = states[group.id] ?? GroupState()
        // A full disk has a rule of its own.
        let isExcused = disk.isFull
        let isRare = group.id == .membership && local.membership.hasSeveralGroups
        let probeTicks = ticks(node.limits.node.readinessProbeMilliseconds) * (isRare ? Self.membershipProbeFactor : 1)
        state.ticksSinceConfirmation = isExcused ? 0 : state.ticksSinceConfirmation + 1
        state.heldUpTicks = group.isAheadOfStore && !isExcused ? state.heldUpTicks + 1 : 0
        state.leaderlessTicks = group.leader == .none ? state.leaderlessTicks + 1 : 0
        // An election in time loses nothing; after a longer one others may have gone on without this node.
        if state.leaderlessTicks > 2 * UInt64(node.limits.raft.electionTicks)
            || state.ticksSinceConfirmation >= probeTicks + stalledTicks
        {
            state.isCaughtUp = false
        }
        let isDue = !state.isCaughtUp || state.ticksSinceConfirmation >= probeTicks
        if isDue, !state.isProbing, group.leader != .none {
            state.isProbing = true
            probe(group)
        }
        states[group.id] = state
    }

    /// Not by `readBarrier`: this read is neither refused with those of clients, nor counted among them.
    private func probe(_ group: RaftGroup) {
        // A read that takes longer confirms a state that is too old by then.
        let expires = node.clock.now + .milliseconds(node.limits.node.stalledMilliseconds)
        // The group itself holds this until it is answered.
        group.reads.add(expires: expires) { [unowned self, unowned group] result in
            guard var state = states[group.id] else { return }
            state.isProbing = false
            if case .success = result, group.leader != .none {
                (state.isCaughtUp, state.wasCaughtUp) = (true, true)
                if group.id != .membership { fence.hasCaughtUp = true }
                state.ticksSinceConfirmation = 0
            }
            states[group.id] = state
        }
    }

    private func updateDismissal(_ reasons: [String]) {
        let wasDismissing = server.dismissal != nil
        guard node.phase == .running, wasDismissing || !reasons.isEmpty else { return }
        if reasons.isEmpty {
            server.dismissal = nil
            return node.log(.notice, "the node is ready, and serves clients again")
        }
        guard
            unreadyTicks >= ticks(node.limits.node.unreadyGraceMilliseconds) || fence.isClosed
                || !node.problems.obstacles.isEmpty,
            !wasDismissing || reasons != lastReasons
        else { return }
        let text = reasons.joined(separator: "; ")
        if !wasDismissing {
            node.log(.warning, "the node is not ready, and sends its clients away", ["reason": "\(text)"])
        }
        if !wasDismissing { onDismissal() }
        let message = fence.isStopped ? text : "node \(node.id) cannot serve (\(text)): ask another node"
        server.dismissal = fence.dismissal(GRPCStatus(.unavailable, message))
    }

    /// Clients gain nothing by leaving a slow node, unless the leader's disk is better.
    private var stalledTicks: UInt64 {
        let hasBetterLeader = !local.isLeader && disk.isHealthy(local.leader)
        return ticks(node.limits.node.stalledMilliseconds + (hasBetterLeader ? 0 : local.slack / 1_000_000))
    }

    private func ticks(_ milliseconds: UInt64) -> UInt64 { max(1, milliseconds / node.limits.raft.tickMilliseconds) }
}
