import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralMessages

// Which queues have workers. Only the leader knows that, and every node needs it to tell why runs wait.
extension TaskDispatcher {
    /// A queue that nobody has polled for so long has no worker. A poll lasts a minute.
    static let workerlessMilliseconds: UInt64 = 70_000
    /// Polled task queues that the leader reports. Beyond this, no queue is said to have no worker.
    private static let reportedQueueCountMax = 5_000
    /// Workers that the list of queues names for each.
    private static let reportedPollerCountMax = 50
    /// The names in the leader's report on polled task queues.
    private static let reportByteCountMax = 1 << 20

    func pollers(detailing namespace: Namespace.Number?) -> GetPollersResponse {
        let (span, milliseconds) = (Nanoseconds.milliseconds(Self.workerlessMilliseconds), group.milliseconds)
        // The workers of a former leader may take that long to poll again.
        var response = GetPollersResponse(
            isComplete: isFirstLeader || now >= group.leadingSince + span, nowMilliseconds: milliseconds)
        var (nameByteCount, identityByteCount) = (0, 0)
        let polled = queues.values.filter { !$0.isSticky && isPolled($0.key, within: span) }
        for queue in polled.prefix(Self.reportedQueueCountMax) where nameByteCount < Self.reportByteCountMax {
            var report = QueueReport(
                name: queue.key.name, isForActivities: queue.key.kind == .activity,
                holdsTasksBack: queue.settings?.holdsTasksBack == true || queue.rate.perSecond != nil,
                workerCount: UInt32(queue.identities.values.count { now < $0 + span }))
            nameByteCount += report.name.utf8.count
            if queue.key.namespace == namespace, identityByteCount < Self.reportByteCountMax {
                report.dispatchRate = Double(queue.dispatched.perSecond(now: now))
                report.pollers = queue.identities.filter { now < $0.value + span }.ordered { $0.key < $1.key }
                    .prefix(Self.reportedPollerCountMax).map {
                        QueuePoller(
                            identity: $0.key, lastPollMilliseconds: milliseconds - Int64((now - $0.value) / 1_000_000))
                    }
                identityByteCount += report.pollers.reduce(0) { $0 + 16 + $1.identity.utf8.count }
            }
            response.queues.append(PolledQueue(namespaceNumber: queue.key.namespace, report: report))
        }
        if response.queues.count < polled.count { response.isComplete = false }
        response.queues = response.queues.ordered {
            ($0.namespaceNumber, $0.report.name, $0.report.isForActivities ? 1 : 0)
                < ($1.namespaceNumber, $1.report.name, $1.report.isForActivities ? 1 : 0)
        }
        return response
    }
}
