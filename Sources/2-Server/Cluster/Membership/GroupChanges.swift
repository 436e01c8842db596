import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport

/// The calls of `raftoral.GroupService` that change groups. They only record a wish in group 0, and the nodes carry it out.
struct GroupChanges {
    /// The nodes of a new group, unless the caller names them.
    private static let founderCount = 3
    /// The namespaces that one split moves.
    static let movingNamespaceCountMax = 1024
    /// A change of the groups waits so long for nodes that are starting, and for a split that is ending.
    private static let patienceMilliseconds: UInt64 = 3_000

    let cluster: ClusterService

    private var node: NodeContext { cluster.node }
    private var state: MembershipState { cluster.peers.membership.state }

    func register(on router: Router) {
        router.serve(add)
        router.serve(split)
        router.serve(abort)
        router.serve(assign)
        router.serve { [unowned router] in remove($0, $1, router) }
    }

    private func add(_ call: any ServiceCall, _ request: AddGroupRequest) {
        let wish = Wish(requestID: request.requestID, nodeIDs: request.nodeIDs)
        found(call, wish) { AddGroupResponse(groupID: $0.groupID, nodeIDs: $0.founders).encoded() }
    }

    private func split(_ call: any ServiceCall, _ request: SplitGroupRequest) {
        guard (1...Self.movingNamespaceCountMax).contains(request.namespaces.count) else {
            return call.fail(.invalidArgument, "a split moves from 1 to \(Self.movingNamespaceCountMax) namespaces")
        }
        let wish = Wish(
            requestID: request.requestID, nodeIDs: request.nodeIDs, source: request.groupID,
            namespaces: request.namespaces, halves: request.halves)
        found(call, wish) { SplitGroupResponse(groupID: $0.groupID, nodeIDs: $0.founders).encoded() }
    }

    private func abort(_ call: any ServiceCall, _ request: AbortSplitRequest) {
        let id = request.groupID
        readMembership(call) {
            guard let plan = state.groups.last(where: { $0.isSplit && ($0.groupID == id || $0.sourceGroupID == id) })
            else { return call.fail(.notFound, "group \(id) has no split: 'raftoral group list' shows the groups") }
            let decision = MembershipCommand.DecideSplit(groupID: plan.groupID, abortReason: "an operator aborted it")
            cluster.membershipGroup.propose(.decideSplit(decision)) { outcome in
                if case .failure(let error) = outcome { return call.fail(error) }
                guard state.record(of: plan.groupID)?.phase == .aborted else {
                    return call.fail(
                        .failedPrecondition,
                        "the split is committed and cannot be undone: group \(plan.groupID) has its namespaces")
                }
                call.respond(AbortSplitResponse(groupID: plan.groupID))
            }
        }
    }

    private func assign(_ call: any ServiceCall, _ request: AssignNodeRequest) {
        attempt(call, until: patience) { live, refuse in
            if state.group(ofNode: request.nodeID) != request.groupID,
                let obstacle = obstacle(toTaking: request.nodeID, live)
            {
                return refuse(obstacle)
            }
            let command = MembershipCommand.AssignNode(nodeID: request.nodeID, groupID: request.groupID)
            cluster.change(.assignNode(command), call) { $0 == .done ? AssignNodeResponse().encoded() : nil }
        }
    }

    private func remove(_ call: any ServiceCall, _ request: RemoveGroupRequest, _ router: Router) {
        let id = request.groupID
        attempt(call, until: patience) { _, refuse in
            if state.record(of: id)?.phase == .removed { return call.respond(RemoveGroupResponse()) }
            if let obstacle = state.obstacle(toRetiring: id) { return refuse(obstacle) }
            router.call(CloseGroupRequest(groupID: id), in: .firstWorkflows, timeout: nil) { result in
                switch result {
                case .success(let closed):
                    cluster.change(.removeGroup(.init(groupID: id, milliseconds: closed.milliseconds)), call) {
                        $0 == .done ? [] : nil
                    }
                case .failure(let status): call.fail(status)
                }
            }
        }
    }

    // MARK: - New groups

    private struct Wish {
        var requestID: String
        var nodeIDs: [NodeID]
        /// Nil for an empty group.
        var source: GroupID?
        var namespaces: [String] = []
        var halves = false
    }

    private func found(_ call: any ServiceCall, _ wish: Wish, response: @escaping (GroupRecord) -> [UInt8]) {
        guard call.accept(unless: problem(with: wish)) else { return }
        // The entry may be proposed twice, after a change of the leader.
        let requestID = wish.requestID.isEmpty ? node.makeRequestID() : wish.requestID
        let deadline = patience
        attempt(call, until: deadline) { live, refuse in
            if let known = state.record(ofRequest: requestID) { return call.respond(response(known)) }
            // A node that lags for a moment must not cost the group a zone, so the call first waits for the best nodes.
            let candidates = node.clock.now < deadline ? Set(state.members.map(\.nodeID)) : live
            let founders = wish.nodeIDs.isEmpty ? pickFounders(candidates) : wish.nodeIDs
            if let obstacle = obstacle(to: wish, founders, live) { return refuse(obstacle) }
            let question = DescribeGroupRequest(movingNamespaces: wish.namespaces, halves: wish.halves)
            cluster.survey.call(question, in: wish.source ?? .firstWorkflows) { result in
                switch result {
                case .failure(let status) where status.code == .failedPrecondition: refuse(status.message)
                case .failure(let status): call.fail(status)
                case .success(let answer):
                    cluster.change(command(for: wish, requestID, founders, answer), call) { _ in
                        state.record(ofRequest: requestID).map(response)
                    }
                }
            }
        }
    }

    private func command(
        for wish: Wish, _ requestID: String, _ founders: [NodeID], _ asked: DescribeGroupResponse
    ) -> MembershipCommand {
        guard let source = wish.source else {
            return .addGroup(
                MembershipCommand.AddGroup(
                    requestID: requestID, founders: founders, seed: node.makeSecretWord(),
                    firstMilliseconds: asked.milliseconds))
        }
        let names = Set(wish.namespaces.map { UTF8Key($0) })
        let places = asked.summary.namespaces.filter { names.contains(UTF8Key($0.name)) }
        return .planSplit(
            MembershipCommand.PlanSplit(
                requestID: requestID, sourceGroupID: source, founders: founders,
                namespaces: wish.halves ? places.compactMap(\.halved) : places))
    }

    private func problem(with wish: Wish) -> String? {
        let (byteCountMax, countMax) = (ClusterService.textByteCountMax, node.limits.node.voterCountMax)
        if wish.requestID.utf8.count > byteCountMax { return "request_id has more than \(byteCountMax) bytes" }
        if wish.nodeIDs.count > countMax {
            return "a group begins with at most \(countMax) nodes: further ones join it with --group"
        }
        return Set(wish.nodeIDs).count == wish.nodeIDs.count ? nil : "a node is named twice: name each once"
    }

    private func pickFounders(_ live: Set<NodeID>) -> [NodeID] {
        let free = state.members.filter { !$0.isNonVoter && obstacle(toTaking: $0.nodeID, live) == nil }
        return Placement(free).pick(Self.founderCount, of: free.map(\.nodeID))
    }

    private func obstacle(to wish: Wish, _ founders: [NodeID], _ live: Set<NodeID>) -> String? {
        if let source = wish.source, let obstacle = state.obstacle(toSplitting: source) { return obstacle }
        if wish.nodeIDs.isEmpty, founders.count < Self.founderCount {
            return
                "a new group needs \(Self.founderCount) spare nodes that run, and the cluster has \(founders.count): "
                + "start more with 'raftoral serve --spare --peers ADDRESS'"
        }
        return founders.compactMap { obstacle(toTaking: $0, live) }.first
    }

    private func obstacle(toTaking spare: NodeID, _ live: Set<NodeID>) -> String? {
        state.obstacle(toTaking: spare)
            ?? (live.contains(spare) ? nil : "node \(spare) does not answer: start it, or name another")
    }

    // MARK: - Attempts

    private var patience: Nanoseconds { node.clock.now + .milliseconds(Self.patienceMilliseconds) }

    private func readMembership(_ call: any ServiceCall, then body: @escaping () -> Void) {
        cluster.membershipGroup.readBarrier { result in
            if case .failure(let error) = result { call.fail(error) } else if !call.isCancelled { body() }
        }
    }

    /// Runs `body` with the members that answer and know the present membership. A refusal before `deadline` runs it again.
    private func attempt(
        _ call: any ServiceCall, until deadline: Nanoseconds,
        _ body: @escaping (_ live: Set<NodeID>, _ refuse: @escaping (String) -> Void) -> Void
    ) {
        let refuse = { (reason: String) -> Void in
            guard node.clock.now < deadline else { return call.fail(.failedPrecondition, reason) }
            _ = node.clock.schedule(after: ClusterService.retryPause) { attempt(call, until: deadline, body) }
        }
        readMembership(call) {
            let index = cluster.membershipGroup.appliedIndex
            let recent = 0..<Int64(clamping: node.limits.node.ownerFailureMilliseconds)
            cluster.survey.askMembershipLeader(cluster.status) { leaders in
                guard let replicas = leaders?.groups.first?.replicas else {
                    return call.fail(.unavailable, "the leader of group 0 does not answer: try again")
                }
                let live = replicas.filter { $0.matchIndex >= index && recent.contains($0.lastContactMilliseconds) }
                body(Set(live.map(\.nodeID)), refuse)
            }
        }
    }
}
