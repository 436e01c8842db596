import RaftoralBase
import RaftoralMessages
import RaftoralTransport

// This node passes calls on between two others that have no link.

extension GroupRouter {
    func relay(_ call: any ServiceCall, _ forwarded: ForwardedCall, _ relay: Relay, now: Nanoseconds) {
        call.forbidRepetition()
        guard let target = target(of: relay, for: call) else { return }
        let sent = target.forward(forwarded, timeout: call.deadline.map { max(1, $0 - min($0, now)) }) { result in
            switch result {
            case .success(let answer): call.respond(answer)
            case .failure(let status): call.fail(status)
            }
        }
        call.onCancel = { [weak sent] in sent?.cancel() }
    }

    func relayProbe(_ call: any ServiceCall, _ relay: Relay) {
        target(of: relay, for: call)?.probe { result in
            guard let answer = try? ProbeGroupResponse(decoding: result.get()) else {
                return call.fail(.unavailable, "node \(relay.nodeID) does not answer the relay")
            }
            call.respond(answer)
        }
    }

    /// `UNIMPLEMENTED` tells the caller that nothing was sent.
    private func target(of relay: Relay, for call: any ServiceCall) -> Replicas.Replica? {
        let target = isClosed ? nil : replicas.target(of: relay)
        if target == nil { call.fail(.unimplemented, "the relay has no link to node \(relay.nodeID)") }
        return target
    }
}
