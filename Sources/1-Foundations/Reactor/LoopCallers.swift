import RaftoralBase

/// Whoever waits on another thread, or in another task, for what a loop does: told when the loop will not do it any more,
/// because it was closed, or stopped and not run again.
package final class LoopCallers: @unchecked Sendable {
    // Unchecked, because the lock guards all state.
    private let lock = Lock()
    private let patience: Duration
    private var waiting: [UInt64: @Sendable () -> Void] = [:]
    private var nextCaller: UInt64 = 0
    private var phase = Phase.open
    private var runCount: UInt64 = 0
    private var isGivingUp = false

    private enum Phase { case open, stopped, closed }

    init(limits: ReactorLimits) { patience = .milliseconds(Int64(clamping: limits.stoppedLoopMilliseconds)) }

    /// Nil when the loop is closed. `giveUp` runs on any thread, at most once.
    package func add(_ giveUp: @escaping @Sendable () -> Void) -> UInt64? {
        let caller: UInt64? = lock.withLock {
            guard phase != .closed else { return nil }
            nextCaller += 1
            waiting[nextCaller] = giveUp
            return nextCaller
        }
        giveUpLater()
        return caller
    }

    package func remove(_ caller: UInt64) { lock.withLock { _ = waiting.removeValue(forKey: caller) } }

    func loopRuns() {
        lock.withLock {
            runCount += 1
            phase = .open
        }
    }

    func loopHasStopped() {
        lock.withLock { phase = .stopped }
        giveUpLater()
    }

    func loopHasClosed() {
        lock.withLock { phase = .closed }
        giveUp { true }
    }

    /// A loop may be run again after a stop; nobody waits for that indefinitely.
    private func giveUpLater() {
        let run: UInt64? = lock.withLock {
            guard phase == .stopped, !waiting.isEmpty, !isGivingUp else { return nil }
            isGivingUp = true
            return runCount
        }
        guard let run else { return }
        Task.detached { [self] in
            try? await Task.sleep(for: patience)
            lock.withLock { isGivingUp = false }
            giveUp { phase == .stopped && runCount == run }
            // It has run meanwhile, and stopped again.
            giveUpLater()
        }
    }

    private func giveUp(if isOver: () -> Bool) {
        let callers: [@Sendable () -> Void] = lock.withLock {
            guard isOver() else { return [] }
            defer { waiting = [:] }
            return waiting.ordered { $0.key < $1.key }.map(\.value)
        }
        for giveUp in callers { giveUp() }
    }
}
