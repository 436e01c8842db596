import RaftoralArguments
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral queue …`, by the calls of Temporal's API.
package struct QueueCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "queue", summary: "List task queues, and set their rate limits and weights.",
        subcommands: [List.self, Describe.self, Configure.self], aliases: ["task-queue"])

    struct Target: ArgumentGroup {
        @Argument(help: "The task queue's name.") var name: String
        @Flag(help: "Use the queue's workflow tasks instead of its activity tasks.") var workflows = false
        @Include var scope: NamespaceOption

        var type: Temporal.TaskQueueType { workflows ? .workflow : .activity }
    }

    /// Tasks each second, or none.
    struct Rate: ArgumentValue {
        let update: Temporal.UpdateTaskQueueConfigRequest.RateLimitUpdate

        init?(argument: String) {
            let rate = try? Spelling.rate(argument)
            guard Spelling.key(argument) == "none" || rate != nil else { return nil }
            update = .init(rateLimit: rate.map { .init(requestsPerSecond: $0) })
        }
    }

    struct Describe: ClientCommand {
        static let info = CommandInfo(
            name: "describe", summary: "Show the backlog, the workers and the settings.")

        @Include var options: ClientOptions
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.show(target)
            guard options.output == .table, !target.workflows else { return }
            // Without this line, a queue whose workflows have no worker would look idle.
            let request = Temporal.DescribeTaskQueueRequest(
                namespace: target.scope.name, taskQueue: .init(name: target.name), taskQueueType: .workflow,
                reportStats: true)
            let backlog = try await client.call(request).stats?.approximateBacklogCount ?? 0
            if backlog > 0 { Console.show("waiting workflow tasks: \(backlog) (--workflows shows their workers)") }
        }
    }

    struct Configure: ClientCommand {
        static let info = CommandInfo(
            name: "configure",
            summary: "Set the rate limits of a task queue, and the weights of its fairness keys.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Option(help: "The maximum number of activities per second, or none. 0 stops the queue.") var rate: Rate?
        @Option(help: "The rate limit of each fairness key, multiplied by its weight.") var keyRate: Rate?
        @Option(help: "The weight of a fairness key: KEY=WEIGHT, or KEY=none. May be repeated.") var weight: [String] =
            []

        private var weights: [(key: String, value: Substring)] {
            weight.map { text in
                let sign = text.lastIndex(of: "=") ?? text.endIndex
                return (String(text[..<sign]), text[sign...].dropFirst())
            }
        }

        func validate() throws {
            if rate == nil, keyRate == nil, weight.isEmpty {
                throw UsageError("Give what to change: --rate, --key-rate or --weight.")
            }
            guard let wrong = weights.first(where: { $0.value != "none" && Float($0.value) == nil }) else { return }
            throw UsageError("--weight is KEY=NUMBER or KEY=none: '\(wrong.key.escapingControls())' has neither.")
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var request = Temporal.UpdateTaskQueueConfigRequest(
                namespace: target.scope.name, identity: "raftoral", taskQueue: target.name, taskQueueType: target.type,
                updateQueueRateLimit: rate?.update, updateFairnessKeyRateLimitDefault: keyRate?.update)
            for (key, value) in weights {
                request.setFairnessWeightOverrides[key] = Float(value)
                if value == "none" { request.unsetFairnessWeightOverrides.append(key) }
            }
            try await client.write(request)
            try await client.show(target)
        }
    }
}

extension ClusterClient {
    fileprivate func show(_ target: QueueCommand.Target) async throws(ClientFailure) {
        let request = Temporal.DescribeTaskQueueRequest(
            namespace: target.scope.name, taskQueue: .init(name: target.name), taskQueueType: target.type,
            reportStats: true, reportConfig: true)
        let view = QueueView(target.name, try await call(request))
        guard options.output == .table else { return Console.json(view) }
        Console.show("\(view.name): \(view.backlog) \(target.workflows ? "workflow tasks" : "activities") wait")
        for (priority, count) in view.backlogByPriority.sorted(by: <) {
            Console.show("  priority \(priority): \(count)")
        }
        Console.show("workers: \(view.workers.isEmpty ? "none" : view.workers.joined(separator: ", "))")
        if let rate = view.rate { Console.show("rate: \(rate) a second") }
        if let rate = view.keyRate { Console.show("rate of each key: \(rate) a second") }
        if let limit = view.limit { Console.show("limit: \(limit) at once") }
        for (key, weight) in view.weights.sorted(by: <) { Console.show("weight of \(key): \(weight)") }
    }
}

private struct QueueView: Encodable {
    var name: String
    var backlog: Int64
    var backlogByPriority: [String: Int64] = [:]
    var workers: [String]
    var rate, keyRate: Float?
    var limit: Int32?
    var weights: [String: Float]

    init(_ name: String, _ answer: Temporal.DescribeTaskQueueResponse) {
        let config = answer.config ?? .init()
        (self.name, backlog, workers) = (
            name, answer.stats?.approximateBacklogCount ?? 0, answer.pollers.map(\.identity)
        )
        rate = config.queueRateLimit?.rateLimit?.requestsPerSecond
        keyRate = config.fairnessKeysRateLimitDefault?.rateLimit?.requestsPerSecond
        (limit, weights) = (
            config.queueConcurrencyLimit?.concurrencyLimit?.concurrentTasks, config.fairnessWeightOverrides
        )
        for (priority, stats) in answer.statsByPriorityKey where stats.approximateBacklogCount > 0 {
            backlogByPriority["\(priority)"] = stats.approximateBacklogCount
        }
    }
}
