import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTransport

// The common ways to answer a call for a spread namespace.
extension Router {
    /// Each shard answers the same request. The call fails if one of them does.
    func merge<Request: MethodRequest>(
        _ call: any ServiceCall, _ request: Request, by merge: @escaping ([Request.Answer]) throws -> Request.Answer
    ) {
        callShards(of: request.namespaceName, for: call, timeout: nil, request: { _ in request }) { result in
            guard let shards = call.accept(result, in: request.namespaceName) else { return }
            do {
                call.respond(try merge(shards.map(\.answer)))
            } catch {
                call.fail(.internalError, "the answer of a shard cannot be read: \(error)")
            }
        }
    }

    /// The pages of one shard follow those of another.
    /// - Parameter inherit: as in `ShardCursors.advance`.
    func passInTurn<Request: MethodRequest>(
        _ call: any ServiceCall, _ request: Request, by token: WritableKeyPath<Request, [UInt8]>,
        next: WritableKeyPath<Request.Answer, [UInt8]>, inherit: @escaping ([UInt8]) -> [UInt8] = { $0 }
    ) {
        guard var cursors = ShardCursors(token: request[keyPath: token]),
            let cursor = cursors.cursors.first(where: { !$0.isDone })
        else { return call.refusePageToken(of: "this namespace") }
        var own = request
        own[keyPath: token] = cursor.position
        callShard(at: cursor.firstHash, own, for: call) { result in
            guard let shard = call.accept(result, in: request.namespaceName) else { return }
            var page = shard.answer
            cursors.advance(shard.range, to: page[keyPath: next], inherit: inherit)
            page[keyPath: next] = cursors.token
            call.respond(page)
        }
    }
}

extension ServiceCall {
    /// Returns nil after it has failed as a shard did. The request must name nothing but the namespace that could be missing.
    func accept<Value>(_ result: Result<Value, GRPCStatus>, in namespace: String) -> Value? {
        if case .failure(let status) = result {
            status.code == .notFound ? failForUnknownNamespace(namespace) : fail(status, details: nil)
        }
        return try? result.get()
    }

    /// For a question that the handler has put to another shard. Returns nil after it has failed the call.
    func accept<Value>(ofPeer result: Result<Value, GRPCStatus>) -> Value? {
        guard case .failure(let status) = result else { return try? result.get() }
        if status.code == .failedPrecondition {
            fail(status)
        } else {
            failAsUnavailableEverywhere("another group of the namespace does not answer: \(status.message)")
        }
        return nil
    }
}

extension Array {
    /// Joins the elements that have the same key, at the place of the first one.
    func merged<Key: Hashable>(by key: (Element) -> Key, _ add: (inout Element, Element) -> Void) -> Self {
        var (places, all): ([Key: Int], Self) = ([:], [])
        for element in self {
            if let place = places[key(element)] {
                add(&all[place], element)
            } else {
                places[key(element)] = all.count
                all.append(element)
            }
        }
        return all
    }

    /// The first element of each list, then the second of each, and so on.
    init(interleaving lists: [Self]) {
        self = (0..<(lists.map(\.count).max() ?? 0)).flatMap { place in lists.compactMap { $0.dropFirst(place).first } }
    }
}
