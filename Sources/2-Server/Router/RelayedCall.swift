import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// A call that one node has got and the leader answers, seen from either of them.
final class RelayedCall: ServiceCall {
    private let call: any ServiceCall
    let callID: String
    private(set) var copy: UInt32
    let isForwarded: Bool

    init(_ call: any ServiceCall, id: String, copy: UInt32 = 1, isForwarded: Bool) {
        self.call = call
        callID = id
        self.copy = copy
        self.isForwarded = isForwarded
    }

    /// The message for the leader. Whoever gets the call after that, this node included, gets a newer copy.
    func passOn(_ method: String, _ request: [UInt8]) -> ForwardedCall {
        defer { copy += 1 }
        return ForwardedCall(method: method, request: request, callID: callID, copy: copy)
    }

    var onCancel: (() -> Void)? {
        get { call.onCancel }
        set { call.onCancel = newValue }
    }
    var isCancelled: Bool { call.isCancelled }
    var deadline: Nanoseconds? { call.deadline }
    var trace: TraceContext? { call.trace }
    var origin: Caller? { isForwarded ? nil : call.origin }
    var obstacleToWaiting: GRPCStatus? { call.obstacleToWaiting }
    var supportedFeatures: String { call.supportedFeatures }

    func respond(_ bytes: [UInt8]) {
        if isForwarded { call.respond(ForwardedAnswer(response: bytes)) } else { call.respond(bytes) }
    }

    func fail(_ status: GRPCStatus) { fail(status, details: nil) }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        // After `UNAVAILABLE` the asking node looks for the leader again, unless the status has details.
        guard isForwarded, status.code != .unavailable || details != nil else {
            return call.fail(status, details: details)
        }
        call.respond(
            ForwardedAnswer(
                code: UInt32(status.code.rawValue), message: status.message, details: details?.encoded ?? [],
                furtherDetails: details?.further ?? []))
    }
}

extension ServiceCall {
    /// Fails with `UNAVAILABLE` for a reason that any leader has, so that no node repeats the call for its caller.
    package func failAsUnavailableEverywhere(_ reason: String) {
        fail(GRPCStatus(.unavailable, reason), details: isForwarded ? StatusDetails(encoded: []) : nil)
    }
}

extension ForwardedAnswer {
    func give(to call: any ServiceCall) {
        guard let code = GRPCCode(rawValue: UInt8(clamping: code)), code != .ok else { return call.respond(response) }
        let all = StatusDetails(encoded: details, further: furtherDetails)
        call.fail(GRPCStatus(code, message), details: details.isEmpty ? nil : all)
    }
}
