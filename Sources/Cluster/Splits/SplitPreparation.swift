import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralTransport

/// Decides on the source's leader when a plan may freeze its namespaces: when all that follows will be quick.
final class SplitPreparation {
    /// How long a split waits for a new node to hand over the leadership of group 0.
    private static let splitHandOverMilliseconds: UInt64 = 2_000

    let plan: GroupRecord
    private let node: NodeContext
    private let local: LocalGroup
    private let membershipGroup: LocalGroup
    private let peers: PeerTable
    private let since: Nanoseconds
    private var caughtUpSince: Nanoseconds?
    private var isAsking = false

    init(_ plan: GroupRecord, _ local: LocalGroup, membershipGroup: LocalGroup, peers: PeerTable) {
        (self.plan, self.local, self.membershipGroup, self.peers) = (plan, local, membershipGroup, peers)
        (node, since) = (local.node, local.node.clock.now)
    }

    /// Why the plan should be aborted; nil while it can succeed.
    func obstacle(now: Nanoseconds) -> String? {
        if let obstacle = local.raft.machine.obstacle(toMoving: plan.namespaces) { return obstacle }
        if let gone = plan.founders.first(where: peers.membership.isRemoved) { return "node \(gone) was removed" }
        let milliseconds = node.limits.node.silentVoterMilliseconds
        guard now >= since + .milliseconds(milliseconds) else { return nil }
        return plan.founders.first { stall(of: $0, now) >= .milliseconds(milliseconds) }.map {
            "node \($0) has copied nothing for \(milliseconds / 1_000) s: check that it runs and has disk space"
        }
    }

    /// The log of a node that fetches an image stands still, however well that goes.
    private func stall(of founder: NodeID, _ now: Nanoseconds) -> Nanoseconds {
        let progress = local.raft.progress(of: founder)
        let needsImage = progress.map { $0.state == .snapshot || $0.match == 0 } ?? true
        return max(local.failureTime(of: founder), needsImage ? 0 : local.raft.standstill(of: founder, now))
    }

    /// Calls `freeze` if all new nodes have applied nearly everything, and group 0 has just shown that it can decide.
    func check(now: Nanoseconds, then freeze: @escaping () -> Void) {
        guard !isAsking else { return }
        isAsking = true
        var (openCount, isReady) = (plan.founders.count + 1, true)
        let answer = { [weak self] (isGood: Bool) in
            (openCount, isReady) = (openCount - 1, isReady && isGood)
            guard openCount == 0, let self else { return }
            isAsking = false
            if isReady, node.clock.now < now + timeout, !awaitsHandOver(now) { freeze() }
        }
        for founder in plan.founders { ask(founder, completion: answer) }
        membershipGroup.readBarrier { answer((try? $0.get()) != nil) }
    }

    private var timeout: Nanoseconds { .milliseconds(node.limits.node.handshakeTimeoutMilliseconds) }

    private func awaitsHandOver(_ now: Nanoseconds) -> Bool {
        let since = caughtUpSince ?? now
        caughtUpSince = since
        return plan.founders.contains(membershipGroup.leader)
            && now < since + .milliseconds(Self.splitHandOverMilliseconds)
    }

    /// Raft tells only how far a node has written its log, and not how far it has applied it.
    private func ask(_ founder: NodeID, completion: @escaping (_ isCaughtUp: Bool) -> Void) {
        guard let address = peers.address(of: founder), let match = local.raft.progress(of: founder)?.match, match > 0
        else {
            return completion(false)
        }
        let (applied, limits) = (local.appliedIndex.rawValue, node.limits.node)
        peers.links.call(
            ClusterServicePath.status, ClusterStatusRequest().encoded(), to: founder, at: address, timeout: timeout
        ) { [weak self] result in
            guard let self, let status = try? ClusterStatusResponse(decoding: result.get()), status.nodeID == founder,
                let replica = status.groups.first(where: { $0.groupID == self.local.id })
            else { return completion(false) }
            guard replica.lastIndex >= match else {
                forget(founder)
                return completion(false)
            }
            let hasApplied = replica.appliedIndex.rawValue >= applied - min(applied, limits.caughtUpEntryCount)
            completion(hasApplied && local.raft.isCaughtUp(founder, limits: limits))
        }
    }

    /// The node has learnt late that its earlier plan was aborted, and has deleted entries that it had acknowledged. Raft never sends
    /// those again to the same member, so it is removed, and `MembershipReconciler` adds it anew.
    private func forget(_ founder: NodeID) {
        let group = local.raft
        guard node.phase == .running, group.isLeader, !group.hasConfChangeInFlight,
            group.configuration.learners.contains(founder)
        else { return }
        try? group.proposeConfChange([ConfChangeSingle(kind: .remove, node: founder)])
        node.requestTurn()
    }
}
