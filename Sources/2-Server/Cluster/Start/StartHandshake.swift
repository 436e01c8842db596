import RaftoralBase
import RaftoralClusterClient
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft

/// Asks the members that can be reached whether this instance of a node may take part, before it does.
///
/// Whoever cannot be reached, or is of a version that does not know the question, is passed over: a cluster of which some
/// machines are gone has to start, too.
struct StartHandshake {
    let environment: Environment
    let limits: Limits
    /// The data directory.
    let directory: String
    let request: HandshakeRequest

    /// The members of the cluster with all entries of the directory's log, committed or not: where to ask, nothing else.
    /// - Parameter found: a member that has moved is asked at both addresses.
    static func members(_ membership: MembershipMachine, _ entries: [Entry], found: [MembershipRecord])
        -> [MembershipRecord]
    {
        let latest = MembershipMachine(membership.state)
        for entry in entries where entry.kind == .normal { try? latest.replay(entry.data, at: entry.index, from: nil) }
        var members = latest.state.members
        for member in found
        where !members.contains(where: { $0.nodeID == member.nodeID && $0.address == member.address }) {
            members.append(member)
        }
        return members
    }

    func shake(with members: [MembershipRecord]) async throws(NodeError) {
        let others = members.filter { $0.nodeID != request.instance.nodeID }
        let discovery = Discovery(environment: environment, limits: limits)
        let refusal: NodeError? = await withCheckedContinuation { continuation in
            var left = others.count
            if left == 0 { return continuation.resume(returning: nil) }
            // Who has no contact with an original that runs can only say that this copy is old, and says it sooner. The
            // difference counts: an old node may be repaired, which removes it from the cluster; one that runs must stay.
            var outdated: NodeError?
            func end(_ refusal: (verdict: HandshakeVerdict, error: NodeError)?) {
                guard left > 0 else { return }
                left -= 1
                if let refusal, refusal.verdict == .originalRuns {
                    left = 0
                    return continuation.resume(returning: refusal.error)
                }
                outdated = outdated ?? refusal?.error
                if left == 0 { continuation.resume(returning: outdated) }
            }
            for member in others {
                guard let address = HostPort(member.address) else {
                    end(nil)
                    continue
                }
                ask(discovery.client(address)) { response in
                    guard let response, response.verdict != .admitted else { return end(nil) }
                    let error = NodeError(
                        response, directory: directory, node: request.instance.nodeID, member: member.nodeID,
                        at: address)
                    end((response.verdict, error))
                }
            }
        }
        if let refusal { throw refusal }
    }

    /// `completion`: nil without an answer.
    private func ask(_ client: NodeClient, completion: @escaping (HandshakeResponse?) -> Void) {
        // A slow name server must not let a copy pass.
        let patience = Nanoseconds.milliseconds(limits.reactor.lookupMillisecondsMax)
        environment.network.afterLookup(of: client.target, within: patience, on: environment.clock) {
            client.call(
                RaftServicePath.handshake, request, HandshakeResponse.self,
                timeout: .milliseconds(limits.node.handshakeTimeoutMilliseconds)
            ) { result in
                client.close()
                completion(try? result.get())
            }
        }
    }
}
