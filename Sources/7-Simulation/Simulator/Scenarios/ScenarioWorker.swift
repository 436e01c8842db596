import RaftoralTemporalMessages
import RaftoralTransport

/// The worker of a scenario. It polls a normal queue, so only a task that comes with the answer to a completion lacks earlier events.
final class ScenarioWorker {
    typealias WorkflowTask = Temporal.PollWorkflowTaskQueueResponse
    private typealias Path = TemporalWorkflowServicePath

    private let client: ScenarioClient
    private let queue: String
    /// Of its polls.
    private let namespace: String
    private let polls: NodeConnection
    private let answers: NodeConnection
    /// `temporal.api.deployment.v1.WorkerDeploymentOptions`
    var deploymentOptions: [UInt8] = []
    private var onTask: (WorkflowTask) -> Void = { _ in }

    /// It polls at one node, and answers at another one.
    init(_ client: ScenarioClient, namespace: String = "default") {
        self.namespace = namespace
        self.client = client
        queue = client.name
        polls = client.connect()
        answers = client.connect()
    }

    func begin(_ onTask: @escaping (WorkflowTask) -> Void) {
        self.onTask = onTask
        poll()
    }

    private func poll() {
        let request = Temporal.PollWorkflowTaskQueueRequest(
            namespace: namespace, taskQueue: .init(name: queue, kind: .normal), identity: queue,
            deploymentOptions: deploymentOptions)
        client.call(Path.pollWorkflowTaskQueue, request, WorkflowTask.self, over: polls, waitSeconds: 5) {
            [unowned self] result in
            poll()
            take(try? result.get())
        }
    }

    private func take(_ task: WorkflowTask?) {
        guard let task, !task.taskToken.isEmpty else { return }
        guard !task.isEviction else { return fail(task) }
        let dropPerMille = client.simulation.isRough ? client.simulation.profile.workers?.dropPerMille ?? 0 : 0
        if client.random.chance(perMille: dropPerMille / 2) { client.disturb() } else { readPages(of: task) }
    }

    /// The task of a run whose history has left memory comes with the first events only.
    private func readPages(of task: WorkflowTask) {
        guard !task.nextPageToken.isEmpty else { return onTask(task) }
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: namespace, execution: task.workflowExecution, nextPageToken: task.nextPageToken)
        client.call(
            Path.getWorkflowExecutionHistory, request, Temporal.GetWorkflowExecutionHistoryResponse.self, over: polls,
            expects: { $0.code == .notFound }
        ) { [unowned self] result in
            guard let page = try? result.get() else { return client.disturb() }
            var task = task
            task.history += page.history
            task.nextPageToken = page.nextPageToken
            readPages(of: task)
        }
    }

    func complete(_ request: Temporal.RespondWorkflowTaskCompletedRequest) {
        let expects = { (status: GRPCStatus) in
            status.code == .notFound
                || status.code == .invalidArgument && status.message == "UnhandledCommand"
        }
        client.call(
            Path.respondWorkflowTaskCompleted, request, Temporal.RespondWorkflowTaskCompletedResponse.self,
            over: answers, expects: expects
        ) { [unowned self] result in
            take((try? result.get())?.workflowTask)
        }
    }

    private func fail(_ task: WorkflowTask) {
        let request = Temporal.RespondWorkflowTaskFailedRequest(
            taskToken: task.taskToken, cause: .workflowWorkerUnhandledFailure, namespace: namespace)
        client.call(
            Path.respondWorkflowTaskFailed, request, Temporal.RespondWorkflowTaskFailedResponse.self, over: answers,
            expects: { $0.code == .notFound }, completion: { _ in })
    }
}

extension Temporal.PollWorkflowTaskQueueResponse {
    /// Without the events after the first page, which no scenario reaches.
    var events: [Temporal.HistoryEvent] {
        // Pages that were read later may have events from after the start of the task.
        Temporal.events(of: history).filter { startedEventID == 0 || $0.eventID <= startedEventID }
    }

    /// The ids of its events are beyond any history, so an SDK fails it and evicts the run.
    var isEviction: Bool { startedEventID > 1_000_000_000 }

    func completion(_ commands: [Temporal.Command.Attributes] = []) -> Temporal.RespondWorkflowTaskCompletedRequest {
        Temporal.RespondWorkflowTaskCompletedRequest(
            taskToken: taskToken, commands: commands.map { Temporal.Command(attributes: $0) }, namespace: "default")
    }
}
