import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport
import RaftoralWorkflow

extension GRPCServer {
    /// A unary method with typed messages: a body that is not a `Request` is refused with `INVALID_ARGUMENT`.
    /// One copy serves all methods.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func unary<Request: WireMessage>(
        _ path: String, _ type: Request.Type, _ handler: @escaping (UnaryCall, Request) -> Void
    ) {
        unary(path, type, handler) { call, refusal, _ in call.fail(refusal.status) }
    }

    /// - Parameter refuse: answers a request that cannot be decoded, or that fails the check of Temporal's API.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func unary<Request: WireMessage>(
        _ path: String, _ type: Request.Type, _ handler: @escaping (UnaryCall, Request) -> Void,
        refuse: @escaping (UnaryCall, RequestRefusal, UnsafeRawBufferPointer) -> Void
    ) {
        let check = PublicCall.checks[path]
        unary(path) { call, bytes in
            if let refusal = check?.refusal(of: bytes) { return refuse(call, refusal, bytes) }
            do throws(DecodingFailure) { handler(call, try Request(decoding: bytes)) } catch {
                refuse(call, RequestRefusal(reason: error.description), bytes)
            }
        }
    }
}

/// Whoever asked for something, over the wire or from within the process. Takes one answer; later ones are ignored.
protocol ServiceCall: AnyObject {
    /// The caller waits no more; not called when that is so already.
    var onCancel: (() -> Void)? { get set }
    var isCancelled: Bool { get }
    /// What the caller sent along, or nil.
    var trace: TraceContext? { get }
    /// When the caller stops waiting, by the node's clock.
    var deadline: Nanoseconds? { get }
    /// Another node has passed it on: it is answered here or not at all.
    var isForwarded: Bool { get }
    /// The name that another node has given it; empty for calls that came here.
    var callID: String { get }
    /// What clients of Temporal's API say that they can do, in the header `supported-features`.
    var supportedFeatures: String { get }
    /// What clients of Temporal's API call themselves, in the header `client-name`.
    var clientName: String { get }
    /// Why its connection has no room for another long wait; nil when it has.
    var obstacleToWaiting: GRPCStatus? { get }
    func respond(_ bytes: [UInt8])
    func fail(_ status: GRPCStatus)
    /// Without `details`, a caller of Temporal's API gets those that are usual for the status.
    func fail(_ status: GRPCStatus, details: StatusDetails?)
}

extension ServiceCall {
    var deadline: Nanoseconds? { nil }
    var isForwarded: Bool { false }
    var callID: String { "" }
    var obstacleToWaiting: GRPCStatus? { nil }
    var supportedFeatures: String { "" }
    var clientName: String { "" }
    func supports(_ feature: Substring) -> Bool { supportedFeatures.split(separator: ",").contains(feature) }
    func fail(_ status: GRPCStatus, details: StatusDetails?) { fail(status) }
}

extension UnaryCall: ServiceCall {
    var trace: TraceContext? { TraceContext(metadata) }
    var supportedFeatures: String { metadata["supported-features"] ?? "" }
    var clientName: String { metadata["client-name"] ?? "" }
}

extension TraceContext {
    /// Nil when none was sent along. Several `traceparent` are none; several `tracestate` are one list.
    public init?(_ metadata: Metadata) {
        let parents = metadata.texts(TraceContext.traceparentName)
        guard parents.count == 1 else { return nil }
        let states = metadata.texts(TraceContext.tracestateName).joined(separator: ",")
        self.init(traceparent: parents[0], tracestate: states)
    }
}

extension Metadata {
    /// As callers send it along.
    public init(_ trace: TraceContext) {
        self.init()
        add(TraceContext.traceparentName, trace.traceparent)
        if !trace.tracestate.isEmpty { add(TraceContext.tracestateName, trace.tracestate) }
    }
}

extension ServiceCall {
    func respond(_ message: some WireMessage) { respond(message.encoded()) }

    func complete(_ result: Result<some WireMessage, GRPCStatus>) {
        switch result {
        case .success(let response): respond(response)
        case .failure(let status): fail(status)
        }
    }

    func fail(_ code: GRPCCode, _ message: String) { fail(GRPCStatus(code: code, message: message), details: nil) }

    func fail(_ failure: CommandError) { fail(failure.status, details: nil) }
}

extension CommandError {
    static func tooLarge(byteCount: Int, byteCountMax: Int) -> CommandError {
        .tooLarge("the command has \(byteCount) bytes; at most \(byteCountMax) are allowed")
    }

    var status: GRPCStatus {
        switch self {
        case .overloaded(let reason): GRPCStatus(code: .resourceExhausted, message: reason)
        case .diskFull(let reason): GRPCStatus(code: .resourceExhausted, message: reason)
        case .tooLarge(let reason): GRPCStatus(code: .invalidArgument, message: reason)
        case .outcomeUnknown(let reason):
            GRPCStatus(
                code: .unavailable,
                message:
                    "\(reason). It is not known whether the command took effect: repeat it with the same request_id")
        case .notConfirmed(let reason):
            GRPCStatus(code: .unavailable, message: "\(reason): try again, or ask another node")
        case .shuttingDown:
            GRPCStatus(code: .unavailable, message: "this node is shutting down: ask another one")
        }
    }
}
