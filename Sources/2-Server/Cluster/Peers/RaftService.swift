import RaftoralMessages
import RaftoralRouter
import RaftoralTransport

/// `raftoral.RaftService`: what nodes say to each other.
struct RaftService {
    let node: NodeContext
    let admission: PeerAdmission
    let mailbox: Mailbox
    let bootstrapGuard: BootstrapGuard
    /// For the snapshots that come in parts, on whichever streams.
    let snapshotBudget: SnapshotBudget
    /// Answers an envelope that carries a command instead of a message.
    let propose: (any ServiceCall, RaftEnvelope) -> Void

    func register(on router: Router) {
        router.serve(sendMessage)
        router.serve(admission.answer)
        router.serve(reportInstances)
        router.serve(stream: RaftServicePath.streamMessages, streamMessages)
    }

    // MARK: - Unary

    func sendMessage(_ call: any ServiceCall, _ envelope: RaftEnvelope) {
        if let problem = refusal(envelope) { return call.respond(MessageResponse(success: false, error: problem)) }
        if envelope.command != nil { return propose(call, envelope) }
        do {
            let peerMessage = try PeerMessage(decoding: envelope.raftMessage)
            let problem = mailbox.receive(peerMessage)
            call.respond(MessageResponse(success: problem == nil, error: problem ?? ""))
        } catch {
            call.fail(.invalidArgument, "raft_message: \(error.description)")
        }
    }

    private func refusal(_ envelope: RaftEnvelope) -> String? {
        if !envelope.clusterID.isEmpty, envelope.clusterID != node.clusterID {
            return "this node belongs to cluster \(node.clusterID), not \(envelope.clusterID)"
        }
        if envelope.toNodeID != .none, envelope.toNodeID != node.id {
            return "this is node \(node.id), not \(envelope.toNodeID)"
        }
        return nil
    }

    private func isForUs(_ envelope: RaftEnvelope) -> Bool {
        guard refusal(envelope) == nil else { return false }
        mailbox.record(envelope)
        return true
    }

    func reportInstances(_ call: any ServiceCall, _ report: InstanceReport) {
        guard report.clusterID == node.clusterID else {
            let problem = "this node belongs to cluster \(node.clusterID), not \(report.clusterID)"
            return call.respond(MessageResponse(success: false, error: problem))
        }
        admission.take(report)
        call.respond(MessageResponse(success: true))
    }

    // MARK: - Stream

    func streamMessages(_ stream: ServerStream) {
        guard let greeting = PeerHandshake(stream.metadata) else {
            return stream.finish(
                GRPCStatus(code: .invalidArgument, message: "the metadata does not say which node this is"))
        }
        guard greeting.clusterID == node.clusterID else {
            bootstrapGuard.check(greeting)
            return stream.finish(
                GRPCStatus(
                    code: .failedPrecondition,
                    message: "this node belongs to cluster \(node.clusterID), not \(greeting.clusterID)"))
        }
        // A stream for the former holder of this address would displace the peer's stream for this node.
        if let receiver = stream.metadata[PeerHandshake.receiverKey], receiver != node.id.description,
            !node.configuration.injectedBugs.contains(.takesStreamsOfFormer)
        {
            return stream.finish(GRPCStatus(.notFound, "this is node \(node.id), not \(receiver.prefix(20))"))
        }
        if let problem = admission.admit(stream, greeting) { return stream.finish(problem) }
        stream.readPeerMessages(budget: snapshotBudget, isForUs: isForUs, take: mailbox.receive)
        stream.onHalfClose = { [weak admission, unowned stream] in
            stream.finish(.ok)
            admission?.streamClosed(greeting.nodeID, stream)
        }
        // This side also ends streams, when they carry something other than messages.
        stream.onEnd = { [weak admission, unowned stream] in admission?.streamClosed(greeting.nodeID, stream) }
    }
}
