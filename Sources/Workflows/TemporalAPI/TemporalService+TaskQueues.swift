import RaftoralBase
import RaftoralEngine
import RaftoralRouter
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
        guard request.apiMode == .enhanced else {
            let queue = QueueDescription(name, request.taskQueueType, dispatcher)
            return call.respond(
                Temporal.DescribeTaskQueueResponse(
                    pollers: queue.pollers, stats: queue.stats,
                    taskQueueStatus: request.includeTaskQueueStatus ? queue.status : nil,
                    versioningInfo: .init(currentVersion: "__unversioned__", updateTime: .never),
                    config: request.reportConfig ? .init() : nil,
                    effectiveRateLimit: queue.rateLimit,
                    statsByPriorityKey: request.reportStats ? queue.statsByPriority : [:]))
        }
        // All workers are without a version, and new workflows reach them.
        var version = Temporal.TaskQueueVersionInfo(
            taskReachability: request.reportTaskReachability ? .reachable : .unspecified)
        for type in request.taskQueueTypes.isEmpty ? [.workflow, .activity] : request.taskQueueTypes.prefix(8) {
            let queue = QueueDescription(name, type, dispatcher)
            version.typesInfo[type.rawValue] = Temporal.TaskQueueTypeInfo(
                pollers: request.reportPollers ? queue.pollers : [], stats: request.reportStats ? queue.stats : nil)
        }
        call.respond(Temporal.DescribeTaskQueueResponse(versionsInfo: ["": version]))
    }
}

private struct QueueDescription {
    private let queue: TaskQueue
    private let now: Nanoseconds
    /// By the cluster's time.
    private let milliseconds: Int64

    /// Of tasks without a priority.
    private static let defaultPriorityKey: Int32 = 3

    init(_ name: String, _ type: Temporal.TaskQueueType, _ dispatcher: TaskDispatcher) {
        let key = TaskQueueKey(name: name, kind: type == .activity ? .activity : .workflow)
        queue = (type == .nexus ? nil : dispatcher.queues[key]) ?? TaskQueue(key)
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
        .init(requestsPerSecond: Float(ratePerSecond), rateLimitSource: queue.rate.perSecond == nil ? .system : .worker)
    }

    var status: Temporal.TaskQueueStatus {
        .init(backlogCountHint: Int64(queue.taskCount), ratePerSecond: ratePerSecond, taskIDBlock: .init())
    }

    var stats: Temporal.TaskQueueStats {
        .init(
            approximateBacklogCount: Int64(queue.taskCount), approximateBacklogAge: age(of: queue.first),
            tasksAddRate: queue.added.perSecond(now: now), tasksDispatchRate: queue.dispatched.perSecond(now: now))
    }

    /// The counts are exact. A key that is not among the first 1,000 tasks gets the age of the last of these.
    var statsByPriority: [Int32: Temporal.TaskQueueStats] {
        var counts = Dictionary(
            uniqueKeysWithValues: queue.priorityCounts.ordered { $0.key < $1.key }.prefix(100).map { $0 })
        counts[Self.defaultPriorityKey, default: 0] += queue.taskCount - queue.priorityCounts.values.reduce(0, +)
        guard counts.count > 1 else { return [Self.defaultPriorityKey: stats] }
        let oldest = queue.oldest(1_000)
        return counts.reduce(into: [:]) { all, one in
            let first = oldest.first { ($0.priorityKey == 0 ? Self.defaultPriorityKey : $0.priorityKey) == one.key }
            all[one.key] = .init(
                approximateBacklogCount: Int64(one.value),
                approximateBacklogAge: age(of: one.value == 0 ? nil : first ?? oldest.last))
        }
    }

    private func age(of entry: TaskQueue.Entry?) -> Temporal.Duration {
        Temporal.Duration(milliseconds: entry.map { max(0, milliseconds - $0.dueMilliseconds) } ?? 0)
    }
}
