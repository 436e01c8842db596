import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter

// How the runs of one request reach the shards of a spread namespace.
extension Router {
    /// Divides the requests of a method that is served already. Its handler must leave the runs of other shards alone.
    /// - Parameter uploaded: the workflow id of a run that a request has instead of `runs`.
    func divide<Request: MethodRequest, Run>(
        _ runs: WritableKeyPath<Request, [Run]>, by id: KeyPath<Run, String>, uploaded: KeyPath<Request, String>? = nil
    ) where Request.Answer == ImportRunsResponse {
        route(of: Request.self)?.changesAllShards = true
        route(of: Request.self)?.whenSpread = { [unowned self] call, request in
            let (name, all) = (request.namespaceName, request[keyPath: runs])
            guard (1...ImportCalls.requestRunCountMax).contains(all.count) else {
                let hash = uploaded.map { StableHash.workflow(request[keyPath: $0], in: name) } ?? 0
                return callShard(at: hash, request, for: call) {
                    if let shard = call.accept($0, in: name) { call.respond(shard.answer) }
                }
            }
            let open = all.indices.map { (place: $0, hash: StableHash.workflow(all[$0][keyPath: id], in: name)) }
            send(open, of: request, runs, results: all.map { _ in ImportResult() }, for: call)
        }
    }

    /// Asks one shard after the other. The map only suggests their ranges, so each answer says which runs are left.
    private func send<Request: MethodRequest, Run>(
        _ open: [(place: Int, hash: UInt64)], of request: Request, _ runs: WritableKeyPath<Request, [Run]>,
        results: [ImportResult], for call: any ServiceCall
    ) where Request.Answer == ImportRunsResponse {
        guard let first = open.first?.hash else { return call.respond(ImportRunsResponse(results: results)) }
        let hint = shards(of: request.namespaceName).first { $0.range.contains(first) }?.range ?? .whole
        let sent = open.filter { hint.contains($0.hash) }
        var part = request
        part[keyPath: runs] = sent.map { request[keyPath: runs][$0.place] }
        callShard(at: first, part, for: call) { [self] result in
            guard let shard = call.accept(result, in: request.namespaceName) else { return }
            var results = results
            for (run, result) in zip(sent, shard.answer.results) { results[run.place] = result }
            let left = open.filter { !hint.contains($0.hash) || !shard.range.contains($0.hash) }
            send(left, of: request, runs, results: results, for: call)
        }
    }
}
