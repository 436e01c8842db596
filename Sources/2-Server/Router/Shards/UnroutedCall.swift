import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// A call about a whole namespace, at a node that has not heard of other groups. A new node or one that was cut off may catch up past a
/// halving while the call waits. It must not answer for all shards then.
final class UnroutedCall: WrappingCall {
    let wrapped: any ServiceCall
    /// False for a call that looks for one run, which is right if it finds it.
    private let sumsShards: Bool
    private let isSpread: () -> Bool

    fileprivate init(_ call: any ServiceCall, sumsShards: Bool, isSpread: @escaping () -> Bool) {
        (wrapped, self.sumsShards, self.isSpread) = (call, sumsShards, isSpread)
    }

    var isRepeated: Bool { wrapped.isRepeated }
    func postpones(answerByteCount: Int) -> Bool { wrapped.postpones(answerByteCount: answerByteCount) }

    func respond(_ bytes: [UInt8]) {
        if sumsShards, isSpread() { wrapped.failAsMoved() } else { wrapped.respond(bytes) }
    }

    func fail(_ status: GRPCStatus) {
        if mayBeElsewhere(status) { wrapped.failAsMoved() } else { wrapped.fail(status) }
    }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        if mayBeElsewhere(status) { wrapped.failAsMoved() } else { wrapped.fail(status, details: details) }
    }

    private func mayBeElsewhere(_ status: GRPCStatus) -> Bool { status.code == .notFound && isSpread() }
}

extension Router {
    /// The handlers of Temporal's API check the hash of the id. Those of Raftoral's may look a run up by its index alone.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func unrouted<Request>(_ call: any ServiceCall, _ request: Request, _ route: Route<Request>) -> any ServiceCall {
        let sumsShards = route.whenSpread != nil && (route.method.isRead || route.changesAllShards)
        guard sumsShards || route.isOwnAPI && route.shardKey != nil else { return call }
        return UnroutedCall(call, sumsShards: sumsShards) { [weak self, name = request.namespaceName] in
            self?.rangeOfName(name)?.isWhole == false
        }
    }
}
