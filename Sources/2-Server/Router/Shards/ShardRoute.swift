import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// Which shard of a spread namespace a request is for.
package enum ShardKey {
    case hash(UInt64)
    /// The id looks like that of a call of an object. In a namespace without objects it has the plain hash.
    case call(UInt64, plain: UInt64)
    /// The request names a run, but not its id. The shards are asked in turn until one does not answer `NOT_FOUND`.
    case unknown
}

/// How the calls of one method reach the shards of a spread namespace. The column `shard` of proto/methods.toml says it.
package enum ShardRoute<Request: MethodRequest> {
    case home
    case one((Request) -> ShardKey)
    /// The closure takes the call at the node that has got it, which may have no shard. A call with a target of its own reaches the
    /// handler instead.
    /// - Parameter changesAll: the method is no read, but is meant for all shards, and is safe to repeat. So one shard's answer
    ///   does not end it after a halving.
    case whenSpread(changesAll: Bool, (any ServiceCall, Request) -> Void)

    var changesAll: Bool { if case .whenSpread(true, _) = self { true } else { false } }

    func serveSpread(_ call: any ServiceCall, _ request: Request) {
        if case .whenSpread(_, let serve) = self { serve(call, request) }
    }

    /// Returns false if the call is for `serveSpread`.
    func aim(_ routing: inout CallRouting, for request: Request, _ router: Router) -> Bool {
        switch self {
        case .home: break
        case .one(let key):
            switch key(request) {
            case .hash(let hash): routing.hash = hash
            case .call(let hash, let plain): (routing.hash, routing.plainHash) = (hash, plain)
            case .unknown: routing.shardNeed = .nextRange
            }
        case .whenSpread:
            guard router.shards(of: routing.namespace)[0].range.isWhole else { return false }
            routing.shardNeed = .wholeRange
        }
        return true
    }
}

extension Router {
    /// The method may be served before or after this.
    package func declare<Request>(_ shards: ShardRoute<Request>) {
        if let route = route(of: Request.self) {
            route.shards = shards
        } else {
            earlyShardRoutes[Request.methodPath] = shards
        }
    }

    /// For a node that has not heard of other groups. A new one, or one that was cut off, may catch up past a halving while the call
    /// waits. It must not answer for all shards then.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func watchingForHalving<Request>(_ call: any ServiceCall, _ request: Request, _ route: Route<Request>)
        -> any ServiceCall
    {
        let sumsShards: Bool
        switch route.shards {
        case .whenSpread(let changesAll, _) where changesAll || route.method.isRead: sumsShards = true
        // The handlers of Temporal's API check the hash of the id. Those of Raftoral's may look a run up by its index alone.
        case .one where route.isOwnAPI: sumsShards = false
        case .home, .one, .whenSpread: return call
        }
        return AmendedCall(call) { [weak self, name = request.namespaceName] outcome, _ in
            let isDoubtful = outcome.status.map { $0.code == .notFound } ?? sumsShards
            return isDoubtful && self?.rangeOfName(name)?.isWhole == false ? .failure(.moved, nil) : nil
        }
    }
}
