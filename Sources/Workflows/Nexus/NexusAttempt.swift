import RaftoralBase
import RaftoralTemporalMessages

/// Brings requests to handlers, and their answers back.
package protocol NexusCarrier: AnyObject {
    func carry(_ attempt: NexusAttempt)
}

/// A request as its handler gets it.
package struct NexusTask {
    /// The time that a handler has for one attempt to start or to cancel a Nexus operation.
    package static let attemptMillisecondsMax: Int64 = 10_000

    package var request: Temporal.NexusRequest
    package var timeoutMilliseconds: Int64
    /// From 1.
    package var attempt: Int32 = 1
    /// Not nil: the task is to send this, and has no request.
    package var callback: CallbackTask?

    package init(request: Temporal.NexusRequest, timeoutMilliseconds: Int64) {
        (self.request, self.timeoutMilliseconds) = (request, timeoutMilliseconds)
    }

    package var isCancellation: Bool { if case .cancelOperation = request.variant { true } else { false } }
}

/// One attempt to start or to cancel an operation, in the hands of its carrier. It has no payload while it waits.
///
/// The carrier calls `take` when it can send the request, and then `finish` once, unless `take` has given it nothing.
package final class NexusAttempt {
    /// - Parameter error: nil once the outcome is durable, or is not needed any more.
    package typealias Completion = (_ error: CommandError?) -> Void

    package let target: Temporal.EndpointTarget.Variant?
    /// Since when it is due, by the cluster's time.
    package let dueMilliseconds: Int64
    /// Tells the receivers behind one server apart: the path of a callback, or the service and the operation.
    package var path = ""
    /// Nobody needs it any more.
    package private(set) var isWithdrawn = false
    package private(set) var isTaken = false
    /// Called when it is withdrawn before `take`.
    package var onWithdrawal: (() -> Void)?
    private let load: (@escaping (NexusTask?) -> Void) -> Void
    private let end: (NexusOutcome, @escaping Completion) -> Void

    package init(
        target: Temporal.EndpointTarget.Variant?, dueMilliseconds: Int64,
        load: @escaping (@escaping (NexusTask?) -> Void) -> Void,
        finish: @escaping (NexusOutcome, @escaping Completion) -> Void
    ) {
        self.target = target
        self.dueMilliseconds = dueMilliseconds
        self.load = load
        end = finish
    }

    /// Paths that differ only in segments with digits have one route. Such segments are usually ids, and lead to the same code.
    package static func route(of path: String) -> String {
        path.split(separator: "/").map { $0.contains(where: \.isNumber) ? "*" : $0 }.joined(separator: "/")
    }

    /// Gives `body` the request; nil when it is not needed any more.
    package func take(_ body: @escaping (NexusTask?) -> Void) {
        guard !isWithdrawn else { return body(nil) }
        (isTaken, onWithdrawal) = (true, nil)
        load(body)
    }

    /// The request has reached no handler after all. The carrier will take it again.
    func putBack() { isTaken = false }

    package func finish(_ outcome: NexusOutcome, completion: @escaping Completion = { _ in }) {
        end(outcome, completion)
    }

    package func withdraw() {
        isWithdrawn = true
        onWithdrawal.take()?()
    }
}
