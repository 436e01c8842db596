import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// A node's right to serve. It ends before a standby takes the cluster's place.
package protocol Lease: AnyObject {
    /// False: the answer to a call that begins now needs no check.
    var isInForce: Bool { get }
    /// The right will not return.
    var isStopped: Bool { get }
    /// It has stopped for a planned switch, and the standby has not taken over yet.
    var isSwitching: Bool { get }
    /// Why the node does not serve; nil when it does.
    var problem: String? { get }
    /// Until this time new calls wait, because a node that has just started gets its first lease in a moment.
    var expectedUntil: Nanoseconds { get }
    /// The lease check. Call it immediately before the answer leaves.
    /// - Parameter isAcknowledgement: the answer reports a command's success or hands out a task, so it cannot become stale.
    func admitsAnswer(isAcknowledgement: Bool) -> Bool
}

extension Lease {
    /// Workers keep their attempts during a switch, if they hear of it.
    private var details: StatusDetails? { isSwitching ? .reason(.standbySwitch) : nil }

    /// Fails a call for lack of the lease.
    func refuse(_ call: any ServiceCall, with status: GRPCStatus) {
        // Details would keep the asking node from looking for another one.
        call.fail(status, details: call.isForwarded ? nil : details)
    }

    /// What the calls of clients get while the node sends them away.
    package func dismissal(_ status: GRPCStatus) -> PreparedFailure {
        details?.prepare(status) ?? PreparedFailure(status)
    }
}

/// Lets answers leave while the node has its lease, and holds them while the lease may return. Confined to the loop.
package final class AnswerGate {
    /// Answers that wait for the node's lease. Further calls fail with `UNAVAILABLE`.
    static let heldAnswerCountMax = 10_000
    /// The bytes of the answers that wait for the node's lease.
    static let heldAnswerByteCountMax = 64 << 20

    private struct Answer {
        let byteCount: Int
        let isAcknowledgement: Bool
        let deadline: Nanoseconds
        let send: (_ refusal: GRPCStatus?) -> Void
    }

    package var lease: (any Lease)?
    private let clock: any Clock
    private let patience: Nanoseconds
    private var held: [Answer] = []
    private var heldByteCount = 0

    init(clock: any Clock, patience: Nanoseconds) { (self.clock, self.patience) = (clock, patience) }

    package var heldCount: Int { held.count }
    var isInForce: Bool { lease?.isInForce == true }

    /// Returns a call whose answer passes this gate.
    /// - Parameter abandon: gets an answer that does not reach the caller.
    package func guarding(_ call: any ServiceCall, acknowledges: Bool, abandon: (([UInt8]) -> Void)? = nil)
        -> any ServiceCall
    {
        isInForce ? GuardedCall(call, self, acknowledges: acknowledges, abandon: abandon) : call
    }

    /// Calls `send` once: without a refusal when the answer may leave.
    package func pass(byteCount: Int = 0, isAcknowledgement: Bool, _ send: @escaping (_ refusal: GRPCStatus?) -> Void) {
        pass(
            Answer(
                byteCount: byteCount, isAcknowledgement: isAcknowledgement, deadline: clock.now + patience, send: send))
    }

    private func pass(_ answer: Answer) {
        guard let lease, !lease.admitsAnswer(isAcknowledgement: answer.isAcknowledgement) else {
            return answer.send(nil)
        }
        guard !lease.isStopped, clock.now < answer.deadline, held.count < Self.heldAnswerCountMax,
            heldByteCount + answer.byteCount <= Self.heldAnswerByteCountMax
        else {
            reached("an answer is refused for lack of a lease")
            return answer.send(CommandError.outcomeUnknown(lease.problem ?? "the node has no lease").status)
        }
        reached("an answer waits for the node's lease")
        held.append(answer)
        heldByteCount += answer.byteCount
    }

    /// Sends the held answers that may leave, and fails those that have waited too long.
    package func tick() { for answer in takeHeld() { pass(answer) } }

    func close() { for answer in takeHeld() { answer.send(CommandError.shuttingDown.status) } }

    private func takeHeld() -> [Answer] {
        defer { (held, heldByteCount) = ([], 0) }
        return held
    }
}

private final class GuardedCall: WrappingCall {
    let wrapped: any ServiceCall
    private let gate: AnswerGate
    private let acknowledges: Bool
    private let abandon: (([UInt8]) -> Void)?
    private var isAnswered = false

    init(_ call: any ServiceCall, _ gate: AnswerGate, acknowledges: Bool, abandon: (([UInt8]) -> Void)?) {
        (wrapped, self.gate, self.acknowledges, self.abandon) = (call, gate, acknowledges, abandon)
    }

    func postpones(answerByteCount: Int) -> Bool { wrapped.postpones(answerByteCount: answerByteCount) }

    func respond(_ bytes: [UInt8]) {
        // Whoever answers a call that is cancelled already has taken care of its task.
        guard takeAnswer(), !wrapped.isCancelled else { return }
        gate.pass(byteCount: bytes.count, isAcknowledgement: acknowledges) { [self] refusal in
            if refusal != nil || wrapped.isCancelled { abandon?(bytes) }
            if let refusal { refuse(with: refusal) } else { wrapped.respond(bytes) }
        }
    }

    func fail(_ status: GRPCStatus) { fail(status) { [wrapped] in wrapped.fail(status) } }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        fail(status, byteCount: details?.encoded.count ?? 0) { [wrapped] in wrapped.fail(status, details: details) }
    }

    private func fail(_ status: GRPCStatus, byteCount: Int = 0, send: @escaping () -> Void) {
        guard takeAnswer() else { return }
        switch status.code {
        case .unavailable where gate.lease?.isStopped == true:
            refuse(with: GRPCStatus(.unavailable, gate.lease?.problem ?? status.message))
        // Unlike `NOT_FOUND`, these tell nothing about the state.
        case .unavailable, .deadlineExceeded, .cancelled: send()
        default:
            gate.pass(byteCount: byteCount + status.message.utf8.count, isAcknowledgement: false) { [self] in
                if let refusal = $0 { refuse(with: refusal) } else { send() }
            }
        }
    }

    private func refuse(with status: GRPCStatus) {
        guard let lease = gate.lease else { return wrapped.fail(status, details: nil) }
        lease.refuse(wrapped, with: status)
    }

    /// The handler must not hear of a cancellation while its answer is held.
    private func takeAnswer() -> Bool {
        guard !isAnswered else { return false }
        (isAnswered, wrapped.onCancel) = (true, nil)
        return true
    }
}

extension Method {
    /// The calls of peers and those that operate or diagnose the cluster need no lease. Nor do those by which SDKs connect.
    var needsLease: Bool {
        whenUnready != .stays && namespace != .any || role.isOfClients || path.hasSuffix("/RunNexusTask")
            || endsOperation
    }

    /// A success of the method is no read.
    var acknowledges: Bool { role.isOfClients || role == .worker || role == .admin || endsOperation }

    /// The sender of a result never repeats it after the answer.
    private var endsOperation: Bool { role == .peer && path.hasSuffix("/CompleteNexusOperation") }
}
