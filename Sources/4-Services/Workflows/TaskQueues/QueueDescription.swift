import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages

extension Workflows {
    package func queue(_ key: TaskQueueKey, _ type: Temporal.TaskQueueType) -> TaskQueue? {
        type == .nexus ? nexusQueues?.workers(of: key) : dispatcher.queues[key]
    }

    /// Has the store count the tasks that memory lacks.
    package func countBacklogs(
        of queues: [QueueDescription], for call: any ServiceCall, completion: @escaping ([QueueDescription]) -> Void
    ) {
        let unread = queues.map { $0.isInMemory ? nil : (key: $0.queue.key, filter: $0.filter) }
        guard unread.contains(where: { $0 != nil }) else { return completion(queues) }
        let owned = OwnedRows(queues.first.flatMap { engine.namespaces[number: $0.queue.key.namespace] })
        runs.scan(for: call, of: queues.first?.queue.key.namespace) { database throws(StorageError) in
            try unread.map { queue throws(StorageError) in
                try queue.map { queue throws(StorageError) in
                    try StoredTask.backlog(of: queue.key, queue.filter, owned, in: database)
                }
            }
        } completion: { backlogs in
            var queues = queues
            for (place, backlog) in backlogs.enumerated() { if let backlog { queues[place].backlog = backlog } }
            completion(queues)
        }
    }
}

/// Operators and autoscalers learn these figures about a task queue from the leader.
package struct QueueDescription {
    package let type: Temporal.TaskQueueType
    let queue: TaskQueue
    /// The description covers the workers and rates of these queues in memory.
    private let versions: [TaskQueue]
    /// The filter is nil if the description covers all versions.
    let filter: VersionFilter?
    package let routing: QueueRouting?
    var backlog: Backlog
    /// If this is false, the store has to count the tasks.
    let isInMemory: Bool
    private let now: Nanoseconds
    /// The cluster's time of the description.
    private let milliseconds: Int64

    package init(
        _ key: TaskQueueKey, _ type: Temporal.TaskQueueType, _ workflows: Workflows, isOfAllVersions: Bool = true
    ) {
        let dispatcher = workflows.dispatcher
        routing = workflows.engine.namespaces[number: key.namespace]?.routing(
            of: key.name, type == .unspecified ? .workflow : type)
        let keys = [key] + (isOfAllVersions ? routing?.members.map(key.of) ?? [] : [])
        versions = keys.compactMap { workflows.queue($0, type) }
        (self.type, queue) = (type, versions.first ?? TaskQueue(key))
        if versions.isEmpty, type != .nexus { queue.settings = dispatcher.engine.settings(of: key) }
        filter = isOfAllVersions ? nil : VersionFilter(key, routing)
        backlog = Backlog()
        for queue in versions { queue.count(into: &backlog) }
        for key in keys where type == .nexus { workflows.nexusQueues?.countTasks(of: key, into: &backlog) }
        let steps = workflows.engine.namespaces[number: key.namespace]?.slotCounts.waitingSteps[UTF8Key(key.name)]
        isInMemory =
            type == .nexus
            || (steps == nil || type != .activity) && !versions.contains(where: \.hasUnread)
                && (versions.count == keys.count || dispatcher.knowsAllQueues)
        now = dispatcher.now
        milliseconds = dispatcher.group.milliseconds
        for version in versions { version.forgetPollers(before: now - min(now, TaskDispatcher.pollerMemory)) }
    }

    package var name: String { queue.key.name }
    package var config: Temporal.TaskQueueConfig? { queue.settings?.config }
    private var ratePerSecond: Double { queue.rates.whole.perSecond ?? RateLimit.unlimited }

    package var pollers: [Temporal.PollerInfo] {
        versions.flatMap { queue in
            let options = queue.key.version.message.map {
                Temporal.WorkerDeploymentOptions(
                    deploymentName: $0.deploymentName, buildID: $0.buildID, workerVersioningMode: .versioned)
            }
            return queue.identities.ordered { $0.key < $1.key }.map { identity, poll in
                Temporal.PollerInfo(
                    // A poll may have arrived while the store counted the backlog.
                    lastAccessTime: .init(milliseconds: milliseconds - Int64((now - min(now, poll.time)) / 1_000_000)),
                    identity: identity.text, ratePerSecond: ratePerSecond, workerVersionCapabilities: poll.capabilities,
                    deploymentOptions: options)
            }
        }
    }

    package var rateLimit: Temporal.DescribeTaskQueueResponse.EffectiveRateLimit {
        .init(
            requestsPerSecond: Float(ratePerSecond),
            rateLimitSource: queue.rates.whole.configured != nil
                ? .api : queue.rates.whole.perSecond == nil ? .system : .worker)
    }

    package var status: Temporal.TaskQueueStatus {
        .init(backlogCountHint: backlog.all.count, ratePerSecond: ratePerSecond, taskIDBlock: .init())
    }

    package var stats: Temporal.TaskQueueStats {
        .init(
            approximateBacklogCount: backlog.all.count, approximateBacklogAge: age(of: backlog.all),
            tasksAddRate: versions.reduce(0) { $0 + $1.added.perSecond(now: now) },
            tasksDispatchRate: versions.reduce(0) { $0 + $1.dispatched.perSecond(now: now) })
    }

    package var statsByPriority: [Int32: Temporal.TaskQueueStats] {
        guard backlog.byPriority.count > 1 else { return [TaskPriority.standardLevel: stats] }
        return backlog.byPriority.mapValues {
            .init(approximateBacklogCount: $0.count, approximateBacklogAge: age(of: $0))
        }
    }

    private func age(of tasks: Backlog.Part) -> Temporal.Duration {
        .init(milliseconds: tasks.count == 0 ? 0 : max(0, milliseconds - tasks.oldestMilliseconds))
    }
}
