import RaftoralBase
import RaftoralEngine
import RaftoralRouter

/// Calls that wait for something to happen in a run. Every node has its own, because each applies all changes.
package final class RunWaiters {
    /// What became of an update that has left nothing in the state.
    package struct Rejection {
        package let updateID: String
        /// Nil: it has broken its workflow task.
        package let failure: [UInt8]?
    }

    final class Waiter {
        let call: any ServiceCall
        /// False: only the end of the run concerns it.
        let followsChanges: Bool
        /// Answers the call when it can; false: it still waits.
        let answer: (Rejection?) -> Bool
        var timer: (any ScheduledTimer)?
        /// Ends a long poll, so that its caller asks again.
        var answerEmpty: (() -> Void)?
        /// Those of one run are a ring, in the order of their arrival. Nil outside of it.
        fileprivate var next: Waiter?
        fileprivate unowned(unsafe) var previous: Waiter?

        init(_ call: any ServiceCall, followsChanges: Bool, answer: @escaping (Rejection?) -> Bool) {
            self.call = call
            self.followsChanges = followsChanges
            self.answer = answer
        }
    }

    /// The oldest waiter of each run.
    private var byRun: [LogIndex: Waiter] = [:]
    private(set) var count = 0
    private var followerCount = 0

    deinit { for run in byRun.keys { for waiter in waiters(of: run) { waiter.next = nil } } }

    func add(_ waiter: Waiter, for run: LogIndex) {
        let first = byRun[run] ?? waiter
        let last = first.previous ?? waiter
        (waiter.previous, waiter.next) = (last, first)
        (last.next, first.previous) = (waiter, waiter)
        if first === waiter { byRun[run] = waiter }
        count += 1
        if waiter.followsChanges { followerCount += 1 }
    }

    func remove(_ waiter: Waiter, for run: LogIndex) {
        guard let next = waiter.next, let previous = waiter.previous else { return }
        (previous.next, next.previous) = (next, previous)
        (waiter.next, waiter.previous) = (nil, nil)
        if byRun[run] === waiter { byRun[run] = next === waiter ? nil : next }
        waiter.timer.take()?.cancel()
        count -= 1
        if waiter.followsChanges { followerCount -= 1 }
    }

    func handle(_ effects: [ExecutionEffect]) {
        guard count > 0 else { return }
        var concernsAll = false
        for effect in effects {
            switch effect {
            case .updateRejected(let run, let updateID, let failure):
                recheck(run, Rejection(updateID: updateID, failure: failure))
            case .updateAborted(let run, let updateID): recheck(run, Rejection(updateID: updateID, failure: nil))
            case .changed(let run) where followerCount > 0, .closed(let run): recheck(run)
            case .namespaceDeleted, .ownershipChanged: concernsAll = true
            default: continue
            }
        }
        if concernsAll { recheckAll() }
    }

    /// After a snapshot, anything may have happened.
    func recheckAll() { for run in byRun.keys.ordered() { recheck(run) } }

    func endLongPolls() {
        for run in byRun.keys.ordered() {
            for waiter in waiters(of: run) where waiter.answerEmpty != nil {
                remove(waiter, for: run)
                waiter.answerEmpty?()
            }
        }
    }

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

    private func waiters(of run: LogIndex) -> [Waiter] {
        guard let first = byRun[run] else { return [] }
        var all = [first]
        while let next = all[all.count - 1].next, next !== first { all.append(next) }
        return all
    }

    func recheck(_ run: LogIndex, _ rejection: Rejection? = nil) {
        for waiter in waiters(of: run) where waiter.answer(rejection) { remove(waiter, for: run) }
    }
}
