import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Workflows or activities meet an overall limit, and perhaps one for each key.
final class LimitExercise {
    private let client: Exercise
    private var model = QueueModel()
    private var limits: [RunningLimit] = []
    private var isOrdered = true

    init(_ client: Exercise) {
        self.client = client
        model.limit = client.pick(1, 2, 3)
        if model.limit > 1 { model.limitPerKey = client.pick(.max, model.limit - 1) }
    }

    private var hasKeys: Bool { model.limitPerKey < .max }

    private func setLimits(removes: Bool = false) async throws {
        for limit in limits {
            var request = SetLimitRequest(limit: limit, removes: removes)
            request.namespace = client.namespace
            try await client.send(request)
        }
    }

    func playRuns() async throws {
        limits = [.init(type: client.name, count: UInt32(model.limit))]
        if hasKeys { limits.append(.init(type: client.name, count: UInt32(model.limitPerKey), attribute: "Customer")) }
        try await setLimits()
        client.declareLimit(model.limit, of: .runs(type: client.name))
        client.serveWorkflows(deployment: []) { [self] id, task in
            try client.report(model.begin(id, isOrdered: isOrdered && !client.isSpread))
            return task.completion(
                task.events.has(.workflowExecutionSignaled)
                    ? [.completeWorkflowExecutionCommandAttributes(.init())] : [])
        }
        for number in 0..<model.limit + 8 {
            switch number < model.limit + 3 ? 0 : client.random.draw(0...6) {
            case 0: try await start("\(client.name)-\(number)")
            case 1: try await cancelWaitingRun()
            // A late copy of the first call would lower the limit again.
            case 2 where client.doubtCount == 0:
                model.limit += 1
                limits[0].count += 1
                client.declareLimit(model.limit, of: .runs(type: client.name))
                try await setLimits()
            default:
                guard let id = client.random.pick(model.running)?.id else { continue }
                model.remove(id)
                if client.pick(true, false) {
                    try await client.terminate(id)
                } else {
                    try await client.signal(id, "end")
                }
                try await client.wait(for: "the end of \(id)") {
                    try await client.describe(id)?.workflowExecutionInfo?.status != .running
                }
            }
            try await client.wait(for: "a free slot to be used: \(model)") { model.isSettled }
        }
        try await compareLists()
        let ids = (model.waiting + model.running).map(\.id)
        model.limit = .max
        model.limitPerKey = .max
        isOrdered = false
        client.declareLimit(.max, of: .runs(type: client.name))
        try await setLimits(removes: true)
        try await client.wait(for: "all runs to begin without a limit") { model.isSettled || client.doubtCount > 0 }
        try await client.discard(ids)
    }

    private func start(_ id: String) async throws {
        let item = QueueModel.Item(
            id, priority: client.pick(3, 3, 3, 1, 5), key: hasKeys ? client.pick("ada", "ada", "bob", "") : "")
        var request = client.startRequest(id)
        request.priority = Temporal.Priority(priorityKey: item.priority).encoded()
        if !item.key.isEmpty {
            request.searchAttributes = .init(indexedFields: ["Customer": .init(text: item.key, type: "Keyword")])
        }
        model.waiting.append(item)
        try await client.send(request)
    }

    /// The run ends without its code.
    private func cancelWaitingRun() async throws {
        guard let id = client.random.pick(model.waiting)?.id else { return }
        try await client.send(
            Temporal.RequestCancelWorkflowExecutionRequest(
                namespace: client.namespace, workflowExecution: .init(workflowID: id)), unless: .notFound)
        try await client.wait(for: id, toBe: .canceled) {
            try await client.describe(id)?.workflowExecutionInfo?.status ?? .unspecified
        }
        model.remove(id)
    }

    private func compareLists() async throws {
        try await client.wait(for: "the waiting runs", toBe: model.waiting.map(\.id).sorted()) {
            try await client.list("RaftoralWaitsFor IS NOT NULL")
        }
        try await client.wait(
            for: "the running and waiting runs of the limit", toBe: [model.running.count, model.waiting.count]
        ) {
            let usage = try await client.send(ListLimitsRequest(namespace: client.namespace)).limits.first {
                $0.limit == limits[0]
            }
            return usage.map { [Int($0.runningCount), Int($0.waitingCount)] } ?? []
        }
    }

    /// A late answer may bring an attempt that is over, so the worker's count holds only in a calm cluster.
    func playActivities() async throws {
        limits = [.init(taskQueue: client.name, count: UInt32(model.limit))]
        if hasKeys { limits.append(.init(taskQueue: client.name, count: UInt32(model.limitPerKey), perKey: true)) }
        try await setLimits()
        client.declareLimit(model.limit, of: .activities(queue: client.name))
        let ids = (0..<3).map { "\(client.name)-\($0)" }
        let items = (0..<6).map {
            QueueModel.Item("\(ids[$0 / 2])-\($0)", priority: 0, key: client.pick("ada", "ada", "bob"))
        }
        model.waiting = items
        client.serveWorkflows(scheduling: { [client] id in
            items.filter { $0.id.hasPrefix(id) }.map { item in
                var activity = Temporal.ScheduleActivityTaskCommandAttributes(retried: item.id, queue: client.name)
                activity.priority = Temporal.Priority(fairnessKey: item.key).encoded()
                return activity
            }
        })
        for id in ids { try await client.send(client.startRequest(id)) }
        client.serveActivities { [self] task in
            if client.isCalm { try client.report(model.begin(task.activityID, isOrdered: false)) }
            try await client.wait(for: "a free slot to be used: \(model)", calmSeconds: 3) {
                model.isSettled || !client.isCalm || client.isSpread
            }
            try await client.sleep(milliseconds: client.random.draw(1...200))
            model.remove(task.activityID)
            guard task.attempt == 1, client.pick(true, false, false) else {
                _ = try await client.complete(task)
                return
            }
            model.waiting += items.filter { $0.id == task.activityID }
            try await client.fail(task)
        }
        try await client.wait(for: "the completed runs", toBe: ids, calmSeconds: 30) {
            try await client.list("ExecutionStatus = 'Completed'")
        }
        try await setLimits(removes: true)
    }
}
