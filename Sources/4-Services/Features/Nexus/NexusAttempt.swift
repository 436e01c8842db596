import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// A request as its handler gets it.
struct NexusTask {
    /// The time that a handler has for one attempt to start or to cancel a Nexus operation.
    static let attemptMillisecondsMax: Int64 = 10_000

    var request: Temporal.NexusRequest
    var timeoutMilliseconds: Int64
    /// Attempts count from 1.
    var attempt: Int32 = 1
    /// A task that sends a callback has no request.
    var callback: CallbackTask?

    var isCancellation: Bool { if case .cancelOperation = request.variant { true } else { false } }
}

/// One attempt to start or to cancel an operation, in the hands of its carrier. It has no payload while it waits.
///
/// The carrier calls `take` when it can send the request, and then `finish` once, unless `take` has given it nothing.
final class NexusAttempt {
    /// - Parameter error: nil once the outcome is durable, or is not needed any more.
    typealias Completion = (_ error: CommandError?) -> Void

    let target: Temporal.EndpointTarget.Variant?
    /// The attempt is due since then, by the cluster's time.
    let dueMilliseconds: Int64
    /// The path of a callback, or the service and the operation, tells the receivers behind one server apart.
    var path = ""
    /// The number of the caller's namespace.
    var namespace: UInt32 = 0
    /// Its place in the line to another group, which it keeps while no worker takes it.
    var place = 0
    /// Nobody needs the attempt any more.
    private(set) var isWithdrawn = false
    private(set) var isTaken = false
    /// This is called when the attempt is withdrawn. `take` removes it; a carrier that can recall its request sets it again.
    var onWithdrawal: (() -> Void)?
    private let load: (@escaping (NexusTask?) -> Void) -> Void
    private let end: (NexusOutcome, @escaping Completion) -> Void

    init(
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
    static func route(of path: String) -> String {
        path.split(separator: "/").map { $0.contains(where: \.isNumber) ? "*" : $0 }.joined(separator: "/")
    }

    /// Gives `body` the request; nil when it is not needed any more.
    func take(_ body: @escaping (NexusTask?) -> Void) {
        guard !isWithdrawn else { return body(nil) }
        (isTaken, onWithdrawal) = (true, nil)
        load(body)
    }

    /// The request has reached no handler after all. The carrier will take it again.
    func putBack() { isTaken = false }

    func finish(_ outcome: NexusOutcome, completion: @escaping Completion = { _ in }) {
        end(outcome, completion)
    }

    func withdraw() {
        isWithdrawn = true
        onWithdrawal.take()?()
    }
}
