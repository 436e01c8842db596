import RaftoralBase
import RaftoralEngine

/// During a deployment, workers of two SDKs poll one queue. The engine defers a task that an older worker must not have
/// (`SDKPart`). The leader avoids that where it can, because a deferred task loses its place.
struct MixedWorkers {
    /// After a worker of a newer SDK has taken a task or heard of one, such a task waits this long for its next poll.
    fileprivate static let newerWorkerMilliseconds: UInt64 = 500

    fileprivate var newerExpectedUntil: Nanoseconds = 0
    /// A task has lately met an older worker. Until then, only newer ones get the notices of such tasks.
    fileprivate var olderExpectedUntil: Nanoseconds = 0
}

extension TaskDispatcher {
    /// Puts a poll first that may take the task. Without one, returns the time until which the task waits for it.
    func choosePoller(for entry: TaskQueue.Entry, in queue: TaskQueue) -> Nanoseconds? {
        guard let run = engine.run(entry.stored.position.run), run.sdk.format > 0 else { return nil }
        let sdk = run.sdk
        let now = now
        queue.chooseWorkerInTurn(for: entry.task, of: run)
        let soon = now + .milliseconds(MixedWorkers.newerWorkerMilliseconds)
        if let newer = queue.pollers.first, sdk.admits(newer.sdkFormat) {
            queue.mixed.newerExpectedUntil = soon
            return nil
        }
        guard !queue.pollers.isEmpty || now < queue.mixed.olderExpectedUntil else { return nil }
        if case .activity(_, let eventID) = entry.task, sdk.admits(0, activity: eventID) { return nil }
        if !queue.pollers.isEmpty { queue.mixed.olderExpectedUntil = soon }
        if let newer = queue.pollers.first(where: { sdk.admits($0.sdkFormat) }) {
            queue.remove(newer)
            queue.addFirst(newer)
            queue.mixed.newerExpectedUntil = soon
            return nil
        }
        if notices.announce(priority: entry.stored.priority.level, in: queue, toReaderOf: sdk.format) {
            queue.mixed.newerExpectedUntil = soon
        }
        return now < queue.mixed.newerExpectedUntil ? queue.mixed.newerExpectedUntil : nil
    }
}

extension TaskQueue {
    /// A task that workers have given back or failed goes to each waiting worker in turn. In the order of the polls, a worker that
    /// has sent many would get it again and again, although another one can take it.
    fileprivate func chooseWorkerInTurn(for task: QueuedTask, of run: Execution) {
        let tryCount =
            switch task {
            case .activity(_, let eventID): Int(run.activities.element(ofEvent: eventID)?.returnCount ?? 0)
            case .workflow: Int(run.stall.trouble?.count ?? 0)
            case .admission, .stalled, .step, .query: 0
            }
        guard tryCount > 0, !isSticky else { return }
        let polls = pollers.filter { run.sdk.admits($0.sdkFormat) }
        let workers = Array(Set(polls.map(\.workerKey))).ordered()
        guard let poll = polls.first(where: { $0.workerKey == workers[tryCount % workers.count] }) else { return }
        remove(poll)
        addFirst(poll)
    }
}
