import RaftoralBase
import RaftoralMessages
import RaftoralRouter

// A namespace may be halved while runs are still held.
extension Router {
    /// Each shard resolves its own runs, and refuses the others.
    func resolveInShards(_ call: any ServiceCall, _ request: ResolveHeldRunsRequest) {
        callShards(of: request.namespaceName, for: call, timeout: nil) { _ in
            request
        } completion: { result in
            guard let shards = call.accept(result, in: request.namespaceName) else { return }
            let hashes = request.runs.map { StableHash.workflow($0.workflowID, in: request.namespaceName) }
            let results = hashes.enumerated().compactMap { place, hash in
                shards.first { $0.range.contains(hash) }?.answer.results.dropFirst(place).first
            }
            call.respond(ImportRunsResponse(results: results))
        }
    }
}
