import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport

/// The calls of `raftoral.GroupService` that change nothing.
final class GroupListing {
    /// The load of a group is the mean of at least this time.
    private static let loadMilliseconds: UInt64 = 5_000

    private let cluster: ClusterService
    private let group: LocalGroup
    private let images: SnapshotSender
    /// The last two, the older one first.
    private var samples: [(at: Nanoseconds, index: LogIndex)] = []

    init(cluster: ClusterService, group: LocalGroup, images: SnapshotSender) {
        (self.cluster, self.group, self.images) = (cluster, group, images)
    }

    private var node: NodeContext { cluster.node }
    private var state: MembershipState { cluster.peers.membership.state }

    func register(on router: Router) {
        router.serve(list)
        router.serve(describe)
    }

    func sampleLoad(now: Nanoseconds) {
        if let last = samples.last, now < last.at + .milliseconds(Self.loadMilliseconds) { return }
        // A node that has no state yet would count the whole log as new.
        guard group.appliedIndex > 0 else { return }
        samples = Array(samples.suffix(1)) + [(at: now, index: group.raft.core.lastIndex)]
    }

    // MARK: - This group

    private func describe(_ call: any ServiceCall, _ request: DescribeGroupRequest) {
        guard !request.movingNamespaces.isEmpty else { return call.respond(description) }
        // A new leader may not have applied the entry that made a namespace.
        group.readBarrier { [self] result in
            if case .failure(let error) = result { return call.fail(error) }
            let names = Set(request.movingNamespaces.map { UTF8Key($0) })
            let moving = group.raft.machine.ownedNamespaces.filter { names.contains(UTF8Key($0.name)) }
            let found = Set(moving.map { UTF8Key($0.name) })
            if let missing = request.movingNamespaces.first(where: { !found.contains(UTF8Key($0)) }) {
                return call.fail(
                    .notFound,
                    "group \(group.id) has no namespace '\(missing.prefix(256))': 'raftoral group list' shows where each is"
                )
            }
            if request.halves, let small = moving.first(where: { $0.halved == nil }) {
                return call.fail(
                    .failedPrecondition,
                    "group \(group.id) has the smallest possible range of '\(small.name)': halve it in another group")
            }
            if let obstacle = group.raft.machine.obstacle(
                toMoving: request.halves ? moving.compactMap(\.halved) : moving)
            {
                return call.fail(.failedPrecondition, obstacle)
            }
            call.respond(description)
        }
    }

    private var description: DescribeGroupResponse {
        let summary = GroupSummary(
            groupID: group.id, namespaces: group.raft.machine.ownedNamespaces, leaderNodeID: group.leader,
            status: cluster.status(of: group.raft), storedByteCount: cluster.disk.reserve.storeByteCount,
            entriesPerSecond: entriesPerSecond,
            clockSkewMilliseconds: group.leadMilliseconds)
        let plan = state.plan(from: group.id)
        return DescribeGroupResponse(
            summary: summary, milliseconds: group.milliseconds, plannedGroupID: plan?.groupID ?? 0,
            split: plan.map { progress(of: $0) })
    }

    private var entriesPerSecond: UInt64 {
        let last = group.raft.core.lastIndex
        guard let first = samples.first, last > first.index else { return 0 }
        let entryCount: UInt64 = last - first.index
        return entryCount * 1_000 / max(1_000, (node.clock.now - first.at) / 1_000_000)
    }

    private func progress(of plan: GroupRecord) -> SplitProgress {
        let (size, split) = (cluster.disk.reserve.storeByteCount, group.raft.machine.split)
        var progress = SplitProgress(isFrozen: split?.plan == plan.groupID && split?.phase == .frozen)
        progress.wait = group.raft.machine.wait(beforeMoving: plan.namespaces) ?? ""
        for founder in plan.founders {
            let match = group.raft.progress(of: founder)?.match ?? 0
            let hasImage = progress.isFrozen || match > 0
            progress.byteCount += size
            progress.copiedByteCount += hasImage ? size : min(size, images.fetchedByteCount(by: founder, group.id))
            let isNear = hasImage && match + node.limits.node.caughtUpEntryCount >= group.appliedIndex
            if progress.isFrozen || isNear && cluster.peers.isAlive(founder, node.clock.now) {
                progress.caughtUpNodeIDs.append(founder)
            }
        }
        return progress
    }

    // MARK: - All groups

    private func list(_ call: any ServiceCall, _ request: ListGroupsRequest) {
        let id = request.groupID
        if id == 0 {
            let shown = state.groups.filter { $0.exists || !$0.isSettled }.map(\.groupID)
            return answer(call, with: Set(shown + [.firstWorkflows]).ordered())
        }
        if id == .firstWorkflows || state.record(of: id) != nil { return answer(call, with: [id]) }
        // Another node may have made the group a moment ago.
        cluster.membershipGroup.readBarrier { [self] result in
            if case .failure(let error) = result { return call.fail(error) }
            guard state.record(of: id) != nil else { return call.fail(.notFound, state.obstacle(toUsing: id) ?? "") }
            answer(call, with: [id])
        }
    }

    private func answer(_ call: any ServiceCall, with ids: [GroupID]) {
        let (state, members) = (state, cluster.clusterMembers)
        let respond = { (answers: [GroupID: GroupSurvey.Description]) in
            call.respond(ListGroupsResponse(groups: ids.map { Self.summary(of: $0, state, answers) }, members: members))
        }
        guard !members.isEmpty else { return call.fail(.unavailable, "node \(node.id) has not caught up yet") }
        let asked = ids.compactMap { id -> GroupID? in
            guard let record = state.record(of: id), !record.exists else { return id }
            return record.phase == .planned ? record.sourceGroupID : nil
        }
        cluster.survey.describe(Set(asked), completion: respond)
    }

    private static func summary(
        of id: GroupID, _ state: MembershipState, _ answers: [GroupID: GroupSurvey.Description]
    ) -> GroupSummary {
        let record = state.record(of: id) ?? GroupRecord(groupID: id, phase: .serving)
        var summary = GroupSummary(groupID: id, namespaces: state.claims(of: id)?.namespaces ?? record.namespaces)
        var split = SplitProgress()
        switch answers[record.phase == .planned ? record.sourceGroupID : id] {
        case .success(let answer)? where record.exists: summary = answer.summary
        case .success(let answer)?: if answer.plannedGroupID == id { split = answer.split ?? split }
        case .failure(let status)?: summary.problem = status.message
        case nil: break
        }
        summary.phase = record.phase
        summary.nodeIDs = record.exists ? state.members(of: id).map(\.nodeID) : record.founders
        (split.sourceGroupID, split.isSettled) = (record.sourceGroupID, record.isSettled)
        split.abortReason = record.abortReason
        summary.split = record.isSplit ? split : nil
        return summary
    }
}
