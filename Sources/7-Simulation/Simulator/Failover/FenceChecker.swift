import RaftoralBase
import RaftoralEngine
import RaftoralRuntime

/// Knows the true times at which the old cluster has acted, and at which the first standby was promoted.
final class FenceChecker: @unchecked Sendable {
    // Sendable, because a simulation has one thread.
    static let fenceRule = "nothing passes the old cluster's lease check after a promotion"
    static let lossRule = "a promotion loses no more than the bound allows"
    /// Its step fails in the old cluster, so attempts begin there all the time.
    static let waitingType = "await_promotion"
    /// An answer that has passed the lease check reaches its client within this time.
    private static let travelTime = Nanoseconds.milliseconds(50)

    weak var old: Simulation?
    /// When the first standby was promoted, if its seal states a bound.
    var fencedAt: Nanoseconds?
    private var writes: [(key: String, at: Nanoseconds)] = []

    private struct NotPromoted: Error {}

    func register(in registry: inout WorkflowRegistry) {
        let retry = RetryPolicy(attemptCountMax: .max, initialBackoff: .milliseconds(400), backoffFactor: 1)
        registry.register(Self.waitingType) { (context, input: Int) in
            let _: Int = try await context.step("wait", retry: retry) { try self.attempt() }
            return input
        }
    }

    private func attempt() throws -> Int {
        guard let host = old?.world.current?.host, old?.members.contains(where: { $0.host == host }) == true else {
            return 0
        }
        didAct("\(host) begins a step")
        throw NotPromoted()
    }

    func didAct(_ action: @autoclosure () -> String, within delay: Nanoseconds = 0) {
        guard let old, let fencedAt, old.world.now >= fencedAt + delay else { return }
        old.checker.fail(Self.fenceRule, "\(action()) \((old.world.now - fencedAt) / 1_000_000) ms after it")
    }

    /// The client's view also covers answers that bypass the lease check.
    func didReceiveAnswer(from host: String, toWriteOf key: String?) {
        // A fault may hold up the answer to a forwarded call on its way between the nodes.
        if old?.options.hasGroups == false { didAct("an answer of \(host) arrives", within: Self.travelTime) }
        if let key, let old { writes.append((key, old.world.now)) }
    }

    /// Returns the number of acknowledged writes that the new state lacks.
    /// - Parameter boundMilliseconds: by the slowest clock. With 0 nothing may be lost, and with nil anything.
    @discardableResult
    func checkLoss(in state: ExecutionMachine, boundMilliseconds: UInt64?) -> Int {
        let lost = writes.filter { state.variables[$0.key] == nil }
        guard let old, let bound = boundMilliseconds, let first = lost.first, let last = lost.last else {
            return lost.count
        }
        let allowed =
            Nanoseconds.milliseconds(bound) / UInt64(1_000_000 - old.profile.driftPartsPerMillionMax) * 1_000_000
        if bound == 0 || last.at - first.at > allowed + Self.travelTime {
            let span = (last.at - first.at) / 1_000_000
            old.checker.fail(Self.lossRule, "\(lost.count) writes of \(span) ms are lost, and the bound is \(bound) ms")
        }
        return lost.count
    }
}
