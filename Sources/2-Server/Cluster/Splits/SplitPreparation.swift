import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralTransport

/// Decides on the source's leader when a plan may freeze its namespaces: when all that follows will be quick.
final class SplitPreparation {
    /// A split freezes its namespaces when the new nodes have kept in step with the leader for so long.
    private static let splitSteadyMilliseconds: UInt64 = 1_000
    /// After this time it is enough that the new nodes of a split are near the end of the log.
    private static let splitPatienceMilliseconds: UInt64 = 10_000

    private enum Lag: Comparable {
        /// The node is storing what the leader had when it last asked.
        case inStep
        case near
        case far
    }

    let plan: GroupRecord
    private let node: NodeContext
    private let local: LocalGroup
    private let membershipGroup: LocalGroup
    private let peers: PeerTable
    private let since: Nanoseconds
    private var caughtUpSince: Nanoseconds?
    private var steadySince: Nanoseconds?
    private var askedIndex = LogIndex(.max)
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
        var (openCount, worst) = (plan.founders.count + 1, Lag.inStep)
        let answer = { [weak self] (lag: Lag) in
            (openCount, worst) = (openCount - 1, max(worst, lag))
            guard openCount == 0, let self else { return }
            isAsking = false
            if isTimeToFreeze(node.clock.now < now + timeout ? worst : .far, now) { freeze() }
        }
        for founder in plan.founders { ask(founder, completion: answer) }
        askedIndex = local.appliedIndex
        membershipGroup.readBarrier { answer((try? $0.get()) == nil ? .far : .inStep) }
    }

    private var timeout: Nanoseconds { .milliseconds(node.limits.node.handshakeTimeoutMilliseconds) }

    /// A node that has only just caught up still has all of that to store, and one that leads group 0 is about to hand over.
    private func isTimeToFreeze(_ lag: Lag, _ now: Nanoseconds) -> Bool {
        steadySince = lag == .inStep && !plan.founders.contains(membershipGroup.leader) ? steadySince ?? now : nil
        guard lag != .far else { return false }
        let since = caughtUpSince ?? now
        caughtUpSince = since
        return now >= since + .milliseconds(Self.splitPatienceMilliseconds)
            || now >= (steadySince ?? now) + .milliseconds(Self.splitSteadyMilliseconds)
    }

    /// Raft tells only how far a node has written its log, and not how far it has applied and stored it.
    private func ask(_ founder: NodeID, completion: @escaping (Lag) -> Void) {
        guard let address = peers.address(of: founder), let match = local.raft.progress(of: founder)?.match, match > 0
        else {
            return completion(.far)
        }
        let (applied, limits) = (local.appliedIndex.rawValue, node.limits.node)
        peers.links.call(
            ClusterServicePath.status, ClusterStatusRequest().encoded(), to: founder, at: address, timeout: timeout
        ) { [weak self, askedIndex] result in
            guard let self, let status = try? ClusterStatusResponse(decoding: result.get()), status.nodeID == founder,
                let replica = status.groups.first(where: { $0.groupID == self.local.id })
            else { return completion(.far) }
            guard replica.lastIndex >= match else {
                forget(founder)
                return completion(.far)
            }
            let hasApplied = replica.appliedIndex.rawValue >= applied - min(applied, limits.caughtUpEntryCount)
            guard hasApplied, local.raft.isCaughtUp(founder, limits: limits) else { return completion(.far) }
            let stored = replica.replicas.first { $0.nodeID == founder }?.matchIndex ?? 0
            completion(stored >= askedIndex ? .inStep : .near)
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
