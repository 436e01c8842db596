import RaftoralBase
import RaftoralTransport

/// A call that has come without a deadline, and has got one from the node.
final class TimedCall: WrappingCall {
    /// The deadline of a query that has none, as on Temporal's server; also of the other calls of its API that wait for the leader.
    static let timeoutMillisecondsDefault: UInt64 = 30_000

    let wrapped: any ServiceCall
    let deadline: Nanoseconds?
    var onCancel: (() -> Void)?
    private var isExpired = false
    private var timer: (any ScheduledTimer)?

    init(_ call: any ServiceCall, timeoutMilliseconds: UInt64, _ clock: any Clock) {
        wrapped = call
        deadline = clock.now + .milliseconds(timeoutMilliseconds)
        timer = clock.schedule(after: .milliseconds(timeoutMilliseconds)) { [self] in
            isExpired = true
            end()?()
            call.fail(
                .deadlineExceeded, "no answer within \(timeoutMilliseconds) ms: try again, or set a later deadline")
        }
        call.onCancel = { [weak self] in self?.end()?() }
    }

    var isCancelled: Bool { isExpired || wrapped.isCancelled }

    func respond(_ bytes: [UInt8]) {
        end()
        wrapped.respond(bytes)
    }

    func fail(_ status: GRPCStatus) { fail(status, details: nil) }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        end()
        wrapped.fail(status, details: details)
    }

    /// Returns what the handler does when its caller has gone.
    @discardableResult
    private func end() -> (() -> Void)? {
        timer.take()?.cancel()
        return onCancel.take()
    }
}
