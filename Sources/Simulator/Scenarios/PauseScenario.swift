import RaftoralBase
import RaftoralTemporalMessages

/// A run schedules an activity, is paused, and gets a signal. Workers poll during the pause. After it the run has to end.
final class PauseScenario: Scenario {
    private typealias Path = ScenarioClient.Path
    private static let rule = "a paused run gets no task"

    let client: ScenarioClient
    private let worker: ScenarioWorker
    private var hasAskedToPause = false
    /// From the answer to the pause until the unpause is first sent.
    private var isPaused = false
    private var isEnding = false

    init(_ client: ScenarioClient) { (self.client, worker) = (client, ScenarioWorker(client)) }

    func begin() {
        client.start(client.name) { [unowned self] _ in
            client.expect("liveness", "its activity to be scheduled")
            worker.begin { [unowned self] in work(on: $0) }
        }
    }

    private func work(on task: ScenarioWorker.WorkflowTask) {
        let types = task.events.map(\.eventType)
        // A task that was handed out before the pause may arrive during it, so its history decides.
        let pauseCount = types.count { $0 == .workflowExecutionPaused }
        guard pauseCount <= 1, pauseCount == types.count(where: { $0 == .workflowExecutionUnpaused }) else {
            return client.fail(Self.rule, "a workflow task has the events \(types)")
        }
        if types.contains(.activityTaskCompleted) { return end(task) }
        guard !types.contains(.activityTaskScheduled) else { return worker.complete(task.completion()) }
        let activity = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "0", activityType: .init(name: "work"), taskQueue: .init(name: client.name, kind: .normal),
            startToCloseTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds),
            retryPolicy: .init(maximumInterval: .init(milliseconds: 1_000)))
        worker.complete(task.completion([.scheduleActivityTaskCommandAttributes(activity)])) { [unowned self] in
            if !hasAskedToPause { pause() }
        }
    }

    private func pause() {
        hasAskedToPause = true
        client.expect("liveness", "its pause")
        let request = Temporal.PauseWorkflowExecutionRequest(
            namespace: "default", workflowID: client.name, requestID: "pause")
        client.call(Path.pauseWorkflowExecution, request, Temporal.PauseWorkflowExecutionResponse.self) {
            [unowned self] _ in
            isPaused = true
            pollActivity()
            client.signal("during the pause") { [unowned self] _ in
                client.after(client.random.draw(200...1_500)) { [unowned self] in unpause() }
            }
        }
    }

    private func unpause() {
        isPaused = false
        client.expect("a run continues after its pause", "its end", calmSeconds: 10)
        let request = Temporal.UnpauseWorkflowExecutionRequest(
            namespace: "default", workflowID: client.name, requestID: "unpause")
        client.call(
            Path.unpauseWorkflowExecution, request, Temporal.UnpauseWorkflowExecutionResponse.self,
            expects: { $0.code == .notFound }, completion: { _ in })
    }

    /// The first poll follows the pause, so no attempt can have been handed out before it.
    private func pollActivity() {
        let request = Temporal.PollActivityTaskQueueRequest(
            namespace: "default", taskQueue: .init(name: client.name, kind: .normal))
        client.call(Path.pollActivityTaskQueue, request, Temporal.PollActivityTaskQueueResponse.self, waitSeconds: 4) {
            [unowned self] result in
            guard let task = try? result.get(), !task.taskToken.isEmpty else { return pollActivity() }
            if isPaused { return client.fail(Self.rule, "a worker has got its activity") }
            client.call(
                Path.respondActivityTaskCompleted,
                Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: "default"),
                Temporal.RespondActivityTaskCompletedResponse.self, expects: { $0.code == .notFound }
            ) { [unowned self] _ in pollActivity() }
        }
    }

    private func end(_ task: ScenarioWorker.WorkflowTask) {
        if !task.events.contains(where: { $0.signalName != nil }) {
            client.fail("nothing acknowledged is lost", "the signal from the pause is missing")
        }
        worker.complete(task.completion([.completeWorkflowExecutionCommandAttributes(.init())])) { [unowned self] in
            guard !isEnding else { return }
            isEnding = true
            client.terminateAndFinish(client.name)
        }
    }
}
