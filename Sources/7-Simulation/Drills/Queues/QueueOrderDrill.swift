import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// In which order and how fast tasks leave, while priorities and rates change.
struct QueueOrderDrill: QueueDrill {
    let client: Exercise

    func playPriorities() async throws {
        var model = Temporal.Priority(priorityKey: 5, fairnessKey: "first", fairnessWeight: 9)
        try await start("run") { $0.priority = model.encoded() }
        var events: [Temporal.WorkflowExecutionOptionsUpdatedEventAttributes] = []
        for (step, field) in shuffled(["", ".priority_key", ".fairness_key", ".fairness_weight"]).enumerated() {
            let asked = Temporal.Priority(
                priorityKey: Int32(step + 1), fairnessKey: "key \(step)", fairnessWeight: Float(step + 2))
            switch field {
            case "": model = asked
            case ".priority_key": model.priorityKey = asked.priorityKey
            case ".fairness_key": model.fairnessKey = asked.fairnessKey
            default: model.fairnessWeight = asked.fairnessWeight
            }
            events.append(.init(identity: "operator", priority: model.encoded()))
            // The mask leaves the override out, and the repetition adds no event.
            let options = Temporal.WorkflowExecutionOptions(
                versioningOverride: pin(to: "a").encoded(), priority: asked.encoded())
            for _ in 1...2 {
                let found = try await client.send(optionsRequest("run", "priority" + field, options))
                try client.expect("the options", found.workflowExecutionOptions, is: .init(priority: model.encoded()))
            }
            try client.expect("the described priority", await info(of: "run").priority, is: model.encoded())
        }
        try client.expect("the updates", await optionUpdates(of: "run"), is: events)
        try await client.expectRefusals(
            of: optionsRequest("run", "priority", .init()),
            [
                { $0.updateMask = nil }, { $0.updateMask?.paths = ["color"] },
                { $0.workflowExecutionOptions?.priority = Temporal.Priority(priorityKey: -1).encoded() },
                { $0.workflowExecutionOptions?.priority = Temporal.Priority(fairnessWeight: -1).encoded() },
            ])
        try await inherit(model)
        try await reorder()
    }

    /// A successor, its child and the child's activities each take the fields that they leave open.
    private func inherit(_ first: Temporal.Priority) async throws {
        try await finish(take("run"), [continuation()])
        try await finish(take("run"), [child("child", queue: "child", priority: .init(fairnessKey: "own"))])
        let (level, weight) = (first.priorityKey, first.fairnessWeight)
        let cases: [(id: String, own: Temporal.Priority, merged: Temporal.Priority)] = [
            ("plain", .init(), .init(priorityKey: level, fairnessKey: "own", fairnessWeight: weight)),
            ("level", .init(priorityKey: 5), .init(priorityKey: 5, fairnessKey: "own", fairnessWeight: weight)),
            ("weight", .init(fairnessWeight: 7), .init(priorityKey: level, fairnessKey: "own", fairnessWeight: 7)),
        ]
        try await finish(take("child", queue: "child"), cases.map { activity($0.id, queue: $0.id, priority: $0.own) })
        for (id, _, merged) in cases {
            let task = try await takeActivity(id, queue: id)
            try client.expect("the priority of \(id)", Temporal.Priority(decoding: task.priority), is: merged)
        }
        try await client.terminate("run")
    }

    /// No priority counts as 3, and one above 5 as 5. Waiting tasks follow a change.
    private func reorder() async throws {
        func set(_ id: String, to level: Int32) async throws {
            let priority = Temporal.Priority(priorityKey: level).encoded()
            try await client.send(optionsRequest(id, "priority", .init(priority: priority)))
        }
        let runs: [(String, Int32)] = [("a", 9), ("b", 5), ("c", 4), ("d", 1), ("e", 2), ("f", 5)]
        for (id, level) in runs {
            try await start(id) { $0.priority = Temporal.Priority(priorityKey: level).encoded() }
        }
        try await set("d", to: 0)
        try await set("f", to: 1)
        for id in ["f", "e", "d", "c", "a", "b"] {
            // An activity that sets only another field still waits at the level of its run.
            try await finish(take(id), [id == "f" ? activity(id, priority: .init(fairnessWeight: 2)) : activity(id)])
        }
        try await set("c", to: 1)
        try await set("f", to: 4)
        for id in ["c", "e", "d", "f", "a", "b"] { try await takeActivity(id) }
    }

    /// Each queue is limited to 2 tasks per second by a different setting.
    func playRates() async throws {
        func rate(_ value: Float) -> ConfigUpdate.RateLimitUpdate { .init(rateLimit: .init(requestsPerSecond: value)) }
        try await configure("queue") { $0.updateQueueRateLimit = rate(2) }
        try await configure("weight") { $0.updateFairnessKeyRateLimitDefault = rate(0.5) }
        try await configure("override") {
            ($0.updateFairnessKeyRateLimitDefault, $0.setFairnessWeightOverrides) = (rate(4), ["ada": 0.5])
        }
        let cases: [(String, Double?, Temporal.RateLimitSource)] = [
            ("queue", client.pick(0.5, 50), .api), ("worker", 2, .worker), ("weight", nil, .system),
            ("override", nil, .system),
        ]
        let ids = ["1", "2", "3"]
        for (queue, asked, source) in shuffled(cases) {
            try await start(queue) { $0.priority = Temporal.Priority(fairnessKey: "ada", fairnessWeight: 4).encoded() }
            try await finish(take(queue), ids.map { activity($0, queue: queue) })
            var times: [Int64] = []
            for id in ids {
                // A worker without a rate does not lift that of another one.
                let task = try await takeActivity(id, queue: queue, rate: id == "1" ? asked : nil)
                times.append(task.startedTime?.milliseconds ?? 0)
            }
            try client.require((800...1_600).contains(times[2] - times[0]), "'\(queue)' hands out tasks at \(times)")
            try client.expect(
                "the rate of '\(queue)'", await describeQueue(.activity, queue).effectiveRateLimit,
                is: .init(requestsPerSecond: source == .system ? 100_000 : 2, rateLimitSource: source))
        }
        try await slowOneKey()
        try await stop("rate", by: { $0.updateQueueRateLimit = rate(0) }, until: { $0.updateQueueRateLimit = .init() })
        try await stop(
            "key", by: { $0.updateFairnessKeyRateLimitDefault = rate(0) },
            until: { $0.updateFairnessKeyRateLimitDefault = .init() })
        try await stop(
            "limit", by: { $0.updateQueueConcurrencyLimit = .init(concurrencyLimit: .init()) },
            until: { $0.updateQueueConcurrencyLimit = .init() })
    }

    /// A key that waits for its rate delays no other one, and a new rate ends its wait.
    private func slowOneKey() async throws {
        try await start("keys")
        let (ada, bob) = (Temporal.Priority(fairnessKey: "ada"), Temporal.Priority(priorityKey: 4, fairnessKey: "bob"))
        let tasks = [("1", ada), ("2", ada), ("3", bob)]
        try await finish(take("keys"), tasks.map { activity($0.0, queue: "keys", priority: $0.1) })
        let rounds: [(Float, [String])] = [(0.01, ["1", "3"]), (5, ["2"])]
        for (rate, ids) in rounds {
            try await configure("keys") {
                $0.updateFairnessKeyRateLimitDefault = .init(rateLimit: .init(requestsPerSecond: rate))
            }
            for id in ids { try await takeActivity(id, queue: "keys") }
        }
    }

    /// Not even an eager activity passes, and a waiting poll gets it once the queue is free.
    private func stop(
        _ id: String, by hold: (inout ConfigUpdate) -> Void, until lift: @escaping (inout ConfigUpdate) -> Void
    )
        async throws
    {
        try await configure("main", hold)
        try await start(id)
        let answer = try await finish(take(id), [activity(id) { $0.requestEagerExecution = true }])
        try client.expect("the eager activities at the \(id) 0", answer.activityTasks.count, is: 0)
        var isLifted = false
        client.spawn {
            try await client.sleep(milliseconds: 400)
            isLifted = true
            try await configure("main", lift)
        }
        try await takeActivity(id)
        try client.require(isLifted, "a task leaves at the \(id) 0")
    }
}
