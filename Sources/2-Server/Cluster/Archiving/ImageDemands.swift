import RaftoralProtobuf
import RaftoralBase
import RaftoralMessages
import RaftoralRouter

/// Serves `raftoral archive image`. A demand is an entry of the log, so it outlasts the leader.
final class ImageDemands {
    private let group: LocalGroup
    private let source: ArchiveSource?
    private var isProposing = false

    init(_ group: LocalGroup, _ source: ArchiveSource?) { (self.group, self.source) = (group, source) }

    func register(on router: Router) {
        router.serve { [self, unowned router] (call, request: DemandImageRequest) in
            if !group.forwards(request, to: request.groupID, by: router, for: call) { demand(call, request) }
        }
    }

    private func demand(_ call: any ServiceCall, _ request: DemandImageRequest) {
        guard let source, group.raft.machine.fence.stop == nil else {
            return call.fail(
                .failedPrecondition,
                "node \(group.node.id) has no --archive, or its cluster has stopped: see 'raftoral status'")
        }
        let respond = { [group] in
            call.respond(
                DemandImageResponse(
                    wantedIndex: source.memory.wantedIndex, imageIndex: group.node.archive.imageIndex,
                    groupIDs: group.membership.workflowGroups))
        }
        if request.onlyChecks { return respond() }
        // The limits of proposals do not hold for the fence's entries.
        guard !isProposing else { return call.fail(.unavailable, "another demand is under way: try again") }
        isProposing = true
        source.note(
            request.archiveIsGone ? .gone : request.acceptsDamage ? .damageAccepted : .imageWanted,
            source.memory.reachedIndex
        ) { [self] error in
            isProposing = false
            if let error { call.fail(error) } else { respond() }
        }
    }
}

extension LocalGroup {
    /// Returns false if the call is for this group. The id 0 stands for 1.
    func forwards(_ request: some MethodRequest, to named: GroupID, by router: Router, for call: any ServiceCall)
        -> Bool
    {
        let wanted = max(named, .firstWorkflows)
        guard wanted != id else { return false }
        if membership.workflowGroups.contains(wanted) {
            router.call(request, in: wanted, timeout: .milliseconds(node.limits.node.proposalTimeoutMilliseconds)) {
                call.complete($0)
            }
        } else {
            call.fail(.failedPrecondition, "the cluster has no group \(wanted): see 'raftoral group list'")
        }
        return true
    }
}
