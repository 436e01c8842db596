import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

// Calls that one node passes to another. With one group they go to the leader, without a `CallRouting`.
extension Router {
    func receive(_ call: any ServiceCall, forwarded: ForwardedCall) {
        if let relay = forwarded.routing?.relay, let groups {
            return groups.relay(call, forwarded, relay, now: environment.clock.now)
        }
        let route = forwardedRoutes[forwarded.method]
        // A large read waits for room on the connection, as that of a client does. Nothing else may run twice.
        if forwarded.routing == nil || route?.method.isRepeatable != true { call.forbidRepetition() }
        if let route, let routing = forwarded.routing, let groups {
            return groups.server.receive(call, forwarded, routing, route, self)
        }
        let call = RelayedCall(call, id: forwarded.callID, copy: forwarded.copy, isForwarded: true)
        guard let route,
            route.method.node == .leader || route.method.isHeartbeat || MemberRelay.paths.contains(route.method.path)
        else {
            return call.fail(.unimplemented, "\(forwarded.method.prefix(256)) is answered by every node")
        }
        do {
            try route.decode(forwarded.request).dispatch(call, by: self, byteCount: forwarded.request.count)
        } catch {
            call.fail(.invalidArgument, "\(error)")
        }
    }

    /// A lease must not wait for this node's disk. Among several groups, `RoutedCall` decides that.
    func forwardsHeartbeat(_ call: any ServiceCall) -> Bool {
        group.isSlow && !isAmongGroups && !call.isForwarded
    }

    /// Has the leader answer the call. Tries again with the next leader, as long as the caller waits.
    func forward<Request>(_ call: any ServiceCall, _ request: Request, _ route: Route<Request>) {
        // The node that was asked looks for the new leader.
        guard !call.isForwarded else { return call.fail(.unavailable, "this node does not lead any more") }
        guard !call.isCancelled else { return }
        guard group.isRunning else { return call.fail(CommandError.shuttingDown) }
        let call = call as? RelayedCall ?? RelayedCall(call, id: group.makeRequestID(), isForwarded: false)
        let retry = { [self] in
            _ = environment.clock.schedule(after: .milliseconds(20)) { [self] in
                resume(call, request, route)
            }
        }
        guard let address = group.leaderAddress else { return retry() }
        let now = environment.clock.now
        let timeout = call.deadline.map { $0 - min($0, now) } ?? .milliseconds(2 * limits.node.pollMilliseconds)
        let message = call.passOn(route.method.path, request.encoded())
        let forwarded = leaderChannels.call(
            RaftServicePath.forward, message.encoded(), to: group.leader, at: address, timeout: max(1, timeout)
        ) { result in
            switch result {
            case .success(let bytes):
                guard let answer = try? ForwardedAnswer(decoding: bytes) else {
                    return call.fail(.internalError, "the leader's answer cannot be read")
                }
                if call.isCancelled { route.abandon?(answer.response) }
                answer.give(to: call)
            case .failure(let status) where status.code == .unavailable: retry()
            case .failure(let status): call.fail(status)
            }
        }
        call.onCancel = { [weak forwarded] in forwarded?.cancel() }
    }

    /// Repeats a call that this node is still handling. The caller gets the leader's response if that comes first, but none of its errors.
    package func alsoAskLeader<Request: MethodRequest>(_ call: any ServiceCall, _ request: Request) {
        guard group.isRunning, let address = group.leaderAddress,
            let own = groups?.directory.ownGroup
        else { return }
        var routing = routing(toLeaderOf: .group(own), keepsTime: false)
        (routing.groupID, routing.clusterID, routing.principal) = (own, group.clusterID, call.principal)
        let message = ForwardedCall(method: Request.methodPath, request: request.encoded(), routing: routing)
        let timeout = Nanoseconds.milliseconds(limits.node.proposalTimeoutMilliseconds) + group.slack
        leaderChannels.call(RaftServicePath.forward, message.encoded(), to: group.leader, at: address, timeout: timeout)
        { result in
            guard let answer = try? ForwardedAnswer(decoding: result.get()), answer.hasCode(.ok),
                answer.detour == .noDetour
            else { return }
            call.respond(answer.response)
        }
    }

    /// Takes forwarded calls away from a former leader. One that has died says nothing, and a poll would wait there until its
    /// connection is found to be dead.
    package func follow(leader newLeader: NodeID) {
        guard newLeader != .none, newLeader != leader else { return }
        leader = newLeader
        leaderChannels.close()
    }

    /// Why calls do not reach the leader of this node's group.
    package var obstacleToForwarding: String? { forwarding.problem }

    /// The same, or why they do not reach a running node of another group.
    package var forwardingProblem: String? { forwarding.problem ?? groups?.replicas.problem }
}
