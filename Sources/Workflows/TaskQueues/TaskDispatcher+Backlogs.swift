import RaftoralBase
import RaftoralStorage

// The state store has every task that waits. The leader keeps the head of each queue in memory, and reads on when workers have taken
// most of it. So a new leader reads only the queues that are polled.
extension TaskDispatcher {
    /// How many tasks the queue may have in memory.
    private var room: Int {
        let limits = node.limits.node
        return entries.count < limits.queuedTaskCountMax
            ? limits.queuedTaskCountPerQueueMax : min(16, limits.queuedTaskCountPerQueueMax)
    }

    /// True: the task is not kept in memory, and a later read finds it. The store has no queries, and no queues of single workers.
    func leavesToStore(_ entry: TaskQueue.Entry, _ queue: TaskQueue) -> Bool {
        guard entry.expires == nil, entry.task.run != nil else { return false }
        let position = entry.stored.position
        let isFull =
            queue.polledAt == 0 && entries.count >= node.limits.node.queuedTaskCountMax || queue.taskCount >= room
        if queue.unread == nil, isFull { queue.unread = position }
        guard let unread = queue.unread, position >= unread else { return false }
        queue.arrivals?.append(entry.stored)
        return true
    }

    func readBacklog(of queue: TaskQueue) {
        guard let first = queue.unread, queue.arrivals == nil, queue.polledAt > 0, queue.taskCount <= room / 4 else {
            return
        }
        let (key, count) = (queue.key, max(1, room / 2))
        queue.arrivals = []
        group.readStore(after: engine.changedIndex, until: nil) { database throws(StorageError) in
            try StoredTask.read(key, from: first, count: count + 1, in: database)
        } completion: { [weak self] result in
            let arrivals = queue.arrivals.take() ?? []
            guard let self, queues[key] === queue else { return }
            switch result {
            case .success(let tasks):
                queue.unread = tasks.count > count ? tasks[count].position : nil
                for task in tasks.prefix(count) { take(task, into: queue) }
                for task in arrivals where !leavesToStore(.init(task.task, task), queue) { take(task, into: queue) }
                match(queue)
            case .failure(let error):
                watched.insert(key)
                node.stop(ifFatal: error)
            }
        }
    }

    private func take(_ stored: StoredTask, into queue: TaskQueue) {
        let run = stored.position.run
        guard entries[stored.task] == nil,
            isUncached(run) || engine.run(run)?.waitingTask(stored.task)?.queue == queue.key
        else { return }
        keep(.init(stored.task, stored), in: queue)
    }
}
