import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// The task queues of one shard that a shared limit holds back.
package struct QueueWants {
    /// Slots would be wasted on the tasks of a queue that no worker has polled for so long.
    private static let pollPauseMilliseconds: UInt64 = 1_000

    private let dispatcher: TaskDispatcher
    private let hasKeys: Bool
    private var queues: [TaskQueue] = []

    package init(of limit: SharedLimit, in namespace: Namespace, _ dispatcher: TaskDispatcher) {
        (self.dispatcher, hasKeys) = (dispatcher, limit.countPerKey != nil)
        guard let settings = limit.settings, let kind = TaskQueueKey.Kind(rawValue: settings.kind.rawValue) else {
            return
        }
        queues = dispatcher.sharers(of: TaskQueueKey(namespace.number, name: settings.name, kind: kind))
    }

    /// For the tasks in memory that could leave if they had slots.
    package var all: [SlotWant] { queues.flatMap(wants) }

    private func wants(of queue: TaskQueue) -> [SlotWant] {
        let now = dispatcher.now
        let soon = now + .milliseconds(Self.pollPauseMilliseconds)
        var wants = queue.promised.ordered { $0.key < $1.key }.map {
            SlotWant(key: hash($0.key), count: Int64($0.value))
        }
        guard
            queue.key.kind.isAdmitted || queue.isPolled(within: .milliseconds(Self.pollPauseMilliseconds), now: now),
            queue.rates.whole.nextTaskAt < soon
        else { return wants }
        for lane in queue.lanes where queue.rates.ofKeys.nextTaskAt(of: lane.key, now: now) < soon {
            guard var due = lane.entries.first?.stored.position.dueMilliseconds else { continue }
            // The shards take turns, so that an old backlog of one fairness key does not hold up the others.
            if !hasKeys, !lane.key.text.isEmpty { due = max(due, queue.promisedMilliseconds) }
            var want = SlotWant(
                key: hash(lane.key), count: Int64(lane.taskCount), priority: lane.level, waitingMilliseconds: due)
            if let other = wants.last, other.key == want.key, other.priority == want.priority {
                (want.count, want.waitingMilliseconds) = (want.count + other.count, min(due, other.waitingMilliseconds))
                wants.removeLast()
            }
            wants.append(want)
        }
        return wants
    }

    private func hash(_ key: UTF8Key) -> UInt64 { hasKeys ? SharedLimit.hash(of: key.text) : 0 }

    /// The lanes of full keys may give their places in memory to others.
    /// - Parameter hasReleases: a key that only the store has may have room now.
    package func follow(fullKeys: Set<UInt64>, hasReleases: Bool) {
        for queue in queues {
            queue.fullKeys = fullKeys
            if hasReleases { for level in queue.levels { level?.resumeSearch() } }
            dispatcher.readBacklog(of: queue)
        }
    }
}
