import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// Why a request is refused before a handler sees it.
package struct RequestRefusal {
    package let reason: String
    /// The names of the fields that lead to the fault, outermost first.
    package let path: [String]
    package let isForMissingFeature: Bool

    package init(reason: String, path: [String] = [], isForMissingFeature: Bool = false) {
        self.reason = reason
        self.path = path
        self.isForMissingFeature = isForMissingFeature
    }

    /// Also for a missing feature: Go workers repeat a poll that fails with `UNIMPLEMENTED` without end.
    package var status: GRPCStatus { GRPCStatus(.invalidArgument, reason) }
}

/// The handler of one method, and its optional hooks.
package final class Route<Request: MethodRequest> {
    let method: Method
    let needsLease: Bool
    let kind: LoadKind?
    let countsForQuota: Bool
    /// Unlike Temporal's API, it can name a run without its workflow id.
    let isOwnAPI: Bool
    let isRelayable: Bool
    let isHeartbeat: Bool
    let handler: (any ServiceCall, Request) -> Void
    /// Runs on each node that the call passes, before it is forwarded or handled. False: the call has its answer.
    package var screen: ((any ServiceCall, Request) -> Bool)?
    /// Answers an encoded request that is refused, instead of the plain refusal.
    package var refuse: ((any ServiceCall, RequestRefusal, [UInt8]) -> Void)?
    /// Ends a long poll that waits in another group when this node stops. Nil: the request is no long poll.
    package var emptyAnswer: ((Request) -> [UInt8]?)?
    /// Gets the leader's encoded answer when the caller has gone meanwhile.
    package var abandon: (([UInt8]) -> Void)?
    /// Completes a report that names no namespace, before the caller's role is checked. `find` gives an empty name unless this
    /// node's group has the task.
    package var namespaceOfTask:
        (find: (any ServiceCall, Request, @escaping (String) -> Void) -> Void, set: (inout Request, String) -> Void)?
    var shards = ShardRoute<Request>.home
    /// For a call over the wire that has no deadline. Nil: the handler ends its waits itself, or is meant to keep waiting.
    package var timeoutMilliseconds: UInt64?

    init(_ method: Method, _ handler: @escaping (any ServiceCall, Request) -> Void) {
        self.method = method
        self.handler = handler
        needsLease = method.needsLease
        (kind, countsForQuota) = (method.loadKind, method.countsForQuota)
        isOwnAPI = !method.path.hasPrefix("/temporal.")
        isHeartbeat = method.isHeartbeat
        isRelayable = MemberRelay.paths.contains(method.path)
        if method.node == .leader, !isOwnAPI {
            timeoutMilliseconds = TimedCall.timeoutMillisecondsDefault
        }
    }
}

extension Route {
    func refuse(_ call: any ServiceCall, _ refusal: RequestRefusal, _ bytes: UnsafeRawBufferPointer) {
        call.audited?.request = .refused(Array(bytes))
        guard let refuse else { return call.fail(refusal.status) }
        refuse(call, refusal, Array(bytes))
    }
}
