import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import Synchronization

/// What an execution holds back while an operator has paused its run.
///
/// The code receives no record, no attempt begins, and the run does not end. Attempts that have begun are recorded. The execution
/// stays in memory unless it only waits, because a run of an earlier level would forget its failed attempts. A paused run gets no
/// new execution.
struct RunPause {
    fileprivate var heldAttempts: [WaitID] = []
    var heldEnd: Command?
}

extension RunExecution {
    /// Nothing happens until the run is unpaused.
    var restsInPause: Bool { run.isPaused && unfinishedWorkCount == 0 && executor.scheduler.isIdle(executor) }

    /// Effects may come in batches, so the run may have been paused and unpaused since the last call.
    func followPause() {
        if executor.isPaused.exchange(run.isPaused, ordering: .relaxed) != run.isPaused {
            if run.isPaused { releaseSlot() } else { reacquireSlot() }
        }
        guard !run.isPaused else { return }
        for wait in pause.heldAttempts { wake(wait) }
        pause.heldAttempts = []
        if let end = pause.heldEnd.take() { propose(end) { $0.judge($1) } }
        executor.scheduler.wake(executor)
    }

    /// Returns when an attempt that was postponed so often should ask again.
    func postponeAttempt(count: UInt32, outlastsTask: Bool) async throws {
        let wait = makeDelayID()
        guard run.isPaused else {
            return try await delay(AttemptPostponed.pace.backoff(after: count), as: wait, outlastsTask: outlastsTask)
        }
        pause.heldAttempts.append(wait)
        try await waitForChange(as: wait, outlastsTask: outlastsTask)
    }
}
