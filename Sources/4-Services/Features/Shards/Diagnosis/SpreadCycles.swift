import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage

/// Gathers the `CallGraph` of a spread namespace. Each round asks for the runs at which the last one has left a shard, so the
/// calls that pile up behind a cycle are never read.
struct SpreadCycles {
    /// Workflow ids that one round of the search for cycles of calls sends to the shards.
    private static let askedIDCountMax = 1_000

    let namespace: String
    let router: Router
    let timeout: Nanoseconds
    var graph = CallGraph()
    var asked: Set<UTF8Key> = []

    /// - Parameter ids: none in the first round, which begins at the holders of awaited keys.
    func find(from ids: [String] = [], round: Int = 1, completion: @escaping ([WorkflowProblem]) -> Void) {
        let request = GetBlockedRunsRequest(namespace: namespace, asksForKeyWaits: true, workflowIDs: ids)
        router.callShards(of: namespace, timeout: timeout) { _ in
            request
        } completion: { result in
            guard case .success(let shards) = result else { return completion([]) }
            var next = self
            next.graph.add(shards.flatMap(\.answer.keyWaits))
            let ends = next.graph.openEnds.subtracting(asked).ordered().prefix(Self.askedIDCountMax)
            guard !ends.isEmpty, round < DeadlockSearch.deadlockDepthMax,
                round == 1 || next.graph.count < DeadlockSearch.deadlockRunCountMax
            else { return completion(next.graph.problems(in: namespace)) }
            next.asked.formUnion(ends)
            next.find(from: ends.map(\.text), round: round + 1, completion: completion)
        }
    }
}

extension WaitSurvey {
    /// This shard's part of one round.
    func keyWaits(for request: GetBlockedRunsRequest, in namespace: Namespace.Number) throws(StorageError) -> [KeyWait]
    {
        let ids = request.workflowIDs
        let starts = try ids.isEmpty ? awaitedKeys(in: namespace).map(\.holder) : newestRuns(of: ids, in: namespace)
        return try keyWaits(from: starts, in: namespace)
    }
}
