import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// One attempt of a `RoutedCall` in this node's group, as its handler sees it.
final class ServedCall: ServiceCall {
    let request: any RoutedRequest
    let routing: CallRouting
    let callID: String
    let copy: UInt32
    var onCancel: (() -> Void)?
    /// What has happened on the way, for the node that may repeat the call.
    var answer = ForwardedAnswer()
    /// Gets the outcome once; nil if nobody waits for it.
    var onEnd: ((ForwardedAnswer?) -> Void)?

    /// The client's call if it has come to this node, and otherwise the one by which another node has passed it on.
    private let carrier: any ServiceCall
    let isFromPeer: Bool
    private var isWithdrawn = false

    init(
        _ request: any RoutedRequest, _ routing: CallRouting, id: String, copy: UInt32, carrier: any ServiceCall,
        isFromPeer: Bool
    ) {
        (self.request, self.routing, callID, self.copy) = (request, routing, id, copy)
        (self.carrier, self.isFromPeer) = (carrier, isFromPeer)
        carrier.onCancel = { [weak self] in self?.withdraw(with: nil) }
    }

    var isForwarded: Bool { true }
    var isCancelled: Bool { isWithdrawn || carrier.isCancelled }
    var deadline: Nanoseconds? { carrier.deadline }
    var isCongested: Bool { carrier.isCongested }
    var origin: Caller? { isFromPeer ? nil : carrier.origin }
    var lacksClusterRole: Bool { routing.lacksClusterRole }
    var principal: [UInt8] { isFromPeer ? routing.principal : carrier.principal }
    var trace: TraceContext? { isFromPeer ? routing.trace : carrier.trace }
    var supportedFeatures: String { isFromPeer ? routing.supportedFeatures : carrier.supportedFeatures }
    var visit: PollVisit? { isFromPeer ? routing.visit : carrier.visit }
    var clientName: String { isFromPeer ? routing.clientName : carrier.clientName }

    var obstacleToWaiting: GRPCStatus? {
        routing.obstacleToWaiting.isEmpty
            ? carrier.obstacleToWaiting : GRPCStatus(.resourceExhausted, routing.obstacleToWaiting)
    }

    func forbidRepetition() {
        answer.forbidsRepetition = true
        carrier.forbidRepetition()
    }

    func postpones(answerByteCount: Int) -> Bool {
        guard onEnd != nil, carrier.postpones(answerByteCount: answerByteCount) else { return false }
        end(with: nil)
        return true
    }

    func respond(_ bytes: [UInt8]) {
        var outcome = answer
        outcome.response = bytes
        end(with: outcome)
    }

    func fail(_ status: GRPCStatus) { fail(status, details: nil) }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        var outcome = failure(status)
        outcome.details = details?.encoded ?? []
        outcome.furtherDetails = details?.further ?? []
        if status.isMoved { outcome.detour = .otherGroup }
        isFailureFinal = details != nil
        end(with: outcome)
    }

    /// Any other node would fail in the same way (`failAsUnavailableEverywhere`).
    private(set) var isFailureFinal = false

    /// Ends a call that has not reached its handler.
    func turnAway(_ detour: Detour, _ reason: String) {
        var outcome = failure(GRPCStatus(.unavailable, reason))
        outcome.detour = detour
        end(with: outcome)
    }

    /// Takes the call from its handler.
    func withdraw(with status: GRPCStatus?) {
        guard onEnd != nil else { return }
        isWithdrawn = true
        let notify = onCancel
        end(with: status.map(failure))
        notify?()
    }

    private func failure(_ status: GRPCStatus) -> ForwardedAnswer {
        var outcome = answer
        outcome.replace(with: status)
        return outcome
    }

    private func end(with outcome: ForwardedAnswer?) {
        guard let onEnd = onEnd.take() else { return }
        (onCancel, carrier.onCancel) = (nil, nil)
        onEnd(outcome)
    }
}

extension ForwardedAnswer {
    func hasCode(_ other: GRPCCode) -> Bool { code == UInt32(other.rawValue) }

    mutating func replace(with status: GRPCStatus) {
        (response, code, message, details) = ([], UInt32(status.code.rawValue), status.message, [])
    }
}
