import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft
import RaftoralRouter

/// Answers `Meet` on a node that has a cluster.
struct MeetService {
    let cluster: ClusterService
    let readiness: Readiness
    let bootstrapGuard: BootstrapGuard

    func meet(_ call: any ServiceCall, _ request: MeetRequest) {
        if let claim = request.claim {
            return call.respond(
                MeetResponse(node: Founder(), roster: Roster(), yields: bootstrapGuard.yields(to: claim)))
        }
        let state = cluster.peers.membership.state
        let id = request.groupIDs.max() ?? .firstWorkflows
        guard isReleased(request), !state.isUndivided, state.workflowGroups.contains(id) else {
            return answer(call, isCallerReleased: isReleased(request))
        }
        // Only the caller's own workflow group knows whether it still needs the caller.
        cluster.survey.call(DescribeGroupRequest(), in: id) { result in
            let replicas = (try? result.get())?.summary.status?.replicas
            answer(call, isCallerReleased: replicas?.contains { $0.nodeID == request.nodeID } == false)
        }
    }

    private func answer(_ call: any ServiceCall, isCallerReleased: Bool) {
        let membership = cluster.peers.membership
        call.respond(
            MeetResponse(
                node: Founder(token: membership.member(cluster.node.id)?.requestID ?? ""),
                roster: (try? Roster(decoding: membership.state.roster)) ?? Roster(), member: cluster.discoveryResponse,
                isCallerReleased: isCallerReleased, hasElected: cluster.groups.contains { $0.core.lastIndex > 1 }))
    }

    /// The caller deletes its data on this word, so only a node that is up to date in a working cluster gives it.
    private func isReleased(_ caller: MeetRequest) -> Bool {
        caller.clusterID == cluster.node.clusterID && cluster.peers.membership.isRemoved(caller.nodeID)
            && !cluster.peers.isMember(caller.nodeID) && readiness.reasonsBesideFence.isEmpty
    }
}
