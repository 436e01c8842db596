import RaftoralAccess
import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport

/// Whoever asked for something, over the wire or from within the process. Takes one answer; later ones are ignored.
package protocol ServiceCall: AnyObject {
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
    /// Which of the copies with this `callID` it is, from 1; 0 when that is not known. Only the newest copy's answer reaches the caller.
    var copy: UInt32 { get }
    /// What clients of Temporal's API say that they can do, in the header `supported-features`.
    var supportedFeatures: String { get }
    /// What clients of Temporal's API call themselves, in the header `client-name`.
    var clientName: String { get }
    /// The terms on which a poll of a spread namespace waits at a shard.
    var visit: PollVisit? { get }
    /// Who has made it, over gRPC or HTTP. Nil for a call within the process, and for one that another node has passed on.
    var origin: Caller? { get }
    /// The node that has passed it on has found that its caller is an admin only of the namespace.
    var lacksClusterRole: Bool { get }
    /// The caller that this node has authenticated, as history events have it. Empty if there is none, or the call causes no event.
    var principal: [UInt8] { get }
    /// Only the call that the transport has made has one, and only if it may leave a line.
    var audited: AuditedCall? { get }
    /// Why its connection has no room for another long wait; nil when it has.
    var obstacleToWaiting: GRPCStatus? { get }
    /// Its connection has many unread answers.
    var isCongested: Bool { get }
    /// A shortcut for the check of the role. If it returns false, `origin` decides.
    func isAllowedByToken(in namespace: String, _ access: AccessControl) -> Bool
    /// A read may ask this before it builds a large answer. If it returns true, the handler forgets the call, and gets it again when
    /// there is room.
    func postpones(answerByteCount: Int) -> Bool
    /// From now on the call is never postponed, because its request could mean something else later.
    func forbidRepetition()
    /// The call was postponed, and has already counted for its quota.
    var isRepeated: Bool { get }
    /// Among several groups, says which shard the answer that follows is from.
    func didReachShard(_ range: HashRange, in group: GroupID)
    func respond(_ bytes: [UInt8])
    func fail(_ status: GRPCStatus)
    /// Without `details`, a caller of Temporal's API gets those that are usual for the status.
    func fail(_ status: GRPCStatus, details: StatusDetails?)
}

extension ServiceCall {
    package var deadline: Nanoseconds? { nil }
    package var isForwarded: Bool { false }
    package var callID: String { "" }
    package var copy: UInt32 { 0 }
    package var visit: PollVisit? { nil }
    package var origin: Caller? { nil }
    package var lacksClusterRole: Bool { false }
    package var principal: [UInt8] { [] }
    package var audited: AuditedCall? { nil }
    package var obstacleToWaiting: GRPCStatus? { nil }
    package var supportedFeatures: String { "" }
    package var clientName: String { "" }
    package var isCongested: Bool { false }
    package var isRepeated: Bool { false }
    package func forbidRepetition() {}
    package func didReachShard(_ range: HashRange, in group: GroupID) {}
    package func postpones(answerByteCount: Int) -> Bool { false }
    package func isAllowedByToken(in namespace: String, _ access: AccessControl) -> Bool { false }
    package func supports(_ feature: Substring) -> Bool {
        supportedFeatures.utf8.split(separator: UInt8(ascii: ",")).contains { $0.elementsEqual(feature.utf8) }
    }
    package func fail(_ status: GRPCStatus, details: StatusDetails?) { fail(status) }
}

extension UnaryCall: ServiceCall {
    package var origin: Caller? { caller }
    package var trace: TraceContext? { header("traceparent") == nil ? nil : TraceContext(metadata) }
    package var supportedFeatures: String { header("supported-features") ?? "" }
    package var clientName: String { header("client-name") ?? "" }

    package func isAllowedByToken(in namespace: String, _ access: AccessControl) -> Bool {
        guard let authorization, !namespace.isEmpty else { return false }
        return access.allows(authorization, path, need, in: namespace)
    }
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

extension ServiceCall {
    package func respond(_ message: some WireMessage) { respond(message.encoded()) }

    package func complete(_ result: Result<some WireMessage, GRPCStatus>) {
        switch result {
        case .success(let response): respond(response)
        case .failure(let status): fail(status)
        }
    }

    package func fail(_ code: GRPCCode, _ message: String) {
        fail(GRPCStatus(code: code, message: message), details: nil)
    }

    package func fail(_ failure: CommandError) { fail(failure.status, details: nil) }

    /// False: the call has failed with the problem.
    package func accept(unless problem: String?) -> Bool {
        if let problem { fail(.invalidArgument, problem) }
        return problem == nil
    }

    /// Runs `body` once `obstacle` returns nil. The call fails with the obstacle if that takes until `deadline`.
    package func hold(
        while obstacle: @escaping () -> String?, until deadline: Nanoseconds, _ clock: any Clock,
        then body: @escaping () -> Void
    ) {
        guard let reason = obstacle() else { return body() }
        guard clock.now < deadline, !isCancelled else { return fail(.unavailable, reason) }
        _ = clock.schedule(after: .milliseconds(20)) { [self] in
            hold(while: obstacle, until: deadline, clock, then: body)
        }
    }
}

extension CommandError {
    /// The state machine could not decode the command.
    package static var unreadable: CommandError { .outcomeUnknown("the state machine cannot read the command") }

    package static func tooLarge(byteCount: Int, byteCountMax: Int) -> CommandError {
        .tooLarge("the command has \(byteCount) bytes; at most \(byteCountMax) are allowed")
    }

    package var status: GRPCStatus {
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
