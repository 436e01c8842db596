import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

// The rate limits and fairness weights of task queues. Temporal's API cannot list queues, so the caller names those of the runs.
extension NamespaceSettings {
    package mutating func readQueues(_ names: [String], from source: any NamespaceClient, _ context: TransferContext)
        async throws
    {
        let fresh = names.filter { name in !queues.contains { $0.taskQueue == name } }
        for type in [Temporal.TaskQueueType.workflow, .activity, .nexus] {
            queues += try await context.map(fresh) { try await source.configuration(of: $0, type) }.compactMap { $0 }
        }
    }

    func differingQueues(on target: any NamespaceClient) async throws -> [String] {
        var found: [String] = []
        for queue in queues where try await target.configuration(of: queue.taskQueue, queue.taskQueueType) != queue {
            found.append(
                "task queue '\(queue.taskQueue)' has other limits or weights here than on the source: check them")
        }
        return found
    }

    /// A queue that has a configuration on the target keeps it.
    func applyQueues(to target: any NamespaceClient, _ context: TransferContext) async throws {
        try await context.each(queues) { queue in
            guard try await target.configuration(of: queue.taskQueue, queue.taskQueueType) == nil else { return }
            var request = queue
            (request.namespace, request.identity) = (target.namespace, TemporalSource.identity)
            try await target.call(request)
        }
    }
}

extension NamespaceClient {
    /// Returns the request that would configure a queue alike, or nil if nothing is set.
    fileprivate func configuration(of queue: String, _ type: Temporal.TaskQueueType) async throws
        -> Temporal.UpdateTaskQueueConfigRequest?
    {
        let question = Temporal.DescribeTaskQueueRequest(
            namespace: namespace, taskQueue: .init(name: queue), taskQueueType: type, reportConfig: true)
        guard let config = try await call(question, tolerating: [.unimplemented, .invalidArgument])?.config else {
            return nil
        }
        func update(_ limit: Temporal.RateLimitConfig?) -> Temporal.UpdateTaskQueueConfigRequest.RateLimitUpdate? {
            guard let rate = limit?.rateLimit else { return nil }
            return .init(rateLimit: rate, reason: limit?.metadata?.reason ?? "")
        }
        var request = Temporal.UpdateTaskQueueConfigRequest(
            updateQueueRateLimit: update(config.queueRateLimit),
            updateFairnessKeyRateLimitDefault: update(config.fairnessKeysRateLimitDefault),
            setFairnessWeightOverrides: config.fairnessWeightOverrides)
        if let limit = config.queueConcurrencyLimit, let count = limit.concurrencyLimit {
            request.updateQueueConcurrencyLimit = .init(concurrencyLimit: count, reason: limit.metadata?.reason ?? "")
        }
        guard !request.encoded().isEmpty else { return nil }
        (request.taskQueue, request.taskQueueType) = (queue, type)
        return request
    }
}
