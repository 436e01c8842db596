import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Rates, weights and limits are set, changed and removed in any order. Each change leaves all other settings alone.
struct QueueSettingsDrill: QueueDrill {
    let client: Exercise

    private enum Setting: CaseIterable { case rate, keyRate, limit, weight }

    func playConfig() async throws {
        let valid = ConfigUpdate(namespace: namespace, taskQueue: "main", taskQueueType: .activity)
        try await configure { ($0.taskQueueType, $0.setFairnessWeightOverrides) = (.workflow, ["ada": 77]) }
        var model = Temporal.TaskQueueConfig()
        var lastTime: Int64 = 0
        for (step, setting) in (0..<3).flatMap({ _ in shuffled(Setting.allCases) }).enumerated() {
            let (removes, reason) = (step >= 8, "reason \(step)")
            let rate: Temporal.RateLimit? = removes ? nil : .init(requestsPerSecond: Float(step) / 2)
            let limit: Temporal.ConcurrencyLimit? = removes ? nil : .init(concurrentTasks: Int32(step))
            var request = valid
            request.identity = "operator \(step)"
            switch setting {
            case .rate: request.updateQueueRateLimit = .init(rateLimit: rate, reason: reason)
            case .keyRate: request.updateFairnessKeyRateLimitDefault = .init(rateLimit: rate, reason: reason)
            case .limit: request.updateQueueConcurrencyLimit = .init(concurrencyLimit: limit, reason: reason)
            case .weight where removes: request.unsetFairnessWeightOverrides = ["ada", "unknown"]
            case .weight: request.setFairnessWeightOverrides = ["ada": Float(step + 2), "key \(step)": 0.5]
            }
            try await client.waitForLaterTimestamp()
            let found = try await client.send(request).config
            func note(_ shown: Temporal.ConfigMetadata?) -> Temporal.ConfigMetadata {
                lastTime = max(lastTime + 1, shown?.updateTime?.milliseconds ?? 0)
                return .init(
                    reason: reason, updateIdentity: request.identity, updateTime: .init(milliseconds: lastTime))
            }
            switch setting {
            case .rate: model.queueRateLimit = .init(rateLimit: rate, metadata: note(found?.queueRateLimit?.metadata))
            case .keyRate:
                model.fairnessKeysRateLimitDefault = .init(
                    rateLimit: rate, metadata: note(found?.fairnessKeysRateLimitDefault?.metadata))
            case .limit:
                model.queueConcurrencyLimit = .init(
                    concurrencyLimit: limit, metadata: note(found?.queueConcurrencyLimit?.metadata))
            case .weight:
                model.fairnessWeightOverrides["ada"] = nil
                model.fairnessWeightOverrides.merge(request.setFairnessWeightOverrides) { $1 }
            }
            try client.expect("the answer to \(request)", found, is: model)
            try client.expect("the configuration", await describeQueue(.activity).config, is: model)
        }
        try await client.expectRefusals(
            of: valid,
            [
                { $0.taskQueue = "" },
                { $0.updateQueueRateLimit = .init(rateLimit: .init(requestsPerSecond: -1)) },
                { $0.updateFairnessKeyRateLimitDefault = .init(rateLimit: .init(requestsPerSecond: -1)) },
                { $0.updateQueueConcurrencyLimit = .init(concurrencyLimit: .init(concurrentTasks: -1)) },
                { $0.setFairnessWeightOverrides = ["ada": 0] },
                { ($0.setFairnessWeightOverrides, $0.unsetFairnessWeightOverrides) = (["ada": 1], ["ada"]) },
                { ($0.taskQueueType, $0.updateQueueRateLimit) = (.workflow, .init(rateLimit: .init())) },
            ])
        try await configure { $0.unsetFairnessWeightOverrides = model.fairnessWeightOverrides.keys.sorted() }
        model.fairnessWeightOverrides = [:]
        try client.expect("the reasons of lifted limits", await describeQueue(.activity).config, is: model)
        try client.expect(
            "the workflow queue", await describeQueue(.workflow).config, is: .init(fairnessWeightOverrides: ["ada": 77])
        )
        try await createRates()
    }

    /// A creation never changes what exists.
    private func createRates() async throws {
        for (queue, order) in [("one", [true, false]), ("two", [false, true])] {
            for (step, perKey) in (order + order).enumerated() {
                let rate: Double = step > 1 ? 9 : perKey ? 3 : 5
                try await client.send(
                    CreateRateRequest(namespace: namespace, taskQueue: queue, tasksPerSecond: rate, perKey: perKey))
            }
            let config = try await describeQueue(.activity, queue).config
            let rates = [config?.queueRateLimit, config?.fairnessKeysRateLimitDefault]
            try client.expect("the created rates", rates.map { $0?.rateLimit?.requestsPerSecond }, is: [5, 3])
        }
    }

    func playLimits() async throws {
        // In the order of the list.
        let kinds: [RunningLimit] = [
            .init(taskQueue: "a"), .init(taskQueue: "a", perKey: true), .init(taskQueue: "b"), .init(type: "a"),
            .init(type: "a", attribute: "Customer"),
        ]
        var model = [LimitUsage?](repeating: nil, count: kinds.count)
        var count: UInt32 = 0
        for action in ["create", "set", "create", "remove"] {
            for place in shuffled(Array(kinds.indices)) {
                var limit = kinds[place]
                limit.count = count
                count += 1
                if action == "create" {
                    try await client.send(CreateLimitRequest(limit: limit, namespace: namespace))
                    model[place] = model[place] ?? LimitUsage(limit: limit)
                } else {
                    try await client.send(
                        SetLimitRequest(limit: limit, removes: action == "remove", namespace: namespace))
                    model[place] = action == "set" ? LimitUsage(limit: limit) : nil
                }
                let found = try await client.send(ListLimitsRequest(namespace: namespace)).limits
                try client.expect("the limits after \(action) \(limit)", found, is: model.compactMap { $0 })
            }
        }
        try await client.expectRefusals(
            of: SetLimitRequest(limit: .init(type: "a"), namespace: namespace),
            [
                { $0.limit.type = "" }, { $0.limit.taskQueue = "a" }, { $0.limit.perKey = true },
                { $0.limit.count = .max }, { $0.limit = .init(taskQueue: "a", attribute: "Customer") },
            ])
    }
}
