import RaftoralBase
import Synchronization

/// The lease check for effects that need no entry: attempts of Swift steps, and outgoing calls. Any thread may ask, because a step
/// can wait for its thread for longer than the lease lasts.
package final class AttemptGate: Sendable {
    private let end = Atomic<Nanoseconds>(.max)
    // Other threads read only `continuousNow`, which does not depend on the loop.
    nonisolated(unsafe) private let clock: any Clock
    private let node: NodeID
    private let observer: (any NodeObserver)?

    init(_ node: NodeContext) { (clock, self.node, observer) = (node.clock, node.id, node.configuration.observer) }

    func open(until time: Nanoseconds) { end.store(time, ordering: .relaxed) }

    /// By the clock that counts suspends.
    package var openUntil: Nanoseconds { end.load(ordering: .relaxed) }

    package var isOpen: Bool {
        let end = openUntil
        return end == .max || clock.continuousNow < end
    }

    /// Call it immediately before the attempt.
    package func admitsAttempt() -> Bool {
        guard isOpen else { return false }
        observer?.passedLeaseCheck(node: node)
        return true
    }
}
