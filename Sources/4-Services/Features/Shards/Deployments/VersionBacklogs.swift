import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

// The figures of those tasks of a queue that go to one version. Only leaders know them.
extension Workflows {
    typealias VersionDescription = Temporal.DescribeWorkerDeploymentVersionResponse
    typealias VersionTaskQueue = VersionDescription.VersionTaskQueue

    /// Adds up the figures of all shards.
    func describe(
        _ queues: [VersionQueue], of record: VersionRecord, _ deployment: DeploymentRecord, for call: any ServiceCall,
        completion: @escaping ([VersionTaskQueue]) -> Void
    ) {
        let version = WorkerVersion(deployment: deployment.name, build: record.buildID)
        guard let namespace = engine.namespaces[number: deployment.namespace], namespace.isSpread, !queues.isEmpty
        else {
            return describeOwn(queues, of: version, in: deployment.namespace, for: call, completion: completion)
        }
        let request = DescribeVersionQueuesRequest(
            namespaceNumber: namespace.number, version: version.text, queues: queues.map { $0.encoded() })
        router?.callShards(of: namespace.name, timeout: .milliseconds(node.limits.node.proposalTimeoutMilliseconds)) {
            _ in
            request
        } completion: { result in
            if case .failure(let status) = result {
                return status.isMoved ? call.failAsMoved() : call.failAsUnavailableEverywhere(status.message)
            }
            guard
                let shards = try? result.get().map({
                    try VersionDescription(decoding: $0.answer.queues).versionTaskQueues
                })
            else { return call.fail(.internalError, "the answer of another group cannot be read") }
            var sums = shards[0]
            for shard in shards.dropFirst() {
                for (place, queue) in zip(sums.indices, shard) {
                    sums[place].stats?.add(queue.stats)
                    sums[place].statsByPriorityKey.add(queue.statsByPriorityKey)
                }
            }
            completion(sums)
        }
    }

    func describeVersionQueues(_ call: any ServiceCall, _ request: DescribeVersionQueuesRequest) {
        guard let queues = try? request.queues.map({ try VersionQueue(decoding: $0) }) else {
            return call.fail(.invalidArgument, "the task queues cannot be read")
        }
        describeOwn(queues, of: WorkerVersion(request.version), in: request.namespaceNumber, for: call) {
            call.respond(DescribeVersionQueuesResponse(queues: VersionDescription(versionTaskQueues: $0).encoded()))
        }
    }

    private func describeOwn(
        _ queues: [VersionQueue], of version: WorkerVersion, in namespace: Namespace.Number, for call: any ServiceCall,
        completion: @escaping ([VersionTaskQueue]) -> Void
    ) {
        let found = queues.map {
            let key = TaskQueueKey(namespace, name: $0.name, type: $0.type).of(version)
            return QueueDescription(key, $0.type, self, isOfAllVersions: false)
        }
        countBacklogs(of: found, for: call) { described in
            completion(
                described.map {
                    .init(name: $0.name, type: $0.type, stats: $0.stats, statsByPriorityKey: $0.statsByPriority)
                })
        }
    }
}
