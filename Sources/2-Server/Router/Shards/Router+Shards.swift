import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// What one shard has answered, and the range that it had meanwhile.
package struct ShardAnswer<Answer> {
    package let range: HashRange
    package let group: GroupID
    package let answer: Answer
}

// Calls to the shards of a namespace. One that is not spread has one shard.
extension Router {
    /// A hint, in the order of the hashes. It is never empty, but may lack shards that are new.
    package func shards(of name: String) -> [(range: HashRange, group: GroupID)] {
        var known = groups?.directory.shards(ofNamespace: name) ?? []
        if let own = groups?.directory.ownGroup, let range = rangeOfName(name),
            !known.contains(where: { $0.range.contains(range.first) })
        {
            known.insert((range, own), at: known.count { $0.range.first < range.first })
        }
        return known.isEmpty ? [(rangeOfName(name) ?? .whole, .firstWorkflows)] : known
    }

    /// Has a node of the target answer, or its leader if the method's row says so. Returns what cancels the call.
    /// - Parameter client: the call that this one is a part of. It gives the caller, and makes this one wait for admission.
    @discardableResult
    package func call<Request: MethodRequest>(
        _ request: Request, at target: GroupTarget, for client: (any ServiceCall)? = nil, timeout: Nanoseconds?,
        completion: @escaping (Result<Request.Answer, GRPCStatus>) -> Void
    ) -> () -> Void {
        let call = LocalCall(for: client, completion: completion)
        return begin(call, request, by: CallRouting(target), timeout: timeout)
    }

    /// Takes a client's call to the target, as a `ShardRoute` may decide.
    /// - Parameter byteCount: of a request that may be large.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func pass<Request: MethodRequest>(
        _ call: any ServiceCall, _ request: Request, to target: GroupTarget, byteCount: Int = 0
    ) {
        guard let route = route(of: Request.self) else { invariantBroken("a call that has arrived has a route") }
        routeToGroup(call, request, route, by: CallRouting(target), byteCount: byteCount)
    }

    /// As `callShards`, for the one shard of the request's namespace that has the hash.
    package func callShard<Request: MethodRequest>(
        at hash: UInt64, _ request: Request, for client: any ServiceCall,
        completion: @escaping (Result<ShardAnswer<Request.Answer>, GRPCStatus>) -> Void
    ) {
        var (range, group) = (HashRange.whole, GroupID.firstWorkflows)
        let call = LocalCall<Request.Answer>(for: client) { result in
            completion(result.map { ShardAnswer(range: range, group: group, answer: $0) })
        }
        call.onShard = { (range, group) = ($0, $1) }
        client.onCancel = { [weak call] in call?.giveUp(GRPCStatus(.cancelled, "the caller was cancelled")) }
        var routing = CallRouting(.shard(request.namespaceName, hash: hash))
        routing.shardNeed = .steadyRange
        _ = begin(call, request, by: routing, timeout: nil)
    }

    /// Asks all shards at once, and fails as soon as one does. The answers are in order, and have each hash once, even during a split.
    /// A shard may get its request several times. Returns what cancels the calls.
    /// - Parameter client: as above. It counts for its quota at the home, and its cancellation ends the calls.
    /// - Parameter keepsTime: asks the leaders, as `callGroup` does.
    /// - Parameter request: gets the first hash of a shard.
    @discardableResult @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func callShards<Request: MethodRequest>(
        of name: String, for client: (any ServiceCall)? = nil, keepsTime: Bool = false, timeout: Nanoseconds?,
        request: @escaping (_ first: UInt64) -> Request,
        completion: @escaping (Result<[ShardAnswer<Request.Answer>], GRPCStatus>) -> Void
    ) -> () -> Void {
        let round = ShardRound(of: name, for: client, keepsTime: keepsTime, timeout: timeout, self, request)
        return round.begin(endsAtFailure: true) { outcomes in
            var answers: [ShardAnswer<Request.Answer>] = []
            for outcome in outcomes {
                switch outcome.answer {
                case .success(let answer):
                    answers.append(.init(range: outcome.range, group: outcome.group, answer: answer))
                case .failure(let status): return completion(.failure(status))
                }
            }
            completion(.success(answers))
        }
    }

    /// As `callShards`, but waits for all shards. The range of one that does not answer reaches up to the next known shard.
    @discardableResult @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func surveyShards<Request: MethodRequest>(
        of name: String, for client: (any ServiceCall)? = nil, keepsTime: Bool = false, timeout: Nanoseconds?,
        request: @escaping (_ first: UInt64) -> Request,
        completion: @escaping ([ShardAnswer<Result<Request.Answer, GRPCStatus>>]) -> Void
    ) -> () -> Void {
        ShardRound(of: name, for: client, keepsTime: keepsTime, timeout: timeout, self, request)
            .begin(endsAtFailure: false, completion: completion)
    }
}
