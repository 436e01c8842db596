import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

// Workers without a free slot do not poll. The activities of one shard may fill them, and another shard then sees no worker at all.
extension WaitSurvey {
    /// The task queues with running activities that one shard names to another.
    private static let busyQueueCountMax = 500

    var ownBusyQueues: [String] {
        let running = entries.filter { $0.group.kind == .activity }.map { QueueName($0.group) }
        return busyQueues.union(running).map(\.name).ordered().prefix(Self.busyQueueCountMax).map(\.text)
    }

    var spreadNamespacesWithQueuedActivities: [Namespace.Number] {
        Set(entries.filter { $0.group.kind == .queuedActivity }.map(\.group.namespace)).filter {
            pollers.shards[$0] != nil
        }.ordered()
    }
}

extension Workflows {
    /// The leader asks long before it would miss the workers, and passes the answer on with its pollers.
    func findBusyQueues(of namespaces: [Namespace.Number]) {
        foreignBusyQueues.removeAll { !namespaces.contains($0.namespaceNumber) }
        for number in namespaces {
            guard let name = engine.namespaces[number: number]?.name else { continue }
            _ = router?.callShards(of: name, timeout: surveyTimeout) { _ in
                GetBlockedRunsRequest(namespace: name, asksForBusyQueues: true)
            } completion: { [self] result in
                foreignBusyQueues.removeAll { $0.namespaceNumber == number }
                foreignBusyQueues += ((try? result.get()) ?? []).flatMap(\.answer.busyQueues).map {
                    PolledQueue(namespaceNumber: number, report: QueueReport(name: $0, isForActivities: true))
                }
            }
        }
    }
}
