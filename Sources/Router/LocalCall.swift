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
    private let completion: (Answer) -> Void

    init(trace: TraceContext?, completion: @escaping (Answer) -> Void) {
        self.trace = trace
        self.completion = completion
    }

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
        (onCancel, onMoved) = (nil, nil)
        timer.take()?.cancel()
        completion(answer)
    }
}
