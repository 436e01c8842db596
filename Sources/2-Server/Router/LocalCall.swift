import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// A call from within the process: the same services and answers as over the wire, without the wire.
final class LocalCall<Response: WireMessage>: ServiceCall {
    typealias Answer = Result<Response, GRPCStatus>

    var onCancel: (() -> Void)?
    private(set) var isCancelled = false
    let trace: TraceContext?
    var timer: (any ScheduledTimer)?
    /// Takes the call over when its namespace has moved.
    var onMoved: ((any ServiceCall) -> Void)?
    var onShard: ((HashRange, GroupID) -> Void)?
    /// The call that this one is a part of.
    let client: (any ServiceCall)?
    var isRepeated = false
    private let completion: (Answer) -> Void

    init(trace: TraceContext? = nil, for client: (any ServiceCall)? = nil, completion: @escaping (Answer) -> Void) {
        (self.trace, self.client) = (trace ?? client?.trace, client)
        self.completion = completion
    }

    var deadline: Nanoseconds? { client?.deadline }
    var origin: Caller? { client?.origin }
    var principal: [UInt8] { client?.principal ?? [] }
    var lacksClusterRole: Bool { client?.lacksClusterRole ?? false }
    var supportedFeatures: String { client?.supportedFeatures ?? "" }
    var clientName: String { client?.clientName ?? "" }

    func didReachShard(_ range: HashRange, in group: GroupID) { onShard?(range, group) }

    func respond(_ bytes: [UInt8]) {
        do {
            give(.success(try bytes.withUnsafeBytes { try Response(decoding: $0) }))
        } catch {
            fail(GRPCStatus(code: .internalError, message: "unreadable answer: \(error)"))
        }
    }

    func fail(_ status: GRPCStatus) {
        guard status.isMoved, let onMoved = onMoved.take() else { return give(.failure(status)) }
        onCancel = nil
        onMoved(self)
    }

    func giveUp(_ status: GRPCStatus) {
        guard !isCancelled else { return }
        onCancel?()
        fail(status)
    }

    private func give(_ answer: Answer) {
        guard !isCancelled else { return }
        isCancelled = true
        (onCancel, onMoved, onShard) = (nil, nil, nil)
        timer.take()?.cancel()
        completion(answer)
    }
}
