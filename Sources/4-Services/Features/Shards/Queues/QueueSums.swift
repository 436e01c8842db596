import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

// Each shard of a spread namespace has some tasks of a queue. All know its workers and settings, so the home's answer has these.
extension Temporal.DescribeTaskQueueRequest: SpreadRequest {
    /// Fails while a shard is down, because an autoscaler would take a part of the backlog for the whole.
    func spread(_ call: any ServiceCall, _ router: Router, _: Workflows) {
        if apiMode != .enhanced, taskQueueType == .nexus {
            return router.pass(call, self, to: .namespace(namespaceName))
        }
        router.merge(call, self) { $0.dropFirst().reduce(into: $0[0]) { $0.add($1) } }
    }
}

extension Temporal.DescribeTaskQueueResponse {
    fileprivate mutating func add(_ other: Self) {
        stats?.add(other.stats)
        taskQueueStatus?.backlogCountHint &+= other.taskQueueStatus?.backlogCountHint ?? 0
        statsByPriorityKey.add(other.statsByPriorityKey)
        for (type, info) in other.versionsInfo[""]?.typesInfo ?? [:] {
            versionsInfo[""]?.typesInfo[type]?.stats?.add(info.stats)
        }
    }
}

extension Temporal.TaskQueueStats {
    mutating func add(_ other: Self?) {
        guard let other else { return }
        approximateBacklogCount &+= other.approximateBacklogCount
        tasksAddRate += other.tasksAddRate
        tasksDispatchRate += other.tasksDispatchRate
        if other.approximateBacklogAge?.milliseconds ?? 0 > approximateBacklogAge?.milliseconds ?? 0 {
            approximateBacklogAge = other.approximateBacklogAge
        }
    }
}

extension [Int32: Temporal.TaskQueueStats] {
    mutating func add(_ other: Self) {
        for (priority, stats) in other {
            self[priority, default: .init(approximateBacklogAge: .init(milliseconds: 0))].add(stats)
        }
    }
}
