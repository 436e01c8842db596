import RaftoralBase
import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages

// What operators and autoscalers learn about a task queue.
extension TemporalService {
    func describeTaskQueue(_ call: any ServiceCall, _ request: Temporal.DescribeTaskQueueRequest) {
        let name = request.taskQueue?.name ?? ""
        guard call.accept(unless: Validation.queue(name)) else { return }
        if request.versions?.buildIDs.contains(where: { !$0.isEmpty }) == true {
            return call.fail(
                .unimplemented,
                "Raftoral has no worker versioning yet, so a task queue has no build ids: see docs/temporal/temporal.md"
            )
        }
        let types =
            request.apiMode != .enhanced
            ? [request.taskQueueType]
            : request.taskQueueTypes.isEmpty ? [.workflow, .activity] : request.taskQueueTypes
        var queues = types.prefix(8).map { QueueDescription(name, in: namespaceNumber, $0, workflows) }
        let unread = queues.map { $0.isInMemory ? nil : $0.queue.key }
        guard unread.contains(where: { $0 != nil }) else { return describe(queues, call, request) }
        runs.scan(for: call) { database throws(StorageError) in
            try unread.map { key throws(StorageError) in
                try key.map { key throws(StorageError) in try StoredTask.backlog(of: key, in: database) }
            }
        } completion: { backlogs in
            for (place, backlog) in backlogs.enumerated() { if let backlog { queues[place].backlog = backlog } }
            describe(queues, call, request)
        }
    }

    private func describe(
        _ queues: [QueueDescription], _ call: any ServiceCall, _ request: Temporal.DescribeTaskQueueRequest
    ) {
        if request.apiMode != .enhanced, let queue = queues.first {
            return call.respond(
                Temporal.DescribeTaskQueueResponse(
                    pollers: queue.pollers, stats: queue.stats,
                    taskQueueStatus: request.includeTaskQueueStatus ? queue.status : nil,
                    versioningInfo: .init(currentVersion: "__unversioned__", updateTime: .never),
                    config: request.reportConfig ? queue.queue.settings?.config : nil,
                    effectiveRateLimit: queue.rateLimit,
                    statsByPriorityKey: request.reportStats ? queue.statsByPriority : [:]))
        }
        // All workers are without a version, and new workflows reach them.
        var version = Temporal.TaskQueueVersionInfo(
            taskReachability: request.reportTaskReachability ? .reachable : .unspecified)
        for queue in queues {
            version.typesInfo[queue.type.rawValue] = Temporal.TaskQueueTypeInfo(
                pollers: request.reportPollers ? queue.pollers : [], stats: request.reportStats ? queue.stats : nil)
        }
        call.respond(Temporal.DescribeTaskQueueResponse(versionsInfo: ["": version]))
    }
}

private struct QueueDescription {
    let type: Temporal.TaskQueueType
    let queue: TaskQueue
    var backlog: Backlog
    /// False: the store has to count the tasks.
    let isInMemory: Bool
    private let now: Nanoseconds
    /// By the cluster's time.
    private let milliseconds: Int64

    init(_ name: String, in namespace: Namespace.Number, _ type: Temporal.TaskQueueType, _ workflows: Workflows) {
        let dispatcher = workflows.dispatcher
        let nexus = type == .nexus ? workflows.nexus.queues.queues[NexusQueues.key(namespace, name: name)] : nil
        let key = TaskQueueKey(namespace, name: name, kind: type == .activity ? .activity : .workflow)
        let known = type == .nexus ? nexus?.workers ?? TaskQueue(key) : dispatcher.queues[key]
        (self.type, queue) = (type, known ?? TaskQueue(key))
        if known == nil { queue.settings = dispatcher.engine.settings(of: key) }
        (backlog, isInMemory) = (
            nexus?.backlog ?? queue.backlog, known.map { !$0.hasUnread } ?? dispatcher.knowsAllQueues
        )
        now = dispatcher.now
        milliseconds = dispatcher.group.milliseconds
        queue.forgetPollers(before: now - min(now, TaskDispatcher.pollerMemory))
    }

    private var ratePerSecond: Double { queue.rate.perSecond ?? RateLimit.unlimited }

    var pollers: [Temporal.PollerInfo] {
        queue.identities.ordered { $0.key < $1.key }.map { identity, time in
            Temporal.PollerInfo(
                lastAccessTime: Temporal.Timestamp(milliseconds: milliseconds - Int64((now - time) / 1_000_000)),
                identity: identity, ratePerSecond: ratePerSecond)
        }
    }

    var rateLimit: Temporal.DescribeTaskQueueResponse.EffectiveRateLimit {
        .init(
            requestsPerSecond: Float(ratePerSecond),
            rateLimitSource: queue.rate.configured != nil ? .api : queue.rate.perSecond == nil ? .system : .worker)
    }

    var status: Temporal.TaskQueueStatus {
        .init(backlogCountHint: backlog.all.count, ratePerSecond: ratePerSecond, taskIDBlock: .init())
    }

    var stats: Temporal.TaskQueueStats {
        .init(
            approximateBacklogCount: backlog.all.count, approximateBacklogAge: age(of: backlog.all),
            tasksAddRate: queue.added.perSecond(now: now), tasksDispatchRate: queue.dispatched.perSecond(now: now))
    }

    var statsByPriority: [Int32: Temporal.TaskQueueStats] {
        guard backlog.byPriority.count > 1 else { return [TaskPriority.standardLevel: stats] }
        return backlog.byPriority.mapValues {
            .init(approximateBacklogCount: $0.count, approximateBacklogAge: age(of: $0))
        }
    }

    private func age(of tasks: Backlog.Part) -> Temporal.Duration {
        Temporal.Duration(milliseconds: tasks.count == 0 ? 0 : max(0, milliseconds - tasks.oldestMilliseconds))
    }
}
