import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRouter

/// Proposes the entries of the fence. It compares states with each tick, so an entry that was lost is proposed again.
final class FenceKeeper {
    /// With several groups, an idle leader adds an entry this often, because a restore ends at a time that all groups have passed.
    private static let idleGroupEntryInterval = Nanoseconds.seconds(1)

    private let fence: Fence
    private let group: LocalGroup
    private let source: ArchiveSource?
    private let node: NodeContext
    /// When the last renewal was proposed, by `continuousNow`; nil if it has failed.
    private var renewedAt: Nanoseconds?
    private var retryAt: Nanoseconds = 0
    /// An entry other than a periodic renewal is under way.
    private var isProposing = false

    init(_ fence: Fence, _ group: LocalGroup, _ source: ArchiveSource?) {
        self.source = source
        (self.fence, self.group, node) = (fence, group, group.node)
    }

    func tick() {
        let state = fence.state
        guard node.configuration.archive != nil || !state.isEmpty, !group.awaitsUpgrade, group.leader != .none,
            state.stop == nil, node.clock.now >= retryAt
        else { return }
        if let successor = fence.successor { return proposeAlone(.stop(successor: successor)) }
        if fence.renewals.boundMilliseconds != nil || group.isLeader && node.configuration.archive != nil { renew() }
        liftBound(state)
        if group.isLeader { releaseFormerMember(state) }
    }

    /// A renewal does not wait for the one before it, which may be lost and is repeated only after seconds.
    private func renew() {
        let (now, bound, bugs) = (node.clock.continuousNow, fence.renewals.boundMilliseconds, group.raft.injectedBugs)
        var interval = bugs.contains(.renewsLate) ? .milliseconds(bound ?? 8_000) / 4 * 5 : fence.renewals.interval
        if group.isLeader, group.membership.hasSeveralGroups { interval = min(interval, Self.idleGroupEntryInterval) }
        // The next tick would be too late.
        if let renewedAt, now + .milliseconds(node.limits.raft.tickMilliseconds) < renewedAt + interval { return }
        if bugs.contains(.renewsOnlyWithLease), fence.renewals.end > 0, !fence.mayServe { return }
        renewedAt = now
        propose(.renewal(boundMilliseconds: bound, members: bound == nil ? [] : group.raft.members)) { [self] in
            if !$0, renewedAt == now { renewedAt = nil }
            // The state ignores a renewal after the stop, and one from a copy of this node that another has replaced.
            guard $0, fence.stopIndex == nil, let record = fence.state[node.id], record.incarnation == node.incarnation
            else { return }
            fence.renewals.didApply(at: record.index, proposedAt: now)
            fence.follow()
        }
    }

    /// A node without a bound records that. Whichever node then sees that entry archived lets it serve.
    private func liftBound(_ state: FenceState) {
        if fence.renewals.boundMilliseconds == nil, state.phase == .bounded || state[node.id]?.boundMilliseconds != nil
        {
            return proposeAlone(.renewal(boundMilliseconds: nil, members: []))
        }
        guard case .lifted(let index) = state.phase else { return }
        let isAbandoned = node.configuration.abandonedArchiveIndex == index.rawValue
        if node.archive.index >= index || isAbandoned { proposeAlone(.unbind(lift: index)) }
    }

    private func releaseFormerMember(_ state: FenceState) {
        let members = group.raft.members
        guard let record = state.records.first(where: { !members.contains($0.node) && !fence.mayHaveLease(by: $0) })
        else { return }
        proposeAlone(.release(record.node, renewal: record.index))
    }

    private func proposeAlone(_ entry: FenceEntry) {
        guard !isProposing else { return }
        isProposing = true
        propose(entry) { [self] _ in isProposing = false }
    }

    private func propose(_ entry: FenceEntry, completion: @escaping (_ isApplied: Bool) -> Void) {
        group.replicate(entry.encoded, nil, byteCountMax: .max) { [self] result in
            let isApplied = (try? result.get()) != nil
            if !isApplied { retryAt = node.clock.now + .milliseconds(node.limits.node.reconcileMilliseconds) }
            completion(isApplied)
        }
    }

    // MARK: - A planned switch

    func register(on router: Router) {
        router.serve { [self, unowned router] (call, request: StopClusterRequest) in
            if request.clusterID == node.clusterID, group.forwards(request, to: request.groupID, by: router, for: call)
            {
                return
            }
            stop(call, request)
        }
    }

    private func response(_ index: LogIndex) -> StopClusterResponse {
        let open = source?.unconfirmedNodes ?? []
        let holders = fence.state.records.filter(fence.mayHaveLease).map(\.node)
        return StopClusterResponse(
            index: index, clusterID: node.clusterID,
            knowsLeases: source != nil,
            unconfirmedNodeIDs: open,
            confirmedNodeIDs: holders.filter { group.raft.members.contains($0) && !open.contains($0) },
            isStopped: fence.state.stop?.successor == "", timeMilliseconds: group.estimatedMilliseconds)
    }

    private func stop(_ call: any ServiceCall, _ request: StopClusterRequest) {
        guard request.clusterID == node.clusterID else {
            return call.fail(
                .failedPrecondition,
                "node \(node.id) belongs to cluster \(node.clusterID), not to '\(shortened(request.clusterID))': "
                    + "nothing was stopped; give the address of a node of the archived cluster")
        }
        if let index = fence.stopIndex {
            return call.respond(response(index))
        }
        guard node.configuration.archive != nil else {
            return call.fail(
                .failedPrecondition,
                "node \(node.id) has no archive, so no standby could continue: start all nodes with --archive first")
        }
        // A stopped group would never record the outcome.
        if let plan = group.membership.plan(from: group.id) {
            return call.fail(
                .failedPrecondition,
                "group \(group.id) is being split: wait for that, or run 'raftoral group abort \(plan.groupID)'")
        }
        if request.onlyChecks {
            return call.respond(response(group.appliedIndex))
        }
        // The limits of proposals do not hold for the fence's entries, so callers share one.
        guard !isProposing else {
            let deadline = node.clock.now + .milliseconds(node.limits.node.proposalTimeoutMilliseconds)
            let obstacle = { [self] in isProposing ? "the group does not commit entries: try again" : nil }
            return call.hold(while: obstacle, until: deadline, node.clock) { [self] in
                if !call.isCancelled { stop(call, request) }
            }
        }
        (isProposing, fence.wasAskedToStop) = (true, true)
        group.replicate(FenceEntry.stop(successor: "").encoded, nil, byteCountMax: .max) { [self] result in
            isProposing = false
            if case .failure(let error) = result { call.fail(error) } else { stop(call, request) }
        }
    }
}
