import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter

/// The request of a method with `shard = "divide"`. Its handler must leave the runs of other shards alone.
protocol DividedRequest: MethodRequest where Answer == ImportRunsResponse {
    associatedtype Run: NamedRun
    var runs: [Run] { get set }
}

/// A run in such a request. The request itself is one if it can name an uploaded run instead of `runs`.
protocol NamedRun { var workflowID: String { get } }

extension CheckRunsRequest: DividedRequest, NamedRun {}
extension ImportRunsRequest: DividedRequest, NamedRun {}
extension MarkRunsRequest: DividedRequest {}
extension ResolveHeldRunsRequest: DividedRequest {}
extension TransferredRun: NamedRun {}
extension HeldRun: NamedRun {}

extension UploadRunRequest: KeyedRequest {
    var shardKey: ShardKey { workflowID.isEmpty ? .hash(0) : ShardKey(id: workflowID, in: namespaceName) }
}

extension Router {
    func divide(_ call: any ServiceCall, _ request: some DividedRequest) {
        let (name, all) = (request.namespaceName, request.runs)
        let hasObjects = !lacksObjects(name)
        guard (1...ImportCalls.requestRunCountMax).contains(all.count) else {
            let hash =
                (request as? any NamedRun).map { StableHash.workflow($0.workflowID, in: name, hasObjects: hasObjects) }
                ?? 0
            return callShard(at: hash, request, for: call) {
                if let shard = call.accept($0, in: name) { call.respond(shard.answer) }
            }
        }
        let open = all.indices.map {
            (place: $0, hash: StableHash.workflow(all[$0].workflowID, in: name, hasObjects: hasObjects))
        }
        send(open, of: request, results: all.map { _ in ImportResult() }, for: call)
    }

    /// Asks one shard after the other. The map only suggests their ranges, so each answer says which runs are left.
    private func send(
        _ open: [(place: Int, hash: UInt64)], of request: some DividedRequest,
        results: [ImportResult], for call: any ServiceCall
    ) {
        guard let first = open.first?.hash else { return call.respond(ImportRunsResponse(results: results)) }
        let hint = shards(of: request.namespaceName).first { $0.range.contains(first) }?.range ?? .whole
        let sent = open.filter { hint.contains($0.hash) }
        var part = request
        part.runs = sent.map { request.runs[$0.place] }
        callShard(at: first, part, for: call) { [self] result in
            guard let shard = call.accept(result, in: request.namespaceName) else { return }
            var results = results
            for (run, result) in zip(sent, shard.answer.results) { results[run.place] = result }
            let left = open.filter { !hint.contains($0.hash) || !shard.range.contains($0.hash) }
            send(left, of: request, results: results, for: call)
        }
    }
}
