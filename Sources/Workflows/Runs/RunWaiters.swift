import RaftoralBase
import RaftoralEngine
import RaftoralRouter

/// Calls that wait for something to happen in a run. Every node has its own, because each applies all changes.
final class RunWaiters {
    /// What became of an update that has left nothing in the state.
    struct Rejection {
        let updateID: String
        /// Nil: it has broken its workflow task.
        let failure: [UInt8]?
    }

    final class Waiter {
        let call: any ServiceCall
        /// False: only the end of the run concerns it.
        let followsChanges: Bool
        /// Answers the call when it can; false: it still waits.
        let answer: (Rejection?) -> Bool
        var timer: (any ScheduledTimer)?
        fileprivate var key: UInt64 = 0

        init(_ call: any ServiceCall, followsChanges: Bool, answer: @escaping (Rejection?) -> Bool) {
            self.call = call
            self.followsChanges = followsChanges
            self.answer = answer
        }
    }

    private var byRun: [LogIndex: [UInt64: Waiter]] = [:]
    private var lastKey: UInt64 = 0
    private(set) var count = 0
    private var followerCount = 0

    func add(_ waiter: Waiter, for run: LogIndex) {
        lastKey += 1
        waiter.key = lastKey
        byRun[run, default: [:]][lastKey] = waiter
        count += 1
        if waiter.followsChanges { followerCount += 1 }
    }

    func remove(_ waiter: Waiter, for run: LogIndex) {
        guard byRun[run]?.removeValue(forKey: waiter.key) != nil else { return }
        waiter.timer.take()?.cancel()
        count -= 1
        if waiter.followsChanges { followerCount -= 1 }
        if byRun[run]?.isEmpty == true { byRun[run] = nil }
    }

    func handle(_ effects: [ExecutionEffect]) {
        guard count > 0 else { return }
        for effect in effects {
            switch effect {
            case .updateRejected(let run, let updateID, let failure):
                recheck(run, Rejection(updateID: updateID, failure: failure))
            case .updateAborted(let run, let updateID): recheck(run, Rejection(updateID: updateID, failure: nil))
            case .changed(let run) where followerCount > 0, .closed(let run): recheck(run)
            case .namespaceDeleted: recheckAll()
            default: continue
            }
        }
    }

    /// After a snapshot, anything may have happened.
    func recheckAll() { for run in byRun.keys.ordered() { recheck(run) } }

    /// The node shuts down: the callers ask another one.
    func failAll() {
        for run in byRun.keys.ordered() { fail(run, CommandError.shuttingDown.status.message) }
    }

    func fail(_ run: LogIndex, _ reason: String) {
        for waiter in waiters(of: run) {
            remove(waiter, for: run)
            waiter.call.fail(.unavailable, reason)
        }
    }

    private func waiters(of run: LogIndex) -> [Waiter] { byRun[run]?.values.ordered { $0.key < $1.key } ?? [] }

    func recheck(_ run: LogIndex, _ rejection: Rejection? = nil) {
        for waiter in waiters(of: run) where waiter.answer(rejection) { remove(waiter, for: run) }
    }
}
