import RaftoralTemporalMessages

/// A worker polls its sticky queue once, and is then too busy for it. The task of a signal has to reach the normal queue.
final class StickyScenario: Scenario {
    let client: ScenarioClient
    private let worker: ScenarioWorker
    private let stickyQueue: Temporal.TaskQueue
    private var hasPolled = false
    private var hasSeenSignal = false

    init(_ client: ScenarioClient) {
        self.client = client
        worker = ScenarioWorker(client, connection: client.connection)
        stickyQueue = Temporal.TaskQueue(name: client.name + "-sticky", kind: .sticky, normalName: client.name)
    }

    func begin() {
        client.start(client.name) { [unowned self] _ in
            client.expect("liveness", "its first task")
            worker.begin { [unowned self] in take($0) }
        }
    }

    private func take(_ task: ScenarioWorker.WorkflowTask) {
        guard !hasSeenSignal else { return }
        hasSeenSignal = task.events.contains { $0.signalName != nil }
        if hasSeenSignal { return client.terminateAndFinish(client.name) }
        var request = task.completion()
        request.stickyAttributes = .init(workerTaskQueue: stickyQueue, scheduleToStartTimeout: .init(milliseconds: 500))
        worker.complete(request) { [unowned self] in pollStickyQueue() }
    }

    /// After an empty answer the queue counts as polled for `stickyQueueMilliseconds`, which is longer than the rule allows.
    private func pollStickyQueue() {
        guard !hasPolled else { return }
        hasPolled = true
        let request = Temporal.PollWorkflowTaskQueueRequest(namespace: "default", taskQueue: stickyQueue)
        client.callOnce(
            TemporalWorkflowServicePath.pollWorkflowTaskQueue, request, Temporal.PollWorkflowTaskQueueResponse.self,
            waitSeconds: 2
        ) { [unowned self] _ in
            client.expect("a task leaves a sticky queue in time", "the task of a signal", calmSeconds: 5)
            client.signal("news")
        }
    }
}
