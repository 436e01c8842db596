import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// What operators and autoscalers learn about the tasks and the pollers of a queue.
struct QueueDescriptionDrill: QueueDrill {
    let client: Exercise

    func playBacklog() async throws {
        // The leader may forget the rates of a queue that nobody has polled.
        try await pollOnce(.workflow, by: "worker", on: "")
        var waiting: [(id: String, level: Int32, before: Nanoseconds, after: Nanoseconds)] = []
        let levels: [Int32] = shuffled([1, 3, 3, 5, 5])
        for (number, level) in levels.enumerated() {
            let before = client.now
            try await start("\(number)") { $0.priority = Temporal.Priority(priorityKey: level).encoded() }
            waiting.append(("\(number)", level, before, client.now))
            try await client.sleep(milliseconds: 400)
        }
        try await start("bystander", queue: "other")
        for takenCount in 0...levels.count {
            let asked = client.now
            let found = try await describeQueue(.workflow)
            // The level 0 stands for all.
            for level: Int32 in 0...5 {
                let stats = (level == 0 ? found.stats : found.statsByPriorityKey[level]) ?? .init()
                let tasks = waiting.filter { level == 0 || $0.level == level }
                try client.expect("the backlog of level \(level)", Int(stats.approximateBacklogCount), is: tasks.count)
                let age = Double(stats.approximateBacklogAge?.milliseconds ?? 0) * 1e6
                let least: Double = tasks.first.map { Double(asked - $0.after) * 0.9 } ?? 0
                let most: Double = tasks.first.map { Double(client.now - $0.before) * 1.1 } ?? 0
                try client.require((least...most).contains(age), "the age of \(tasks) at \(asked) is \(age)")
            }
            try client.expect("the hint", found.taskQueueStatus?.backlogCountHint, is: Int64(waiting.count))
            try expectRate(found.stats?.tasksAddRate, of: levels.count)
            try expectRate(found.stats?.tasksDispatchRate, of: takenCount)
            if takenCount == 2 { try await checkOtherViews(backlog: 3) }
            guard let next = waiting.min(by: { $0.level < $1.level }) else { break }
            let advice = try await take(next.id).pollerScalingDecision?.pollRequestDeltaSuggestion
            if takenCount == 0 { try client.expect("the advice with a backlog", advice, is: 1) }
            waiting.removeAll { $0.id == next.id }
        }
        client.spawn {
            try await client.sleep(milliseconds: 1_600)
            try await start("late")
        }
        try client.expect(
            "the advice after a wait", await take("late").pollerScalingDecision?.pollRequestDeltaSuggestion, is: -1)
    }

    /// A rate covers the last 15 to 30 s.
    private func expectRate(_ rate: Float?, of count: Int) throws {
        let bounds = Float(count) / 31...Float(count) / 14
        try client.require(bounds.contains(rate ?? -1), "\(count) tasks have the rate \(rate ?? -1)")
    }

    private func checkOtherViews(backlog: Int64) async throws {
        for flag in 0..<3 {
            let asked: [Temporal.TaskQueueType] = flag == 1 ? [.workflow] : []
            let request = Temporal.DescribeTaskQueueRequest(
                namespace: namespace, taskQueue: .init(name: "main"), reportStats: flag == 0, apiMode: .enhanced,
                taskQueueTypes: asked, reportPollers: flag == 1, reportTaskReachability: flag == 2)
            let found = try await client.send(request).versionsInfo[""] ?? .init()
            let types = found.typesInfo.sorted { $0.key < $1.key }.map(\.value)
            try client.expect("the types", found.typesInfo.keys.sorted(), is: flag == 1 ? [1] : [1, 2])
            let counts: [Int64] = types.compactMap { $0.stats?.approximateBacklogCount }
            try client.expect("the backlogs", counts, is: flag == 0 ? [backlog, 0] : [])
            try client.expect("the pollers", types.flatMap(\.pollers).map(\.identity), is: flag == 1 ? ["worker"] : [])
            try client.expect("the reachability", found.taskReachability == .reachable, is: flag == 2)
        }
        let rows = [#"main false \#(backlog) 1 ["worker"] false"#, "other false 1 0 [] false"]
        try await client.wait(for: "the list of queues", toBe: rows) {
            try await client.send(ListQueuesRequest(namespace: namespace)).queues.map {
                "\($0.name) \($0.isForActivities) \($0.backlogCount) \($0.workerCount) \($0.pollers.map(\.identity)) \($0.holdsTasksBack)"
            }
        }
        let parts = try await client.send(
            Temporal.ListTaskQueuePartitionsRequest(namespace: namespace, taskQueue: .init(name: "main")))
        let keys = (parts.workflowTaskQueuePartitions + parts.activityTaskQueuePartitions).map(\.key)
        try client.expect("the partitions", keys, is: ["main", "main"])
    }

    /// A shutdown ends the polls of one worker at once. The others stay open for 3 s.
    func playPollers() async throws {
        let types: [Temporal.TaskQueueType] = [.workflow, .activity, .nexus]
        let builds = ["ada": "", "bob": "", "cy": "a"]
        var workers = builds.keys.sorted()
        var ended: [String] = []
        for type in types { try await join(["a"], type) }
        for worker in workers {
            for type in types {
                client.spawn {
                    try await pollOnce(type, by: worker, on: builds[worker] ?? "")
                    ended.append(worker)
                }
            }
        }
        let begin = client.now
        for leaving in shuffled(workers) + [""] {
            for type in types {
                let predicted: [Temporal.PollerInfo] = workers.map {
                    .init(identity: $0, ratePerSecond: 100_000, deploymentOptions: workerOptions(builds[$0] ?? ""))
                }
                try await client.wait(for: "the pollers of \(type)", toBe: predicted) {
                    var pollers = try await describeQueue(type).pollers
                    for place in pollers.indices { pollers[place].lastAccessTime = nil }
                    return pollers
                }
            }
            guard !leaving.isEmpty else { break }
            try client.require(!ended.contains(leaving) || client.now > begin + .seconds(2), "\(ended) have ended")
            let asked = client.now
            try await client.send(
                Temporal.ShutdownWorkerRequest(
                    namespace: namespace, identity: leaving, workerInstanceKey: "key-" + leaving, taskQueue: "main",
                    taskQueueTypes: workers.count == 2 ? types : []))
            try await pollOnce(types[workers.count - 1], by: leaving, on: "")
            try await client.wait(for: "the ended polls", toBe: types.count) { ended.count { $0 == leaving } }
            try client.require(client.now < asked + .milliseconds(1_500), "a poll outlasts its worker")
            workers.removeAll { $0 == leaving }
        }
    }

    private func pollOnce(_ type: Temporal.TaskQueueType, by worker: String, on build: String) async throws {
        let (queue, key) = (Temporal.TaskQueue(name: "main"), "key-" + worker)
        let options = workerOptions(build)?.encoded() ?? []
        switch type {
        case .workflow:
            _ = try await client.poll(
                Temporal.PollWorkflowTaskQueueRequest(
                    namespace: namespace, taskQueue: queue, identity: worker, workerInstanceKey: key,
                    deploymentOptions: options))
        case .activity:
            _ = try await client.poll(
                Temporal.PollActivityTaskQueueRequest(
                    namespace: namespace, taskQueue: queue, identity: worker, workerInstanceKey: key,
                    deploymentOptions: options))
        default:
            _ = try await client.poll(
                Temporal.PollNexusTaskQueueRequest(
                    namespace: namespace, identity: worker, taskQueue: queue, workerInstanceKey: key,
                    deploymentOptions: options))
        }
    }
}
