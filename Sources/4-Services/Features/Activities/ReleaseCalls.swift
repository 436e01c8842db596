import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// Serves `raftoral release`.
struct ReleaseCalls {
    let workflows: Workflows
    unowned let router: Router

    static func start(in workflows: Workflows, _ router: Router) {
        workflows.add(OpenRunSweeper(workflows, finding: Sweep.ofRelease))
        router.serve(ReleaseCalls(workflows: workflows, router: router).release)
    }

    private func release(_ call: any ServiceCall, _ request: ReleaseRestoredWorkRequest) {
        guard request.groupID != workflows.group.id else { return releaseOwnGroup(call, request) }
        let all = workflows.group.membership.workflowGroups
        guard request.groupID == 0 || all.contains(request.groupID) else {
            return call.fail(.invalidArgument, "the cluster has no group \(request.groupID): see 'raftoral group list'")
        }
        var (answer, failures) = (ReleaseRestoredWorkResponse(), [GRPCStatus]())
        let timeout = Nanoseconds.milliseconds(workflows.node.limits.node.proposalTimeoutMilliseconds)
        (request.groupID == 0 ? all : [request.groupID]).forAll { group, done in
            let own = ReleaseRestoredWorkRequest(groupID: group, skippedMilliseconds: request.skippedMilliseconds)
            router.call(own, in: group, timeout: timeout) { result in
                switch result {
                case .success(let part): answer.groupCount += part.groupCount
                case .failure(let status):
                    failures.append(GRPCStatus(status.code, "group \(group) is not released: \(status.message)"))
                }
                done(true)
            }
        } completion: { _ in
            if let failure = failures.first { call.fail(failure) } else { call.respond(answer) }
        }
    }

    private func releaseOwnGroup(_ call: any ServiceCall, _ request: ReleaseRestoredWorkRequest) {
        workflows.read(for: call) { [workflows] _ in
            // Without a hold, some members may not know the command.
            guard workflows.engine.restoredIndex > 0 else { return call.respond(ReleaseRestoredWorkResponse()) }
            guard request.skippedMilliseconds <= workflows.group.milliseconds + Self.clockMarginMilliseconds else {
                return call.fail(.invalidArgument, "the time up to which schedules skip is in the future: correct it")
            }
            workflows.execute(.releaseRestored(skippedMilliseconds: request.skippedMilliseconds), in: "", for: call) {
                _ in ReleaseRestoredWorkResponse(groupCount: 1)
            }
        }
    }

    /// The caller's clock may be ahead by so much.
    private static let clockMarginMilliseconds: Int64 = 60_000
}
