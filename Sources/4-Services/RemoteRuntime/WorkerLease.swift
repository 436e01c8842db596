import RaftoralBase
import Synchronization

/// The time until which no other worker gets this one's runs. The threads of steps read it.
final class WorkerLease: Sendable {
    private let end = Atomic<Nanoseconds>(0)
    // Other threads read only `continuousNow`, which does not depend on the loop.
    nonisolated(unsafe) private let clock: any Clock

    init(_ clock: any Clock) { self.clock = clock }

    var isValid: Bool { clock.continuousNow < end.load(ordering: .relaxed) }

    /// - Parameter sentAt: the `continuousNow` of the request. The leader counts from a later moment.
    func extend(by milliseconds: UInt32, from sentAt: Nanoseconds) {
        if milliseconds > 0 { end.max(sentAt + .milliseconds(UInt64(milliseconds)), ordering: .relaxed) }
    }

    func revoke() { end.store(0, ordering: .relaxed) }
}
