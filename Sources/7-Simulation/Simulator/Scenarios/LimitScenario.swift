import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

/// Runs of a type that has a limit of one. Each schedules two activities in a queue that has a limit of one, too. They have to begin in
/// the order of their starts, each after the end of the one before.
final class LimitScenario: Scenario {
    private typealias Path = ScenarioClient.Path

    let client: ScenarioClient
    private let worker: ScenarioWorker
    private let ids: [String]
    /// Across shards, the runs may begin in any order.
    private var order: [String] = []
    /// The runs whose completions the worker has sent.
    private var ending: Set<String> = []
    /// The attempt that a worker has, with its deadline by the cluster's time.
    private var busy: (token: [UInt8], milliseconds: Int64)?
    private var isEnding = false

    init(_ client: ScenarioClient) {
        (self.client, worker, ids) = (client, ScenarioWorker(client), (0..<3).map { "\(client.name)-\($0)" })
    }

    func begin() {
        setLimits(removes: false) { [unowned self] in
            client.declareLimit(1, of: .runs(type: client.name))
            client.declareLimit(1, of: .activities(queue: client.name))
            let requests = ids.map { id in
                var request = client.startRequest(id)
                request.workflowType = .init(name: client.name)
                return request
            }
            client.start(requests[...]) { [unowned self] in
                client.expect("what waits for a limit begins when it may", "the first run")
                worker.begin { [unowned self] in work(on: $0) }
                for _ in 0..<2 { poll() }
            }
        }
    }

    private func setLimits(removes: Bool, completion: @escaping () -> Void) {
        func request(_ limit: RunningLimit) -> SetLimitRequest { SetLimitRequest(limit: limit, removes: removes) }
        let (path, name) = (SetLimitRequest.methodPath, client.name)
        client.call(path, request(.init(type: name, count: 1)), SetLimitResponse.self) { [unowned self] _ in
            client.call(path, request(.init(taskQueue: name, count: 1)), SetLimitResponse.self) { _ in completion() }
        }
    }

    private func work(on task: ScenarioWorker.WorkflowTask) {
        let id = task.workflowExecution?.workflowID ?? ""
        if !order.contains(id) { order.append(id) }
        if let earlier = (client.isSpread() ? order : ids).prefix(while: { $0 != id }).first(where: {
            !ending.contains($0)
        }) {
            client.fail(LimitChecker.rule, "\(id) runs before \(earlier) has ended")
        }
        let types = task.events.map(\.eventType)
        guard types.contains(.activityTaskScheduled) else { return worker.complete(task.completion(activities)) }
        guard types.count(where: { $0 == .activityTaskCompleted }) == 2 else {
            return worker.complete(task.completion())
        }
        ending.insert(id)
        client.expect("what waits for a limit begins when it may", "the run after \(id)")
        worker.complete(task.completion([.completeWorkflowExecutionCommandAttributes(.init())])) { [unowned self] in
            guard id == order.last, order.count == ids.count, !isEnding else { return }
            isEnding = true
            client.terminate(id) { [unowned self] in setLimits(removes: true) { [unowned self] in client.finish() } }
        }
    }

    private var activities: [Temporal.Command.Attributes] {
        (0..<2).map {
            .scheduleActivityTaskCommandAttributes(
                .init(
                    activityID: "\($0)", activityType: .init(name: "work"),
                    taskQueue: .init(name: client.name, kind: .normal),
                    startToCloseTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds),
                    retryPolicy: .init(maximumInterval: .init(milliseconds: 1_000))))
        }
    }

    private func poll() {
        let request = Temporal.PollActivityTaskQueueRequest(
            namespace: "default", taskQueue: .init(name: client.name, kind: .normal))
        client.call(Path.pollActivityTaskQueue, request, Temporal.PollActivityTaskQueueResponse.self, waitSeconds: 4) {
            [unowned self] result in
            guard let task = try? result.get(), !task.taskToken.isEmpty else { return poll() }
            let began = task.startedTime.map { $0.seconds * 1_000 + Int64($0.nanos / 1_000_000) } ?? 0
            // A late answer may bring an attempt that is over, and a node may take back one whose answer it thinks lost.
            if let busy, began < busy.milliseconds, client.isCalm {
                client.fail(LimitChecker.rule, "two activities run at once")
            }
            busy = (task.taskToken, began + ScenarioClient.taskTimeoutMilliseconds)
            client.after(client.random.draw(1...200)) { [unowned self] in complete(task.taskToken) }
        }
    }

    private func complete(_ token: [UInt8]) {
        if busy?.token == token { busy = nil }
        client.call(
            Path.respondActivityTaskCompleted,
            Temporal.RespondActivityTaskCompletedRequest(taskToken: token, namespace: "default"),
            Temporal.RespondActivityTaskCompletedResponse.self, expects: { $0.code == .notFound }
        ) { [unowned self] _ in poll() }
    }
}
