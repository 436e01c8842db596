import RaftoralBase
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

    /// The workers of a former leader may take a while to poll again.
    package var knowsPollers: Bool {
        isFirstLeader || now >= group.leadingSince + .milliseconds(Self.workerlessMilliseconds)
    }

    /// Whether a worker of any version has polled the queue lately.
    package func hasWorker(_ key: TaskQueueKey) -> Bool {
        versions(of: key).contains { isPolled($0.key, within: .milliseconds(Self.workerlessMilliseconds)) }
    }

    /// The workers of any version that have lately polled these queues for workflow tasks or activities, and have not shut down.
    package func identities(polling names: [String], in namespace: Namespace.Number) -> [(
        identity: String, polledAt: Nanoseconds
    )] {
        let keys = names.flatMap { name in
            [TaskQueueKey.Kind.workflow, .activity].map { TaskQueueKey(namespace, name: name, kind: $0) }
        }
        let oldest = now - min(now, .milliseconds(Self.workerlessMilliseconds))
        var found: [(identity: String, polledAt: Nanoseconds)] = []
        for queue in keys.flatMap({ versions(of: $0) }) {
            // A full list would take no further worker.
            queue.forgetPollers(before: now - min(now, Self.pollerMemory))
            for (identity, poll) in queue.identities where poll.time >= oldest {
                found.append((identity.text, poll.time))
            }
        }
        return found
    }

    func pollers(detailing namespace: Namespace.Number?) -> GetPollersResponse {
        let (span, milliseconds) = (Nanoseconds.milliseconds(Self.workerlessMilliseconds), group.milliseconds)
        var response = GetPollersResponse(isComplete: knowsPollers, nowMilliseconds: milliseconds)
        var (nameByteCount, identityByteCount) = (0, 0)
        let shared = queues.values.filter { !$0.isSticky && $0.stalls == nil && isPolled($0.key, within: span) }
        let polled = Dictionary(grouping: shared) { $0.key.of(.unversioned) }
        for (key, versions) in polled.prefix(Self.reportedQueueCountMax) where nameByteCount < Self.reportByteCountMax {
            let identities = Dictionary(versions.flatMap { $0.identities.map { ($0.key.text, $0.value.time) } }) {
                max($0, $1)
            }
            var report = QueueReport(
                name: key.name, isForActivities: key.kind == .activity,
                holdsTasksBack: versions.contains { $0.holdsTasksBack },
                workerCount: UInt32(identities.values.count { now < $0 + span }))
            let routed = routing(of: key).map { routing in
                QueueVersions(
                    members: routing.members.map(\.text), polled: versions.map(\.key.version).ordered().map(\.text),
                    current: routing.current.text, isRamping: routing.ramping != nil,
                    ramping: routing.ramping?.text ?? "", percentage: Double(routing.percentage))
            }
            nameByteCount += routed?.members.reduce(0) { $0 + 2 * $1.utf8.count } ?? 0
            nameByteCount += report.name.utf8.count
            if key.namespace == namespace, identityByteCount < Self.reportByteCountMax {
                report.dispatchRate = versions.reduce(0) { $0 + Double($1.dispatched.perSecond(now: now)) }
                report.pollers = identities.filter { now < $0.value + span }.ordered { $0.key < $1.key }
                    .prefix(Self.reportedPollerCountMax).map {
                        QueuePoller(
                            identity: $0.key, lastPollMilliseconds: milliseconds - Int64((now - $0.value) / 1_000_000))
                    }
                identityByteCount += report.pollers.reduce(0) { $0 + 16 + $1.identity.utf8.count }
            }
            response.queues.append(PolledQueue(namespaceNumber: key.namespace, report: report, versions: routed))
        }
        if response.queues.count < polled.count { response.isComplete = false }
        response.queues = response.queues.ordered {
            ($0.namespaceNumber, $0.report.name, $0.report.isForActivities ? 1 : 0)
                < ($1.namespaceNumber, $1.report.name, $1.report.isForActivities ? 1 : 0)
        }
        return response
    }
}
