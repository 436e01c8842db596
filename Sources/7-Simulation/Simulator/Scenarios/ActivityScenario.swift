import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Activities without a workflow, each of which a worker fails once and then completes. One has a start delay.
final class ActivityScenario: Scenario {
    private typealias Path = TemporalWorkflowServicePath
    private typealias ActivityTask = Temporal.PollActivityTaskQueueResponse

    let client: ScenarioClient
    private let polls: NodeConnection
    /// In the order of the starts.
    private var runIDs: [String] = []
    /// The runs and attempts that the worker has executed, which are also their results.
    private var executions: Set<String> = []
    /// By run: the result that the cluster has acknowledged.
    private var acknowledged: [String: String] = [:]

    private static let count = 4
    private static let delayMilliseconds: Int64 = 1_000
    private static let rule = "a standalone activity ends once, with the result of one attempt"

    init(_ client: ScenarioClient) { (self.client, polls) = (client, client.connect()) }

    func begin() {
        if client.random.chance(perMille: 500) { return start(thenPolls: true) }
        poll()
        start(thenPolls: false)
    }

    private func id(_ number: Int) -> String { "\(client.name)-\(number)" }

    private func startRequest(_ number: Int) -> Temporal.StartActivityExecutionRequest {
        .init(
            namespace: "default", requestID: "start-\(id(number))", activityID: id(number),
            activityType: .init(name: "work"), taskQueue: .init(name: client.name, kind: .normal),
            startToCloseTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds),
            retryPolicy: .init(initialInterval: .init(milliseconds: 200), maximumInterval: .init(milliseconds: 1_000)),
            startDelay: number == 0 ? .init(milliseconds: Self.delayMilliseconds) : nil)
    }

    private func start(thenPolls: Bool) {
        guard runIDs.count < Self.count else {
            if thenPolls { poll() }
            return awaitResult(0)
        }
        client.expect("liveness", "the start of \(id(runIDs.count))")
        client.call(
            Path.startActivityExecution, startRequest(runIDs.count), Temporal.StartActivityExecutionResponse.self
        ) {
            [unowned self] result in
            runIDs.append((try? result.get())?.runID ?? "")
            start(thenPolls: thenPolls)
        }
    }

    // MARK: - The worker

    private func poll() {
        let request = Temporal.PollActivityTaskQueueRequest(
            namespace: "default", taskQueue: .init(name: client.name, kind: .normal))
        client.call(Path.pollActivityTaskQueue, request, ActivityTask.self, over: polls, waitSeconds: 5) {
            [unowned self] result in
            poll()
            if let task = try? result.get(), !task.taskToken.isEmpty { execute(task) }
        }
    }

    private func execute(_ task: ActivityTask) {
        let execution = "\(task.activityRunID) attempt \(task.attempt)"
        if !executions.insert(execution).inserted {
            client.fail("an attempt of an activity is executed once", execution)
        }
        guard task.attempt > 1 else {
            let request = Temporal.RespondActivityTaskFailedRequest(
                taskToken: task.taskToken, failure: Temporal.Failure(message: "not yet").encoded(), namespace: "default"
            )
            return client.call(
                Path.respondActivityTaskFailed, request, Temporal.RespondActivityTaskFailedResponse.self,
                expects: { $0.code == .notFound }, completion: { _ in })
        }
        let request = Temporal.RespondActivityTaskCompletedRequest(
            taskToken: task.taskToken, result: Temporal.payloads(text: execution), namespace: "default")
        client.call(
            Path.respondActivityTaskCompleted, request, Temporal.RespondActivityTaskCompletedResponse.self,
            expects: { $0.code == .notFound }
        ) { [unowned self] result in
            guard case .success = result, let other = acknowledged.updateValue(execution, forKey: task.activityRunID)
            else { return }
            client.fail(Self.rule, "both \(other) and \(execution) have completed it")
        }
    }

    // MARK: - The outcomes

    private func awaitResult(_ number: Int) {
        guard number < Self.count else { return checkCount() }
        client.expect(Self.rule, "the result of \(id(number))", calmSeconds: 6)
        pollResult(number)
    }

    private func pollResult(_ number: Int) {
        let runID = runIDs[number]
        let request = Temporal.PollActivityExecutionRequest(namespace: "default", activityID: id(number), runID: runID)
        client.call(Path.pollActivityExecution, request, Temporal.PollActivityExecutionResponse.self, waitSeconds: 4) {
            [unowned self] result in
            guard let outcome = (try? result.get())?.outcome else { return pollResult(number) }
            let text =
                if case .result(let payloads) = outcome.value { Temporal.text(of: payloads) } else { "a failure" }
            if !text.hasPrefix(runID) || !executions.contains(text) || acknowledged[runID] ?? text != text {
                client.fail(
                    Self.rule, "\(id(number)) has ended with \(text), not with \(acknowledged[runID] ?? "a result")")
            }
            repeatStart(number)
        }
    }

    private func repeatStart(_ number: Int) {
        client.expect("liveness", "the repeated start of \(id(number))")
        client.call(Path.startActivityExecution, startRequest(number), Temporal.StartActivityExecutionResponse.self) {
            [unowned self] result in
            if (try? result.get())?.runID != runIDs[number] {
                client.fail("a repeated start begins no second activity", id(number))
            }
            awaitResult(number + 1)
        }
    }

    private func checkCount() {
        client.expect("liveness", "the count of its activities")
        let request = Temporal.CountActivityExecutionsRequest(
            namespace: "default", query: "TaskQueue = '\(client.name)'")
        client.call(Path.countActivityExecutions, request, Temporal.CountActivityExecutionsResponse.self) {
            [unowned self] result in
            let count = (try? result.get())?.count ?? 0
            if count != Self.count { client.fail("a repeated start begins no second activity", "there are \(count)") }
            client.finish()
        }
    }
}
