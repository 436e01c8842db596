import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Finds the last runs of the children that a run which is to be reset has in other shards.
struct ForeignChildren {
    let workflows: Workflows

    /// Asks only the shards that have children, one after the other.
    /// - Parameter completion: gets the last runs by the first ones. An empty one is gone. It is not called if the call fails.
    func findLastRuns(
        of children: [Temporal.WorkflowExecution], in namespace: Namespace, for call: any ServiceCall,
        found: [String: String] = [:], completion: @escaping ([String: String]) -> Void
    ) {
        guard let first = children.first else { return completion(found) }
        var request = FindLastRunsRequest(namespaceNumber: namespace.number)
        for child in children { request.workflows[child.runID] = child.workflowID }
        let target = GroupTarget.shardOfNumber(namespace.number, hash: namespace.hash(of: first.workflowID))
        let timeout = Nanoseconds.milliseconds(workflows.node.limits.node.proposalTimeoutMilliseconds)
        workflows.router?.callGroup(target, request, timeout: timeout) { result in
            guard !call.isCancelled else { return }
            guard let runs = try? result.get().lastRuns, runs[first.runID] != nil else {
                reached("a reset gets no answer from the shard of a child")
                return call.fail(
                    .unavailable, "the group of child workflow '\(first.workflowID)' does not answer: try again later")
            }
            findLastRuns(
                of: children.filter { runs[$0.runID] == nil }, in: namespace, for: call,
                found: found.merging(runs) { $1 }, completion: completion)
        }
    }

    func serve(_ call: any ServiceCall, _ request: FindLastRunsRequest) {
        workflows.read(for: call) { engine in
            guard let namespace = engine.namespaces[number: request.namespaceNumber] else { return call.failAsMoved() }
            let own = request.workflows.filter { namespace.owns(id: $0.value) }.ordered { $0.key < $1.key }
            let chains = StoredChains(
                namespace: namespace.number, expiry: namespace.expiry(at: engine.newestMilliseconds))
            workflows.runs.scan(for: call, of: namespace.number) { database throws(StorageError) in
                var response = FindLastRunsResponse()
                for (runID, id) in own {
                    response.lastRuns[runID] =
                        try chains.lastRunID(of: .init(workflowID: id, runID: runID), in: database) ?? ""
                }
                return response
            } completion: {
                call.respond($0)
            }
        }
    }
}
