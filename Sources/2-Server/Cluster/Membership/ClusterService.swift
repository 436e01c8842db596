import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft
import RaftoralRouter
import RaftoralTransport

/// `raftoral.ClusterService`: joining, and what operators ask.
struct ClusterService {
    let node: NodeContext
    let groups: [RaftGroup]
    let membershipGroup: LocalGroup
    let peers: PeerTable
    let disk: DiskMonitor
    let reconciler: MembershipReconciler
    let survey: GroupSurvey

    /// The address and the request id of a joining node.
    static let textByteCountMax = 512
    static let groupsRefusal = "non-voters, spare nodes and groups need an upgrade of all members: upgrade them first"

    func register(on router: Router) {
        survey.router = router
        router.relay.ownID = node.id
        router.relay.address = { [peers] in peers.isMember($0) ? peers.address(of: $0) : nil }
        router.serve { (call, request: DiscoveryRequest) in
            var answer = discoveryResponse
            if request.listsContacts, !node.configuration.injectedBugs.contains(.listsNoContacts) {
                answer.contacts = peers.contacts
            }
            call.respond(answer)
        }
        router.serve { (call, request: ClusterStatusRequest) in
            guard request.allGroups, !peers.membership.isUndivided else { return call.respond(status) }
            survey.complete(status) { call.respond($0) }
        }
        router.serve(join)
        router.serve(remove(_:_:))
        router.serve(transferLeader)
    }

    func join(_ call: any ServiceCall, _ request: JoinRequest) {
        guard let address = HostPort(request.address), address.port != 0 else {
            return call.fail(.invalidArgument, "address '\(request.address.prefix(256))' is not HOST:PORT")
        }
        // Both stay in the directory permanently.
        guard request.address.utf8.count <= Self.textByteCountMax, request.requestID.utf8.count <= Self.textByteCountMax
        else {
            return call.fail(.invalidArgument, "address or request_id has more than \(Self.textByteCountMax) bytes")
        }
        guard call.accept(unless: Self.placementProblem(of: request)) else { return }
        let isPlain =
            !request.isNonVoter && !request.isSpare && !request.refoundsGroup && request.groupID <= .firstWorkflows
        guard isPlain || peers.membership.rules.hasGroups else {
            // A node that has just joined does not know the level yet.
            return call.fail(
                peers.membership.state.members.isEmpty ? .unavailable : .failedPrecondition, Self.groupsRefusal)
        }
        // The entry may be proposed twice, after a change of the leader: without an id it would add two members.
        let requestID = request.requestID.isEmpty ? node.makeRequestID() : request.requestID
        let add = MembershipCommand.Add(
            address: address.description, nodeID: request.nodeID, requestID: requestID,
            aboveNodeID: request.highestKnownNodeID, protocolLevel: request.protocolLevel,
            isNonVoter: request.isNonVoter, zone: request.zone, isSpare: request.isSpare,
            groupID: request.groupID)
        guard request.refoundsGroup else { return admit(.add(add), call) }
        let refounding = MembershipCommand.refoundGroup(.init(member: add, origin: request.origin))
        if peers.membership.hasJoined(requestID) { return admit(refounding, call) }
        survey.describePatiently(request.groupID) { result in
            guard !call.isCancelled else { return }
            guard case .success(let answer) = result else { return admit(refounding, call) }
            call.fail(
                .failedPrecondition,
                "group \(request.groupID) works, with node \(answer.summary.leaderNodeID) as its leader: to add a node, "
                    + "start an empty one with --group \(request.groupID); to replace the group's data, stop its nodes first"
            )
        }
    }

    private static func placementProblem(of request: JoinRequest) -> String? {
        if request.origin.utf8.count > textByteCountMax { return "origin has more than \(textByteCountMax) bytes" }
        if request.isSpare, request.groupID != 0 { return "a spare node is in no group: set is_spare or group_id" }
        if request.refoundsGroup, request.isNonVoter {
            return "the first node of a group votes: leave is_non_voter out"
        }
        return request.zone.isEmpty ? nil : NodeConfiguration.problem(withZone: request.zone)
    }

    private func admit(_ command: MembershipCommand, _ call: any ServiceCall) {
        change(command, call) { result in
            guard case .added(let id) = result else { return nil }
            return JoinResponse(
                nodeID: id, clusterID: node.clusterID, members: clusterMembers,
                groupIDs: peers.membership.member(id)?.groupIDs ?? [.membership]
            ).encoded()
        }
    }

    /// Only the leader of group 0 hears of all the others, and can tell who lives.
    func remove(_ call: any ServiceCall, _ request: RemoveRequest) {
        let timeout = Nanoseconds.milliseconds(node.limits.node.proposalTimeoutMilliseconds)
        remove(call, request, until: node.clock.now + timeout)
    }

    private func remove(_ call: any ServiceCall, _ request: RemoveRequest, until deadline: Nanoseconds) {
        if membershipGroup.isLeader { return removeAsLeader(call, request) }
        guard !request.isForwarded else {
            return call.fail(.unavailable, "node \(node.id) does not lead group 0 any more")
        }
        guard let leader = peers.address(of: membershipGroup.leader) else {
            return retry(call, request, until: deadline, "group 0 has no leader")
        }
        let client = node.client(of: membershipGroup.leader, at: leader)
        var forwarded = request
        forwarded.isForwarded = true
        let left = max(1, deadline &- min(deadline, node.clock.now))
        client.call(ClusterServicePath.remove, forwarded, RemoveResponse.self, timeout: left) { result in
            client.close()
            switch result {
            case .success(let response): call.respond(response)
            case .failure(let status) where status.code == .unavailable:
                retry(call, request, until: deadline, status.message)
            case .failure(let status): call.fail(status)
            }
        }
    }

    /// The pause before a node tries again to change the membership.
    static let retryPause = Nanoseconds.milliseconds(100)

    private func retry(_ call: any ServiceCall, _ request: RemoveRequest, until deadline: Nanoseconds, _ reason: String)
    {
        guard node.phase == .running, node.clock.now + Self.retryPause < deadline else {
            return call.fail(.unavailable, reason)
        }
        _ = node.clock.schedule(after: Self.retryPause) { remove(call, request, until: deadline) }
    }

    private func removeAsLeader(_ call: any ServiceCall, _ request: RemoveRequest) {
        let state = peers.membership.state
        guard !request.isForced, !state.isUndivided, let id = state.group(ofNode: request.nodeID), id != .spare,
            id != state.group(ofNode: node.id)
        else { return removeAsLeader(call, request, other: nil) }
        survey.call(ClusterStatusRequest(), in: id) { result in
            guard membershipGroup.isLeader else {
                return call.fail(.unavailable, "node \(node.id) does not lead group 0 any more")
            }
            let replicas = (try? result.get())?.groups.first { $0.groupID == id }?.replicas ?? []
            var voters = replicas.filter(\.isVoter).map(\.nodeID)
            if voters.isEmpty { voters = state.members(of: id).filter { !$0.isNonVoter }.map(\.nodeID) }
            removeAsLeader(call, request, other: (id, ConfState(voters: voters)))
        }
    }

    private func removeAsLeader(
        _ call: any ServiceCall, _ request: RemoveRequest, other: (id: GroupID, configuration: ConfState)?
    ) {
        if request.isOnlyIfSilent, peers.membership.member(request.nodeID) != nil, !isSilent(request.nodeID) {
            // It may have ended a moment ago: the caller tries again.
            return call.fail(.unavailable, "node \(request.nodeID) still runs")
        }
        if !request.isForced, peers.membership.member(request.nodeID) != nil,
            let (group, forecast) = reconciler.groupThatWouldStop(without: request.nodeID, other: other)
        {
            return call.fail(
                .failedPrecondition,
                "without node \(request.nodeID) group \(group) would have \(forecast.living) living voters of "
                    + "\(forecast.staying), too few to go on: bring the others back or remove those that are dead first"
            )
        }
        // Only a repair asks for silence. Its node drops its data next, and with that the knowledge of its group.
        let keepsVacancy = request.isOnlyIfSilent && !peers.membership.isUndivided
        change(.remove(MembershipCommand.Remove(nodeID: request.nodeID, keepsVacancy: keepsVacancy)), call) { result in
            result == .done ? RemoveResponse().encoded() : nil
        }
    }

    private func isSilent(_ member: NodeID) -> Bool {
        let now = node.clock.now
        // A new leader has to hear of everybody first.
        let isSettled = now >= membershipGroup.leadingSince + .milliseconds(node.limits.node.ownerFailureMilliseconds)
        return isSettled && !peers.isAlive(member, now)
    }

    func change(
        _ command: MembershipCommand, _ call: any ServiceCall, response: @escaping (MembershipResult) -> [UInt8]?
    ) {
        membershipGroup.propose(command) { outcome in
            switch outcome {
            case .success(let result):
                if let bytes = response(result) { call.respond(bytes) } else { call.fail(result.status) }
            case .failure(let failure): call.fail(failure)
            }
        }
    }

    func transferLeader(_ call: any ServiceCall, _ request: TransferLeaderRequest) {
        let state = peers.membership.state
        if !state.isUndivided, state.workflowGroups.contains(request.groupID), !call.isForwarded,
            groups[request.groupID] == nil
        {
            return survey.call(request, in: request.groupID) { call.complete($0) }
        }
        guard request.groupID != .spare, let group = groups[request.groupID] else {
            return call.fail(.notFound, "there is no group \(request.groupID)")
        }
        guard group.configuration.voters.contains(request.nodeID) else {
            return call.fail(.failedPrecondition, "node \(request.nodeID) is not a voter of group \(request.groupID)")
        }
        group.core.transferLeadership(to: request.nodeID)
        node.requestTurn()
        call.respond(TransferLeaderResponse())
    }
}

extension MembershipResult {
    /// For results that are not the answer that was asked for.
    fileprivate var status: GRPCStatus {
        switch self {
        case .idInUse(let id):
            GRPCStatus(code: .alreadyExists, message: "node id \(id) is, or was, a member; ids are never used twice")
        case .unknownNode(let id): GRPCStatus(code: .notFound, message: "there is no node \(id) in the cluster")
        case .lastNode: GRPCStatus(code: .failedPrecondition, message: "the last node cannot be removed")
        case .lastVoter:
            GRPCStatus(.failedPrecondition, "only nodes with --non-voter would remain: restart one without it first")
        case .idsExhausted:
            GRPCStatus(code: .invalidArgument, message: "node ids go up to \(MembershipMachine.highestAssignableID)")
        case .protocolTooOld(let needed):
            GRPCStatus(
                code: .failedPrecondition,
                message: "the joiner's program is too old: the cluster is at protocol level \(needed)")
        case .refused(let reason): GRPCStatus(.failedPrecondition, reason)
        case .added, .group, .done: GRPCStatus(code: .internalError, message: "unexpected result \(self)")
        }
    }
}

extension ClusterService {
    var discoveryResponse: DiscoveryResponse {
        let leader = membershipGroup.leader
        return DiscoveryResponse(
            nodeID: node.id, role: membershipGroup.raft.role,
            highestKnownNodeID: max(peers.membership.state.highestNodeID, node.id), address: node.address.description,
            clusterID: node.clusterID, leaderNodeID: leader, leaderAddress: peers.address(of: leader)?.description ?? ""
        )
    }

    var status: ClusterStatusResponse {
        ClusterStatusResponse(
            nodeID: node.id, clusterID: node.clusterID, address: node.address.description, version: Version.text,
            members: clusterMembers, groups: groups.filter { $0.id != .spare }.map { status(of: $0) },
            protocolLevel: peers.membership.state.protocolLevel,
            isDevelopment: node.configuration.isForDevelopment)
    }

    var clusterMembers: [ClusterMember] {
        let now = node.clock.now
        return peers.membership.state.members.map {
            ClusterMember(
                nodeID: $0.nodeID, address: $0.address, protocolLevel: $0.protocolLevel,
                diskProblem: disk.problem(of: $0.nodeID, now) ?? "", isNonVoter: $0.isNonVoter,
                successorNodeID: $0.successorNodeID, givenZone: $0.givenZone, isSpare: $0.isSpare,
                otherGroupID: $0.otherGroupID,
                plannedGroupID: $0.isSpare ? peers.membership.state.plan(ofNode: $0.nodeID)?.groupID ?? 0 : 0)
        }
    }

    func status(of group: RaftGroup) -> GroupStatus {
        let now = node.clock.now
        let progress = Dictionary(uniqueKeysWithValues: group.core.status.progress.map { ($0.id, $0) })
        let replicas = group.members.map { member in
            let silence = peers.lastHeard[member].map { Int64((now &- $0) / 1_000_000) } ?? -1
            return GroupReplica(
                nodeID: member, isVoter: group.configuration.voters.contains(member),
                matchIndex: progress[member]?.match
                    ?? (member == node.id && group.ownPlan != nil ? group.storedIndex : 0),
                isRecentlyActive: member == node.id || progress[member]?.recentActive ?? false,
                lastContactMilliseconds: member == node.id ? 0 : silence, isConnected: peers.isConnected(member, now),
                isCutOff: peers.isCutOff(member, from: group, now),
                isUnlinked: group.isVoter && peers.isUnlinked(member, now))
        }
        return GroupStatus(
            groupID: group.id, role: group.role, term: group.core.term, leaderNodeID: group.leader,
            commitIndex: group.core.commitIndex, appliedIndex: group.appliedIndex, firstIndex: group.log.firstIndex,
            lastIndex: group.core.lastIndex, appliedDigest: String(group.appliedDigest, radix: 16), replicas: replicas,
            viewerNodeID: node.id, isStalled: disk.stalls(group))
    }
}
