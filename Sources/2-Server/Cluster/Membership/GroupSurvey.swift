import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTransport

/// Asks the leaders of groups for what only they know. Nodes of different groups exchange nothing periodically: only the leader of
/// group 0 hears all of them.
final class GroupSurvey {
    typealias Description = Result<DescribeGroupResponse, GRPCStatus>

    /// A group that does not answer a question about its state within this time is shown without a leader.
    static let timeoutMilliseconds: UInt64 = 2_000
    /// How often a group whose nodes may still run is asked for its leader before a recovery replaces it.
    private static let leaderQuestionCountMax = 4

    private let node: NodeContext
    private let peers: PeerTable
    /// The router keeps the handlers that keep this.
    weak var router: Router?

    init(node: NodeContext, peers: PeerTable) { (self.node, self.peers) = (node, peers) }

    func call<Request: MethodRequest>(
        _ request: Request, in group: GroupID, completion: @escaping (Result<Request.Answer, GRPCStatus>) -> Void
    ) {
        guard let router, node.phase != .stopped else { return completion(.failure(CommandError.shuttingDown.status)) }
        if let obstacle = peers.membership.state.obstacle(toUsing: group) {
            return completion(.failure(GRPCStatus(.failedPrecondition, obstacle)))
        }
        _ = router.call(request, in: group, timeout: .milliseconds(Self.timeoutMilliseconds)) { result in
            guard case .failure(let status) = result, status.code == .deadlineExceeded else {
                return completion(result)
            }
            completion(.failure(GRPCStatus(.unavailable, "group \(group) does not answer: start its nodes")))
        }
    }

    func describe(_ groups: Set<GroupID>, completion: @escaping ([GroupID: Description]) -> Void) {
        var answers: [GroupID: Description] = [:]
        if groups.isEmpty { return completion(answers) }
        for group in groups.ordered() {
            call(DescribeGroupRequest(), in: group) { answer in
                answers[group] = answer
                if answers.count == groups.count { completion(answers) }
            }
        }
    }

    /// Outlasts an election or a short pause of the leader, unless all nodes of the group are known to have ended.
    func describePatiently(_ group: GroupID, completion: @escaping (Description) -> Void) {
        var possibleCount = 0
        for member in peers.membership.state.members(of: group) {
            guard let address = HostPort(member.address) else { continue }
            possibleCount += 1
            let client = NodeClient(
                environment: node.environment, limits: node.limits.wire, target: address,
                random: SeededRandom(seed: node.random.next()))
            client.call(
                ClusterServicePath.status, ClusterStatusRequest(), ClusterStatusResponse.self,
                timeout: .milliseconds(Self.timeoutMilliseconds)
            ) { result in
                client.close()
                if case .failure(let status) = result, status.code == .unavailable { possibleCount -= 1 }
            }
        }
        describe(group, times: Self.leaderQuestionCountMax, while: { possibleCount > 0 }, completion)
    }

    private func describe(
        _ group: GroupID, times: Int, while mayRun: @escaping () -> Bool, _ completion: @escaping (Description) -> Void
    ) {
        call(DescribeGroupRequest(), in: group) { [self] answer in
            guard case .failure = answer, times > 1, mayRun() else { return completion(answer) }
            describe(group, times: times - 1, while: mayRun, completion)
        }
    }

    /// The status of the leader of group 0; nil if it does not answer.
    /// - Parameter own: the status of this node.
    func askMembershipLeader(_ own: ClusterStatusResponse, completion: @escaping (ClusterStatusResponse?) -> Void) {
        let leader = own.groups.first?.leaderNodeID ?? NodeID.none
        if leader == node.id { return completion(own) }
        guard node.phase != .stopped, let address = peers.address(of: leader) else { return completion(nil) }
        peers.links.call(
            ClusterServicePath.status, ClusterStatusRequest().encoded(), to: leader, at: address,
            timeout: .milliseconds(Self.timeoutMilliseconds)
        ) { result in
            let status = try? ClusterStatusResponse(decoding: result.get())
            completion(status?.clusterID == own.clusterID && status?.groups.first?.role == .leader ? status : nil)
        }
    }

    /// Gives the status of this node all groups, each as its leader sees it if that answers.
    func complete(_ own: ClusterStatusResponse, completion: @escaping (ClusterStatusResponse) -> Void) {
        let ids = peers.membership.state.workflowGroups
        var (status, openCount) = (own, 2)
        status.groups = ([GroupID.membership] + ids).map { id in
            own.groups.first { $0.groupID == id } ?? GroupStatus(groupID: id)
        }
        let take = { (views: [GroupStatus]) in
            status.groups = status.groups.map { known in views.first { $0.groupID == known.groupID } ?? known }
            openCount -= 1
            if openCount == 0 { completion(status) }
        }
        describe(Set(ids)) { answers in take(ids.compactMap { try? answers[$0]?.get().summary.status }) }
        askMembershipLeader(own) { leaders in
            for (index, member) in own.members.enumerated() where member.diskProblem.isEmpty {
                status.members[index].diskProblem =
                    leaders?.members.first { $0.nodeID == member.nodeID }?.diskProblem ?? ""
            }
            take(Array((leaders?.groups ?? []).prefix(1)))
        }
    }
}
