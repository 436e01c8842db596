import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralProtobuf
import RaftoralStorage
import RaftoralTransport

// A node that becomes a member of a cluster.
extension NodeStarter {
    /// - Parameter id: nil to have one assigned.
    func join(_ advertised: HostPort, as id: NodeID?) async throws(NodeError) -> Cluster {
        let leftover = try openLeftover()
        let (found, discovery, deadline) = try await discover(advertised)
        let answer = try await askToJoin(found, advertised, as: id, discovery, deadline: deadline)
        return try await enter(answer, advertised, source: id == nil ? .assigned : .configured, leftover)
    }

    func enter(
        _ answer: JoinResponse, _ advertised: HostPort, source: NodeIDSource, _ leftover: OpenedStorage?
    ) async throws(NodeError) -> Cluster {
        let identity = NodeIdentity(
            clusterID: answer.clusterID, nodeID: answer.nodeID, incarnation: 0,
            advertisedAddress: advertised.description, groups: answer.groupIDs)
        try save(identity)
        report(.nodeID(answer.nodeID, assigned: source))
        let opened = if let leftover { leftover } else { try openStorage() }
        return try await serve(identity, advertised, opened, members: answer.members.count)
    }

    /// Asks the peers until one of them knows a leader, or time is up.
    func discover(
        _ advertised: HostPort
    ) async throws(NodeError) -> (found: [DiscoveredPeer], discovery: Discovery, deadline: Nanoseconds) {
        let peers = configuration.peers
        report(.discovering(peers: peers))
        let deadline = environment.clock.now + .seconds(configuration.discoveryTimeoutSeconds)
        let discovery = Discovery(environment: environment, limits: configuration.limits)
        let found = await discovery.ask(
            peers.filter { $0 != advertised }, until: deadline,
            report: { [report] answer in
                switch answer.result {
                case .success(let peer): report(.discovered(peer))
                case .failure(let status):
                    let reason = String(status.message.trimmingPrefix("\(answer.peer): "))
                    report(.discoveryFailed(peer: answer.peer, reason: reason))
                }
            },
            isEnough: { $0.contains { $0.role == .leader || $0.leaderAddress != nil } })
        guard !found.isEmpty else {
            throw .noPeersFound(peers: peers, timeoutSeconds: configuration.discoveryTimeoutSeconds)
        }
        guard Set(found.map(\.clusterID)).count == 1 else {
            throw .joinRefused(reason: "the peers belong to different clusters")
        }
        return (found, discovery, deadline)
    }

    /// What an interrupted bootstrap has left is the beginning of another cluster. It is refused before anything is
    /// asked or saved: afterwards the directory would count as that of a member.
    func openLeftover() throws(NodeError) -> OpenedStorage? {
        guard dataDirectory.identity != nil else { return nil }
        let opened = try openStorage()
        // A bootstrap writes this state first.
        let saved = try loadState(of: .membership)
        guard opened.recovered.isEmpty, saved == nil else {
            throw .joinRefused(
                reason: "\(configuration.dataDirectory) holds the beginning of another cluster: give a new --data-dir")
        }
        return opened
    }

    /// Any member puts the request through the log; the leader is asked first, because it is nearest to it.
    func askToJoin(
        _ found: [DiscoveredPeer], _ advertised: HostPort, as id: NodeID?, _ discovery: Discovery,
        deadline: Nanoseconds
    ) async throws(NodeError) -> JoinResponse {
        try await configuration.refuseOutside(found.compactMap(\.leaderAddress), environment)
        // Kept before the first call: whoever asks again after a lost answer, or after a crash, is the same joiner.
        let token: String
        do { token = try dataDirectory.joinToken(or: makeToken()) } catch { throw .storage(error) }
        let request = JoinRequest(
            address: advertised.description, nodeID: id ?? .none, requestID: token,
            highestKnownNodeID: NodeID(nextNodeID(found).rawValue - 1), protocolLevel: configuration.protocolLevel,
            isNonVoter: configuration.isNonVoter, zone: configuration.zone ?? "", isSpare: configuration.isSpare,
            groupID: configuration.group ?? 0)
        return try await ask(
            found, ClusterServicePath.join, request, JoinResponse.self, discovery, deadline: deadline
        ) { status, target in
            if status.code == .alreadyExists { return .nodeIDExists(request.nodeID, peer: target.description) }
            return .joinRefused(reason: status.message)
        }
    }

    /// Asks one peer after the other, as `joinTargets` has them, until one answers; what cannot pass by itself is reported by
    /// `failure`.
    func ask<Request: WireMessage, Response: WireMessage>(
        _ found: [DiscoveredPeer], _ path: String, _ request: Request, _ type: Response.Type, _ discovery: Discovery,
        deadline: Nanoseconds, failure: (GRPCStatus, HostPort) -> NodeError
    ) async throws(NodeError) -> Response {
        let targets = joinTargets(found)
        var refusal: (status: GRPCStatus, target: HostPort)?
        var attempt = 0
        while true {
            let target = targets[attempt % targets.count]
            let timeout = Nanoseconds.milliseconds(configuration.limits.node.proposalTimeoutMilliseconds)
            let client = discovery.client(target)
            defer { client.close() }
            do throws(GRPCStatus) {
                return try await client.call(path, request, type, timeout: timeout)
            } catch {
                let isPassing = [.unavailable, .deadlineExceeded, .resourceExhausted].contains(error.code)
                // One peer's reason says more than the silence of the next.
                if error.code != .deadlineExceeded { refusal = (error, target) }
                guard isPassing, environment.clock.now < deadline else {
                    throw failure(refusal?.status ?? error, refusal?.target ?? target)
                }
            }
            attempt += 1
            await discovery.pause(Discovery.firstBackoff)
        }
    }
}
