import RaftoralBase
import RaftoralMessages
import RaftoralSimulator
import RaftoralTransport

/// The cluster grows to three voters and a non-voter, moves its leaders, loses its majority, and shrinks again.
struct NodeMemberDrill {
    private final class HealthWatch {
        private(set) var heard: [HealthCheckResponse.ServingStatus] = []
        private(set) var end: GRPCCode?
        let channel: GRPCChannel
        private let stream: ClientStream

        init(of service: String, _ channel: GRPCChannel) {
            (self.channel, stream) = (channel, channel.stream(HealthPath.watch))
            stream.onMessage = { [weak self] bytes in
                if let answer = try? HealthCheckResponse(decoding: Array(bytes)) { self?.heard.append(answer.status) }
            }
            stream.onEnd = { [weak self] status, _ in self?.end = status.code }
            _ = stream.send(HealthCheckRequest(service: service).encoded())
            stream.halfClose()
        }
    }

    let console: NodeConsole

    private var views: NodeViews { NodeViews(console: console) }

    func play() async throws {
        let (cluster, first) = (console.cluster, console.running)
        let last = RemoveRequest(nodeID: console.id(first[0]), isForced: true)
        if first.count == 1 { try await console.refuse(last, .failedPrecondition) }
        let reader = cluster.addMember()
        reader.isNonVoter = true
        try await console.start([reader])
        if first.count == 1 { try await console.refuse(last, .failedPrecondition) }
        let added = (first.count..<3).map { _ in cluster.addMember() }
        try await console.start(added)
        try await views.check()
        try await checkRefusals(nonVoter: console.id(reader))
        let voters = (first + added).shuffled(using: &console.client.random)
        try await transfer(.membership, to: voters[1])
        try await transfer(.firstWorkflows, to: voters[2])
        try await transfer(.firstWorkflows, to: voters[0])
        try await console.kill([voters[2]])
        try await views.check()
        try await console.refuse(RemoveRequest(nodeID: console.id(voters[0])), .failedPrecondition)
        try await watch(voters[0], without: voters[1], returning: voters[2])
        for member in added + [reader] { try await console.remove(member) }
        try await views.check()
        try await console.ask(RemoveRequest(nodeID: console.id(reader)))
        try await console.refuse(joining("new:7000", as: console.id(reader)), .alreadyExists)
    }

    private func joining(_ address: String, as id: NodeID = 0) -> JoinRequest {
        JoinRequest(address: address, nodeID: id, protocolLevel: Version.protocolLevel)
    }

    private func checkRefusals(nonVoter: NodeID) async throws {
        try await console.refuse(HealthCheckRequest(service: "none"), .notFound)
        try await console.refuse(TransferLeaderRequest(groupID: 9, nodeID: 1), .notFound)
        try await console.refuse(TransferLeaderRequest(groupID: 1, nodeID: nonVoter), .failedPrecondition)
        try await console.refuse(TransferLeaderRequest(groupID: 0, nodeID: 99), .failedPrecondition)
        try await console.refuse(RemoveRequest(nodeID: 99), .notFound)
        try await console.refuse(
            RemoveRequest(nodeID: nonVoter, isOnlyIfSilent: true), .unavailable, at: views.leader(of: .membership))
        try await console.refuse(StopClusterRequest(clusterID: "another"), .failedPrecondition)
        for address in ["", "new:0"] { try await console.refuse(joining(address), .invalidArgument) }
        try await console.refuse(joining("new:7000", as: nonVoter), .alreadyExists)
        try await console.refuse(
            JoinRequest(address: "new:7000", protocolLevel: Version.protocolLevel - 1), .failedPrecondition)
    }

    private func transfer(_ group: GroupID, to member: SimulatedMember) async throws {
        let other: GroupID = group == .membership ? .firstWorkflows : .membership
        let bystander = views.leader(of: other)?.host
        try await console.eventually {
            try await console.ask(TransferLeaderRequest(groupID: group, nodeID: console.id(member)))
            try await console.client.sleep(milliseconds: 300)
            try console.equal("the leader of group \(group)", views.leader(of: group)?.host, member.host)
        }
        try console.equal("the leader of group \(other)", views.leader(of: other)?.host, bystander)
    }

    /// A watch hears each change once: the loss of the majority, its return, and the shutdown.
    private func watch(_ member: SimulatedMember, without partner: SimulatedMember, returning third: SimulatedMember)
        async throws
    {
        let watch = HealthWatch(of: "", console.connect(to: member))
        let unknown = HealthWatch(of: "none", console.connect(to: member))
        defer { for each in [watch, unknown] { each.channel.close() } }
        func hear(_ status: HealthCheckResponse.ServingStatus) async throws {
            try await console.eventually {
                try console.equal("the last news of a health watch", watch.heard.last, status)
            }
        }
        try await hear(.serving)
        try await console.kill([partner])
        try await hear(.notServing)
        try await console.expectHealth(.notServing, of: member)
        try await console.eventually {
            try views.expectMetrics(["node_ready": 0, "raft_has_leader{group=\"1\"}": 0], of: member)
            let report = try await console.ask(GetOverviewRequest(), at: member).cluster
            try console.equal("the report of a lost majority", report.health == .down && report.lacksMajority, true)
        }
        try await console.start([partner, third])
        try await hear(.serving)
        try await console.operate(member.shutDown)
        try await hear(.notServing)
        try await console.eventually { try console.equal("the end of a health watch", watch.end, .unavailable) }
        try console.equal(
            "a repetition in \(watch.heard)", zip(watch.heard, watch.heard.dropFirst()).contains { $0 == $1 }, false)
        try console.equal("the news of an unknown service", unknown.heard, [.serviceUnknown])
        try await console.eventually { try await console.expectHealth(.serving, of: member) }
    }
}
