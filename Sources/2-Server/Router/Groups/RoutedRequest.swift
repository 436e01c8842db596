import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// A request with its route, for the code that is the same for all methods.
protocol RoutedRequest: AnyObject {
    var method: Method { get }
    var namespaceName: String { get }
    /// As `ShardRoute.changesAll`.
    var changesAllShards: Bool { get }
    func encoded() -> [UInt8]
    /// As `Route.screen`.
    func screen(_ call: any ServiceCall) -> Bool
    func serveSpread(_ call: any ServiceCall)
    /// Takes the steps within the group that answers.
    /// - Parameter byteCount: nil for a call that does not wait for admission.
    func dispatch(_ call: any ServiceCall, by router: Router, byteCount: Int?)
    /// Gives `body` the namespace of a task of this node's group, or an empty name.
    func findNamespace(for call: any ServiceCall, _ body: @escaping (String) -> Void)
}

/// A route, for requests that another node has passed on.
protocol ForwardedRoute: AnyObject {
    var method: Method { get }
    var abandon: (([UInt8]) -> Void)? { get }
    func decode(_ bytes: [UInt8]) throws -> any RoutedRequest
}

extension Route: ForwardedRoute {
    func decode(_ bytes: [UInt8]) throws -> any RoutedRequest { TypedRequest(try Request(decoding: bytes), self) }
}

final class TypedRequest<Request: MethodRequest>: RoutedRequest {
    private let request: Request
    private let route: Route<Request>

    init(_ request: Request, _ route: Route<Request>) {
        self.request = request
        self.route = route
    }

    var method: Method { route.method }
    var namespaceName: String { request.namespaceName }
    var changesAllShards: Bool { route.shards.changesAll }

    /// As the method's row says. Precondition: it does not say `own`.
    var target: GroupTarget {
        // Temporal's API also finds a namespace by its id, which only group 1 knows of all.
        let isByID =
            request.requestedNamespace.isEmpty && route.method.namespace == .named
            && route.method.path.hasPrefix("/temporal.")
        return route.method.group == .first || isByID ? .group(.firstWorkflows) : .namespace(request.namespaceName)
    }

    func encoded() -> [UInt8] { request.encoded() }

    func screen(_ call: any ServiceCall) -> Bool { route.screen?(call, request) ?? true }

    func serveSpread(_ call: any ServiceCall) { route.shards.serveSpread(call, request) }

    func dispatch(_ call: any ServiceCall, by router: Router, byteCount: Int?) {
        router.serveInGroup(call, request, route, byteCount: byteCount)
    }

    func findNamespace(for call: any ServiceCall, _ body: @escaping (String) -> Void) {
        route.namespaceOfTask?.find(call, request, body) ?? body("")
    }
}

extension Method {
    var isRead: Bool { role == .reader || role == .readerOrWorker }

    /// A second copy does no harm, even if the first one has acted. Any change of the leader repeats the leader's calls.
    var isSafeToRepeat: Bool { isRead || node == .leader }

    /// A replica that lacks its leader or its lease may still be able to answer.
    var acceptsUnfitReplica: Bool { whenUnready == .stays || whenUnready == .leaves && isRead }
}

extension CallRouting {
    init(_ target: GroupTarget) {
        self.init()
        switch target {
        case .group(let id): groupID = id
        case .shard(let name, let hash): (namespace, self.hash) = (name.isEmpty ? defaultNamespace : name, hash)
        case .shardOfNumber(let number, let hash): (namespaceOrdinal, self.hash) = (UInt64(number) + 1, hash)
        }
    }

    var target: GroupTarget {
        if !namespace.isEmpty { return .shard(namespace, hash: hash) }
        return namespaceOrdinal > 0
            ? .shardOfNumber(UInt32(clamping: namespaceOrdinal - 1), hash: hash) : .group(groupID)
    }
}

extension GRPCStatus {
    /// This group does not own the namespace now, and it is safe to repeat the call. The node that the client has called does that.
    package static var moved: GRPCStatus {
        GRPCStatus(unavailable: .moved, "the namespace is moving to another group: try again in a moment")
    }

    package var isMoved: Bool { cause == .moved }
}

extension ServiceCall {
    package func failAsMoved() { fail(GRPCStatus.moved, details: nil) }
}
