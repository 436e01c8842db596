import RaftoralBase
import RaftoralTemporalMessages

/// Two runs schedule activities, and the first one is terminated. A worker that asks for a rate then takes those of the second one.
final class RateScenario: Scenario {
    let client: ScenarioClient
    private let worker: ScenarioWorker
    private let dead: String

    private static let deadCount: Int64 = 16
    private static let liveCount: Int64 = 4
    private static let intervalMilliseconds: UInt64 = 500
    private static let rule = "tasks of ended runs leave their queue"

    init(_ client: ScenarioClient) {
        self.client = client
        worker = ScenarioWorker(client)
        dead = client.name + "-dead"
    }

    func begin() {
        client.start(dead) { [unowned self] _ in
            client.start(client.name) { [unowned self] _ in
                worker.begin { [unowned self] in schedule($0) }
                client.expect("waiting tasks count as backlog", "the activities of both runs")
                awaitBacklog(Self.deadCount + Self.liveCount) { [unowned self] in
                    client.terminate(dead) { [unowned self] in checkQueue() }
                }
            }
        }
    }

    private func schedule(_ task: ScenarioWorker.WorkflowTask) {
        let wanted = task.workflowExecution?.workflowID == dead ? Self.deadCount : Self.liveCount
        let commands = (0..<(task.previousStartedEventID == 0 ? wanted : 0)).map { number in
            Temporal.Command.Attributes.scheduleActivityTaskCommandAttributes(
                .init(
                    activityID: "\(number)", activityType: .init(name: "work"),
                    taskQueue: .init(name: client.name, kind: .normal),
                    startToCloseTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds),
                    retryPolicy: .init(maximumInterval: .init(milliseconds: 2_000))))
        }
        worker.complete(task.completion(commands))
    }

    private func awaitBacklog(_ count: Int64, completion: @escaping () -> Void) {
        client.readBacklog { [unowned self] backlog in
            if backlog == count { return completion() }
            client.after(300) { [unowned self] in awaitBacklog(count, completion: completion) }
        }
    }

    private func checkQueue() {
        if client.random.chance(perMille: 500) { return beginPolls() }
        client.expect(Self.rule, "a backlog of \(Self.liveCount)", calmSeconds: 3)
        awaitBacklog(Self.liveCount) { [unowned self] in beginPolls() }
    }

    /// The tasks of the ended run would take 8 s. A shard has only its share of the rate.
    private func beginPolls() {
        client.expect(
            Self.rule, "\(Self.liveCount) activities",
            calmSeconds: UInt64(6 / (client.shard(of: client.name) ?? .whole).fraction))
        poll(takenCount: 0, since: client.now)
    }

    private func poll(takenCount: Int64, since: Nanoseconds) {
        guard takenCount < Self.liveCount else { return checkRate(since: since) }
        let request = Temporal.PollActivityTaskQueueRequest(
            namespace: "default", taskQueue: .init(name: client.name, kind: .normal),
            taskQueueMetadata: .init(maxTasksPerSecond: .init(value: 1_000 / Double(Self.intervalMilliseconds))))
        client.call(
            TemporalWorkflowServicePath.pollActivityTaskQueue, request, Temporal.PollActivityTaskQueueResponse.self,
            waitSeconds: 4
        ) { [unowned self] result in
            let id = (try? result.get())?.workflowExecution?.workflowID ?? ""
            if id == dead { client.fail(Self.rule, "a worker has got an activity of \(dead)") }
            poll(takenCount: takenCount + (id.isEmpty ? 0 : 1), since: since)
        }
    }

    /// A new leader begins anew, and clocks drift by up to 5 %.
    private func checkRate(since: Nanoseconds) {
        let milliseconds = (client.now - since) / 1_000_000
        if client.isCalm, milliseconds < UInt64(Self.liveCount - 1) * Self.intervalMilliseconds / 10 * 9 {
            client.fail("a queue keeps its rate", "\(Self.liveCount) activities took \(milliseconds) ms")
        }
        client.terminateAndFinish(client.name)
    }
}
