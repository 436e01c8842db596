import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A backlog builds up, and then one worker takes it.
struct QueueExercise {
    let client: Exercise

    /// The tasks are the first ones of several workflows, or the activities of one, which inherit what they leave open.
    func playOrder() async throws {
        let type: Temporal.TaskQueueType = client.pick(.workflow, .activity)
        let usual: Int32 = client.pick(0, 2, 4)
        let weight: Float = client.pick(1, 1, 2, 4)
        let overrides = client.pick(true, false)
        var items: [QueueModel.Item] = []
        var priorities: [[UInt8]] = []
        for number in 0..<10 {
            let key = number < 5 ? "large" : client.pick("small", "small", "other")
            let level = client.pick(usual, usual, usual, client.pick(1, 3, 5))
            items.append(.init("\(client.name)-\(number)", priority: level, key: key))
            let priority = Temporal.Priority(
                priorityKey: type == .activity && level == usual ? 0 : level, fairnessKey: key,
                fairnessWeight: key != "large" ? 0 : overrides ? 0.25 : weight)
            priorities.append(priority.encoded())
        }
        if overrides {
            try await client.send(
                Temporal.UpdateTaskQueueConfigRequest(
                    namespace: client.namespace, taskQueue: client.name, taskQueueType: type,
                    setFairnessWeightOverrides: ["large": weight]))
        }
        let runs =
            type == .workflow
            ? Array(zip(items.map(\.id), priorities)) : [(client.name, Temporal.Priority(priorityKey: usual).encoded())]
        for (id, priority) in runs {
            var start = client.startRequest(id)
            start.priority = priority
            try await client.send(start)
        }
        if type == .activity {
            client.serveWorkflows(scheduling: { _ in zip(items.map(\.id), priorities).map(activity) })
        }
        try await client.awaitBacklog(items.count, of: type)
        let order = try await take(items.count, of: type)
        for id in runs.map(\.0) where client.isCalm {
            var model = QueueModel()
            model.fitsInMemory = client.cluster.active.allSatisfy {
                client.cluster.limits(of: $0.slot).node.queuedTaskCountPerQueueMax >= items.count
            }
            model.weights = ["large": Double(weight)]
            model.waiting = items.filter { type == .activity || client.shard(of: $0.id) == client.shard(of: id) }
            for id in order {
                try client.report(
                    model.begin(id, isOrdered: true).map { "\($0), of \(type) with the weight \(weight)" })
            }
        }
        try await client.discard(runs.map(\.0))
    }

    private func activity(_ id: String, priority: [UInt8]) -> Temporal.ScheduleActivityTaskCommandAttributes {
        var activity = Temporal.ScheduleActivityTaskCommandAttributes(retried: id, queue: client.name)
        activity.priority = priority
        return activity
    }

    private func take(_ count: Int, of type: Temporal.TaskQueueType) async throws -> [String] {
        var order: [String] = []
        let queue = Temporal.TaskQueue(name: client.name, kind: .normal)
        if type == .workflow {
            client.serve(Temporal.PollWorkflowTaskQueueRequest(namespace: client.namespace, taskQueue: queue)) { task in
                guard let id = task.workflowExecution?.workflowID else { return }
                order.append(id)
                try await client.terminate(id)
            }
        } else {
            client.serveActivities { task in
                order.append(task.activityID)
                try await client.complete(task)
            }
        }
        try await client.wait(for: "the tasks that have left", toBe: count, calmSeconds: 20) { Set(order).count }
        return order
    }

    /// The tasks of a terminated run stand first, and must not use up the rate.
    func playRate() async throws {
        let dead = client.name + "-dead"
        let (deadCount, liveCount) = (16, 4)
        let rate: Float = client.pick(2, 4)
        let key = Temporal.Priority(fairnessKey: "key").encoded()
        for id in [dead, client.name] { try await client.send(client.startRequest(id)) }
        client.serveWorkflows(scheduling: { id in
            (0..<(id == dead ? deadCount : liveCount)).map { activity("\($0)", priority: key) }
        })
        try await client.awaitBacklog(deadCount + liveCount, of: .activity)
        try await client.terminate(dead)
        if client.pick(true, false) { try await client.awaitBacklog(liveCount, of: .activity, calmSeconds: 3) }
        let source = client.pick("worker", "queue", "key", "stopped")
        if source != "worker" { try await configure(source == "stopped" ? 0 : rate, perKey: source == "key") }
        var times: [Nanoseconds] = []
        var begin = client.now
        let asked: Double? = source == "worker" ? Double(rate) : source == "key" ? nil : client.pick(0.1, 100)
        client.serveActivities(rate: asked) { task in
            try client.require(task.workflowExecution?.workflowID != dead, "a worker gets an activity of \(dead)")
            times.append(client.now)
            try await client.complete(task)
        }
        if source == "stopped" {
            try await client.sleep(milliseconds: 700)
            try client.require(times.isEmpty || !client.isCalm, "a queue with the rate 0 hands out a task")
            // A late copy would stop the queue again.
            guard client.doubtCount == 0 else { return try await client.discard([client.name]) }
            begin = client.now
            try await configure(rate, perKey: false)
        }
        // A shard has only its share of the rate.
        let seconds = 12 / Double(rate) / (client.shard(of: client.name) ?? .whole).fraction
        try await client.wait(for: "the tasks at the rate of the \(source)", calmSeconds: UInt64(seconds)) {
            times.count >= liveCount
        }
        // A new leader begins anew, and clocks drift by up to 5 %.
        let milliseconds = Float((times.last ?? begin) - min(begin, times.last ?? begin)) / 1_000_000
        try client.require(
            !client.isCalm || milliseconds >= 900 * Float(liveCount - 1) / rate,
            "\(liveCount) tasks take \(milliseconds) ms at the rate \(rate) of the \(source)")
        try await client.discard([client.name])
    }

    private func configure(_ rate: Float, perKey: Bool) async throws {
        let update = Temporal.UpdateTaskQueueConfigRequest.RateLimitUpdate(rateLimit: .init(requestsPerSecond: rate))
        try await client.send(
            Temporal.UpdateTaskQueueConfigRequest(
                namespace: client.namespace, taskQueue: client.name, taskQueueType: .activity,
                updateQueueRateLimit: perKey ? nil : update, updateFairnessKeyRateLimitDefault: perKey ? update : nil))
        try await client.wait(for: "the described rate", toBe: rate) {
            let config = try await client.describeQueue(.activity).config
            return (perKey ? config?.fairnessKeysRateLimitDefault : config?.queueRateLimit)?.rateLimit?
                .requestsPerSecond ?? -1
        }
    }
}
