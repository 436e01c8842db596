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
