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
                "Raftoral has no versioning by build ids: describe a version of a worker deployment instead"
            )
        }
        let types =
            request.apiMode != .enhanced
            ? [request.taskQueueType]
            : request.taskQueueTypes.isEmpty ? [.workflow, .activity] : request.taskQueueTypes
        let queues = types.prefix(8).map {
            QueueDescription(TaskQueueKey(namespaceNumber, name: name, type: $0), $0, workflows)
        }
        workflows.countBacklogs(of: queues, for: call) { describe($0, call, request) }
    }

    private func describe(
        _ queues: [QueueDescription], _ call: any ServiceCall, _ request: Temporal.DescribeTaskQueueRequest
    ) {
        if request.apiMode != .enhanced, let queue = queues.first {
            return call.respond(
                Temporal.DescribeTaskQueueResponse(
                    pollers: queue.pollers, stats: queue.stats,
                    taskQueueStatus: request.includeTaskQueueStatus ? queue.status : nil,
                    versioningInfo: .init(queue.routing),
                    config: request.reportConfig ? queue.queue.settings?.config : nil,
                    effectiveRateLimit: queue.rateLimit,
                    statsByPriorityKey: request.reportStats ? queue.statsByPriority : [:]))
        }
        // No worker has a version by build ids, so one entry has them all.
        var version = Temporal.TaskQueueVersionInfo(
            taskReachability: request.reportTaskReachability ? .reachable : .unspecified)
        for queue in queues {
            version.typesInfo[queue.type.rawValue] = Temporal.TaskQueueTypeInfo(
                pollers: request.reportPollers ? queue.pollers : [], stats: request.reportStats ? queue.stats : nil)
        }
        call.respond(Temporal.DescribeTaskQueueResponse(versionsInfo: ["": version]))
    }
}

extension Workflows {
    /// Has the store count the tasks that memory lacks.
    func countBacklogs(
        of queues: [QueueDescription], for call: any ServiceCall, completion: @escaping ([QueueDescription]) -> Void
    ) {
        let unread = queues.map { $0.isInMemory ? nil : (key: $0.queue.key, filter: $0.filter) }
        guard unread.contains(where: { $0 != nil }) else { return completion(queues) }
        runs.scan(for: call) { database throws(StorageError) in
            try unread.map { queue throws(StorageError) in
                try queue.map { queue throws(StorageError) in
                    try StoredTask.backlog(of: queue.key, queue.filter, in: database)
                }
            }
        } completion: { backlogs in
            var queues = queues
            for (place, backlog) in backlogs.enumerated() { if let backlog { queues[place].backlog = backlog } }
            completion(queues)
        }
    }
}

struct QueueDescription {
    let type: Temporal.TaskQueueType
    let queue: TaskQueue
    /// Those in memory whose workers and rates it covers.
    private let versions: [TaskQueue]
    /// Nil: it covers all versions.
    let filter: VersionFilter?
    let routing: QueueRouting?
    var backlog: Backlog
    /// False: the store has to count the tasks.
    let isInMemory: Bool
    private let now: Nanoseconds
    /// By the cluster's time.
    private let milliseconds: Int64

    init(_ key: TaskQueueKey, _ type: Temporal.TaskQueueType, _ workflows: Workflows, isOfAllVersions: Bool = true) {
        let dispatcher = workflows.dispatcher
        routing = workflows.engine.namespaces[number: key.namespace]?.routing(
            of: key.name, type == .unspecified ? .workflow : type)
        let keys = [key] + (isOfAllVersions ? routing?.members.map(key.of) ?? [] : [])
        let nexus = type == .nexus ? keys.compactMap { workflows.nexus.queues.queues[$0] } : []
        versions = type == .nexus ? nexus.map(\.workers) : keys.compactMap { dispatcher.queues[$0] }
        (self.type, queue) = (type, versions.first ?? TaskQueue(key))
        if versions.isEmpty, type != .nexus { queue.settings = dispatcher.engine.settings(of: key) }
        filter = isOfAllVersions ? nil : VersionFilter(key, routing)
        backlog = Backlog()
        for queue in versions { queue.count(into: &backlog) }
        for queue in nexus { queue.count(into: &backlog) }
        isInMemory =
            type == .nexus
            || !versions.contains(where: \.hasUnread) && (versions.count == keys.count || dispatcher.knowsAllQueues)
        now = dispatcher.now
        milliseconds = dispatcher.group.milliseconds
        for version in versions { version.forgetPollers(before: now - min(now, TaskDispatcher.pollerMemory)) }
    }

    private var ratePerSecond: Double { queue.rate.perSecond ?? RateLimit.unlimited }

    var pollers: [Temporal.PollerInfo] {
        versions.flatMap { queue in
            let options = queue.key.version.message.map {
                Temporal.WorkerDeploymentOptions(
                    deploymentName: $0.deploymentName, buildID: $0.buildID, workerVersioningMode: .versioned)
            }
            return queue.identities.ordered { $0.key < $1.key }.map { identity, poll in
                Temporal.PollerInfo(
                    lastAccessTime: Temporal.Timestamp(
                        milliseconds: milliseconds - Int64((now - poll.time) / 1_000_000)),
                    identity: identity, ratePerSecond: ratePerSecond, workerVersionCapabilities: poll.capabilities,
                    deploymentOptions: options)
            }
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
            tasksAddRate: versions.reduce(0) { $0 + $1.added.perSecond(now: now) },
            tasksDispatchRate: versions.reduce(0) { $0 + $1.dispatched.perSecond(now: now) })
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
