import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// What the leader remembers of workers, and when that stops counting.
struct QueueMemoryDrill: QueueDrill {
    let client: Exercise

    /// A task passes over the worker that has its run in a cache, although the sticky timeout is far away.
    func playCaches() async throws {
        try await join(["a", "b"])
        for id in shuffled(["shutdown", "urgency", "upgrade"]) {
            try await setCurrent("a")
            try await start(id)
            let sticky = Temporal.TaskQueue(name: id, kind: .sticky, normalName: "main")
            var answer = try await client.completion(of: take(id, on: "a"))
            answer.stickyAttributes = .init(workerTaskQueue: sticky, scheduleToStartTimeout: patience)
            answer.versioningBehavior = .autoUpgrade
            try await client.send(answer)
            client.spawn {
                try await client.sleep(milliseconds: 200)
                try await wake(id)
            }
            let request = Temporal.PollWorkflowTaskQueueRequest(
                namespace: namespace, taskQueue: sticky, deploymentOptions: workerOptions("a")?.encoded() ?? [])
            answer.taskToken = try await client.poll(request).taskToken
            try await client.send(answer)
            if id == "upgrade" { try await setCurrent("b") }
            if id == "urgency" {
                try await start("urgent") { $0.priority = Temporal.Priority(priorityKey: 2).encoded() }
            }
            try await wake(id)
            if id == "shutdown" {
                try await client.send(Temporal.ShutdownWorkerRequest(namespace: namespace, stickyTaskQueue: id))
            }
            if id == "urgency" { try await take("urgent", on: "a") }
            try await take(id, on: id == "upgrade" ? "b" : "a")
        }
    }

    /// A silent worker counts for 70 s, and is shown for 5 minutes.
    func playExpiry() async throws {
        for type: Temporal.TaskQueueType in [.workflow, .activity] { try await join(["a"], type) }
        try await start("run") { $0.versioningOverride = pin(to: "a").encoded() }
        let task = try await take("run", on: "a")
        try await finish(task, ["1", "2"].map { activity($0, queue: "paced") }, as: .pinned)
        try await takeActivity("1", queue: "paced", rate: 0.001)
        try await beat(["lively", "silent"])
        try await client.sleep(milliseconds: 62_000)
        try client.expect("the workers after a minute", await workerCount(), is: 2)
        try await client.sleep(milliseconds: 13_000)
        try client.expect("the workers after 75 s", await workerCount(), is: 0)
        try await takeActivity("2", queue: "paced")
        try await client.terminate("run")
        try await beat(["lively"])
        let deletion = Temporal.DeleteWorkerDeploymentVersionRequest(
            namespace: namespace, deploymentVersion: version("a"))
        for isShown in [true, false] {
            try await client.sleep(milliseconds: isShown ? 215_000 : 12_000)
            let queue = try await describeQueue(.workflow)
            try client.expect("the statistics", queue.stats, is: .init(approximateBacklogAge: .init()))
            let started = task.startedTime?.milliseconds ?? 0
            let errors: [Int64] = queue.pollers.compactMap(\.lastAccessTime).map { abs($0.milliseconds - started) }
            try client.expect(
                "the seconds between a poll and its task", errors.map { $0 / 1_000 }, is: isShown ? [0] : [])
            let workers = try await client.send(Temporal.ListWorkersRequest(namespace: namespace)).workers
            try client.expect(
                "the workers", workers.map(\.workerInstanceKey), is: isShown ? ["lively", "silent"] : ["lively"])
            try client.expect(
                "a refused deletion", await client.send(deletion, unless: .failedPrecondition) == nil, is: isShown)
        }
    }

    private func beat(_ keys: [String]) async throws {
        let beats = keys.map { Temporal.WorkerHeartbeat(workerInstanceKey: $0).encoded() }
        try await client.send(Temporal.RecordWorkerHeartbeatRequest(namespace: namespace, workerHeartbeat: beats))
    }

    private func workerCount() async throws -> UInt32 {
        try await client.send(ListQueuesRequest(namespace: namespace)).queues.map(\.workerCount).reduce(0, +)
    }
}
