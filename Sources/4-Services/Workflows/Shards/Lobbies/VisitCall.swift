import RaftoralBase
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport

/// A poll or a watch on its way from a lobby to one shard and back.
final class VisitCall: ServiceCall {
    let visit: PollVisit?
    let deadline: Nanoseconds?
    var callID = ""
    var copy: UInt32 = 0
    var onCancel: (() -> Void)?
    /// The worker's call. A watch has none, and neither has an overdue visit.
    private var poll: (any ServiceCall)?
    private var completion: ((VisitCall, CallOutcome) -> Void)?
    private var isWithdrawn = false

    init(
        _ visit: PollVisit, of poll: (any ServiceCall)?, deadline: Nanoseconds?,
        completion: @escaping (VisitCall, CallOutcome) -> Void
    ) {
        (self.visit, self.poll, self.deadline, self.completion) = (visit, poll, deadline, completion)
    }

    var trace: TraceContext? { poll?.trace }
    var isCancelled: Bool { isWithdrawn || poll?.isCancelled == true }

    /// Lets the visit continue without the worker's call, and with another completion.
    func detach(completion: @escaping (VisitCall, CallOutcome) -> Void) { (poll, self.completion) = (nil, completion) }

    func cancel() {
        guard completion.take() != nil else { return }
        isWithdrawn = true
        onCancel.take()?()
    }

    func respond(_ bytes: [UInt8]) { end(with: .answer(bytes)) }
    func fail(_ status: GRPCStatus) { fail(status, details: nil) }
    func fail(_ status: GRPCStatus, details: StatusDetails?) { end(with: .failure(status, details)) }

    private func end(with outcome: CallOutcome) {
        onCancel = nil
        completion.take()?(self, outcome)
    }
}
