import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralRouter

/// Answers `Meet` on a node that has a cluster.
struct MeetService {
    let cluster: ClusterService
    let readiness: Readiness

    func meet(_ call: any ServiceCall, _ request: MeetRequest) {
        let membership = cluster.peers.membership
        call.respond(
            MeetResponse(
                node: Founder(token: membership.member(cluster.node.id)?.requestID ?? ""),
                roster: (try? Roster(decoding: membership.state.roster)) ?? Roster(), member: cluster.discoveryResponse,
                isCallerReleased: isReleased(request), hasElected: cluster.groups.contains { $0.core.lastIndex > 1 }))
    }

    /// The caller deletes its data on this word, so only a node that is up to date in a working cluster gives it.
    private func isReleased(_ caller: MeetRequest) -> Bool {
        caller.clusterID == cluster.node.clusterID && cluster.peers.membership.isRemoved(caller.nodeID)
            && !cluster.peers.isMember(caller.nodeID) && readiness.reasonsBesideFence.isEmpty
    }
}
