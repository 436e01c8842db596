import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages
import RaftoralTransport

// Which calls and commands a node takes: their sizes, how many may wait, and what becomes of them when it cannot serve.
extension Node {
    func policy(ofPath path: String) -> RoutePolicy {
        typealias Temporal = TemporalWorkflowServicePath
        switch path {
        case RaftServicePath.streamMessages, RaftServicePath.forward:
            let byteCountMax = limits.peerWire.messageByteCountMax
            var policy = RoutePolicy(requestByteCountMax: byteCountMax, answerByteCountMax: byteCountMax)
            policy.isCallerProbed = path == RaftServicePath.forward
            return policy
        // SDKs ask these while they connect, and no group is needed for the answer.
        case Temporal.getSystemInfo, Temporal.getClusterInfo, Temporal.describeNamespace, Temporal.listNamespaces:
            return RoutePolicy(dismissal: .leaves)
        // An answer may have to carry an event that is as large as the largest request.
        case _ where path.hasPrefix("/temporal."):
            return RoutePolicy(answerByteCountMax: limits.largeMessageByteCountMax, dismissal: .fails)
        case WorkflowServicePath.result, WorkflowServicePath.progress, WorkflowServicePath.update:
            return RoutePolicy(dismissal: .fails)
        // These end by themselves within `proposalTimeoutMilliseconds`, and stale reads still succeed.
        case _ where path.hasPrefix("/raftoral.WorkflowService/") || path.hasPrefix("/raftoral.VariableService/"):
            return RoutePolicy(dismissal: .leaves)
        default: return RoutePolicy()
        }
    }

    /// A poll that was forwarded by a node that is cut off would take a task, which then waits for its timeout.
    func dropCallsOfSilentPeers(_ now: Nanoseconds) {
        guard let group = groups[.firstWorkflows], group.isLeader else { return }
        if membership.state.members.contains(where: { !isFresh($0.nodeID, now) }) { server.probeCallers() }
    }

    func byteCountMax(of command: ProposedCommand?) -> Int {
        guard case .execution? = command?.content, membership.state.protocolLevel >= Version.rulesLevel else {
            return limits.node.commandByteCountMax
        }
        return limits.largeMessageByteCountMax
    }

    /// Why the call may not wait for a workflow beside `count` others of its kind; nil when it may.
    func obstacle(toWaiting call: any ServiceCall, beside count: Int) -> GRPCStatus? {
        guard count >= limits.node.pendingResultCountMax else { return call.obstacleToWaiting }
        return GRPCStatus(
            .resourceExhausted,
            "too many calls wait for workflows on node \(id): at most \(limits.node.pendingResultCountMax) "
                + "(node.pendingResultCountMax). Try again later, or at another node")
    }
}
