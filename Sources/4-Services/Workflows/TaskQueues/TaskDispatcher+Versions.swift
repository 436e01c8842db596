import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages

// The leader has one queue in memory for each version of a task queue. The store has one for all, and each version reads its part of
// it. So a change of the routing writes no task: tasks move between the queues in memory, or these read the store again.
extension TaskDispatcher {
    /// The queue whose workers get the task now.
    func destination(of task: StoredTask) -> TaskQueueKey {
        // An ended run stays pinned when all deployments are gone.
        task.queue.kind == .workflow && !task.route.pin.isUnversioned
            ? task.queue.of(task.route.pin) : destination(task.queue, task.route)
    }

    func destination(_ queue: TaskQueueKey, _ route: @autoclosure () -> TaskRoute) -> TaskQueueKey {
        guard let type = queue.kind.type, let namespace = engine.namespaces[number: queue.namespace],
            namespace.deployments != nil
        else { return queue }
        return queue.of(namespace.version(for: route(), on: queue.name, type))
    }

    func routing(of queue: TaskQueueKey) -> QueueRouting? {
        queue.kind.type.flatMap { engine.namespaces[number: queue.namespace]?.routing(of: queue.name, $0) }
    }

    /// The queues in memory of all versions of the task queue, and of its workers without a version.
    func versions(of queue: TaskQueueKey) -> [TaskQueue] {
        ([.unversioned] + (routing(of: queue)?.members ?? [])).compactMap { existingQueue(queue.of($0)) }
    }

    /// The queues in memory that have the same limits and rates: those of the versions, and that of the Swift steps.
    func sharers(of queue: TaskQueueKey) -> [TaskQueue] {
        guard queue.kind.hasRates else { return versions(of: queue) }
        let all = versions(of: TaskQueueKey(queue.namespace, name: queue.name, kind: .activity))
        return existingQueue(TaskQueueKey(queue.namespace, name: queue.name, kind: .step)).map { all + [$0] } ?? all
    }

    /// Queues that share a rate take turns: the one that has waited longest wakes first.
    func delay(of queue: TaskQueue) -> Nanoseconds {
        let earlier = sharers(of: queue.key).count {
            $0.servedAt < queue.servedAt && $0.taskCount > 0 && ($0.hasWorkers || $0.key.kind.isAdmitted)
        }
        return earlier == 0 ? 0 : .milliseconds(UInt64(min(earlier + 1, 8)))
    }

    func followRouting(of names: [String], in namespace: Namespace.Number) {
        for name in names { stalled.retryAll(of: TaskQueueKey(namespace, name: name, kind: .stalled)) }
        let names = Set(names.map(UTF8Key.init))
        let changed = queues.values.filter {
            $0.key.namespace == namespace && $0.key.kind.type != nil && !$0.isSticky
                && names.contains(UTF8Key($0.key.name))
        }.ordered { $0.key < $1.key }
        let waiting = changed.flatMap(\.entries).ordered { $0.stored.position < $1.stored.position }
        for entry in waiting { remove(entry.task) }
        if knowsAllQueues, !changed.contains(where: \.hasUnread) {
            for entry in waiting where entry.task.run != nil {
                keep(.init(entry.task, entry.stored), in: queue(destination(of: entry.stored)))
            }
        } else {
            knowsAllQueues = false
            for queue in changed { queue.forgetTasks() }
        }
        // The store does not have these.
        for entry in waiting where entry.task.run == nil { enqueueAgain(entry, mayStick: false) }
        for queue in changed { match(queue) }
    }
}

extension TaskQueueKey.Kind {
    /// Nil: no worker polls it.
    var type: Temporal.TaskQueueType? {
        switch self {
        case .workflow: .workflow
        case .activity: .activity
        case .admission, .stalled, .step: nil
        }
    }
}
