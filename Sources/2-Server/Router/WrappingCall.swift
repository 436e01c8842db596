import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Stands for another call, and differs from it only in what it declares itself.
package protocol WrappingCall: ServiceCall {
    var wrapped: any ServiceCall { get }
}

extension WrappingCall {
    package var onCancel: (() -> Void)? {
        get { wrapped.onCancel }
        set { wrapped.onCancel = newValue }
    }
    package var isCancelled: Bool { wrapped.isCancelled }
    package var trace: TraceContext? { wrapped.trace }
    package var deadline: Nanoseconds? { wrapped.deadline }
    package var isForwarded: Bool { wrapped.isForwarded }
    package var callID: String { wrapped.callID }
    package var copy: UInt32 { wrapped.copy }
    package var supportedFeatures: String { wrapped.supportedFeatures }
    package var clientName: String { wrapped.clientName }
    package var visit: PollVisit? { wrapped.visit }
    package var origin: Caller? { wrapped.origin }
    package var lacksClusterRole: Bool { wrapped.lacksClusterRole }
    package var principal: [UInt8] { wrapped.principal }
    package var obstacleToWaiting: GRPCStatus? { wrapped.obstacleToWaiting }
    package var isCongested: Bool { wrapped.isCongested }
    package func forbidRepetition() { wrapped.forbidRepetition() }
    package func respond(_ bytes: [UInt8]) { wrapped.respond(bytes) }
}

package enum CallOutcome {
    case answer([UInt8])
    case failure(GRPCStatus, StatusDetails?)

    /// Nil for an answer.
    package var status: GRPCStatus? { if case .failure(let status, _) = self { status } else { nil } }

    package func give(to call: any ServiceCall) {
        switch self {
        case .answer(let bytes): call.respond(bytes)
        case .failure(let status, let details): call.fail(status, details: details)
        }
    }
}

/// A call whose outcome passes a closure. If that returns nil, the caller gets the outcome as it is.
package final class AmendedCall: WrappingCall {
    package let wrapped: any ServiceCall
    /// False after `forbidRepetition`.
    package private(set) var isRepeatable = true
    private let amend: (CallOutcome, AmendedCall) -> CallOutcome?

    package init(_ call: any ServiceCall, _ amend: @escaping (CallOutcome, AmendedCall) -> CallOutcome?) {
        (wrapped, self.amend) = (call, amend)
    }

    package var isRepeated: Bool { wrapped.isRepeated }
    package func postpones(answerByteCount: Int) -> Bool { wrapped.postpones(answerByteCount: answerByteCount) }
    package func respond(_ bytes: [UInt8]) { end(with: .answer(bytes)) }
    package func fail(_ status: GRPCStatus, details: StatusDetails?) { end(with: .failure(status, details)) }
    package func fail(_ status: GRPCStatus) {
        amend(.failure(status, nil), self)?.give(to: wrapped) ?? wrapped.fail(status)
    }

    package func forbidRepetition() {
        isRepeatable = false
        wrapped.forbidRepetition()
    }

    private func end(with outcome: CallOutcome) { (amend(outcome, self) ?? outcome).give(to: wrapped) }
}
