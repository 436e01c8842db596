import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// A drill that polls and answers each task by hand. Its usual queue is `main`, and its versions belong to the deployment `shop`.
protocol QueueDrill {
    var client: Exercise { get }
}

extension QueueDrill {
    typealias ConfigUpdate = Temporal.UpdateTaskQueueConfigRequest

    var namespace: String { client.namespace }
    /// No drill keeps a task for so long.
    var patience: Temporal.Duration { .init(seconds: 100) }

    func shuffled<Value>(_ values: [Value]) -> [Value] { values.shuffled(using: &client.random) }

    // MARK: - Clients

    func startRequest(_ id: String, queue: String = "main") -> Temporal.StartWorkflowExecutionRequest {
        var request = client.startRequest(id)
        request.taskQueue = .init(name: queue)
        request.workflowTaskTimeout = patience
        return request
    }

    func start(
        _ id: String, queue: String = "main",
        _ change: (inout Temporal.StartWorkflowExecutionRequest) -> Void = { _ in }
    ) async throws {
        var request = startRequest(id, queue: queue)
        change(&request)
        try await client.send(request)
    }

    /// Gives the run a workflow task.
    func wake(_ id: String) async throws { try await client.signal(id, "\(client.now)") }

    func info(of id: String) async throws -> Temporal.WorkflowExecutionInfo {
        try await client.describe(id)?.workflowExecutionInfo ?? .init()
    }

    func optionsRequest(_ id: String, _ path: String, _ options: Temporal.WorkflowExecutionOptions)
        -> Temporal.UpdateWorkflowExecutionOptionsRequest
    {
        .init(
            namespace: namespace, workflowExecution: .init(workflowID: id), workflowExecutionOptions: options,
            updateMask: .init(paths: [path]), identity: "operator")
    }

    func configure(_ queue: String = "main", _ change: (inout ConfigUpdate) -> Void) async throws {
        var request = ConfigUpdate(namespace: namespace, taskQueue: queue, taskQueueType: .activity)
        change(&request)
        try await client.send(request)
    }

    func describeQueue(_ type: Temporal.TaskQueueType, _ name: String = "main") async throws
        -> Temporal.DescribeTaskQueueResponse
    {
        try await client.send(
            Temporal.DescribeTaskQueueRequest(
                namespace: namespace, taskQueue: .init(name: name), taskQueueType: type, reportStats: true,
                includeTaskQueueStatus: true, reportConfig: true))
    }

    // MARK: - Workers

    func worker(on build: String = "") -> HandPlayedWorker {
        HandPlayedWorker(client: client, identity: "worker" + build, deployment: workerOptions(build)?.encoded() ?? [])
    }

    /// The next workflow task for this build has to be that of the run.
    @discardableResult
    func take(_ id: String, queue: String = "main", on build: String = "") async throws -> Exercise.WorkflowTask {
        let task = try await worker(on: build).workflowTask(from: queue)
        try client.expect("the next task of '\(queue)' on '\(build)'", task.workflowExecution?.workflowID, is: id)
        return task
    }

    @discardableResult
    func takeActivity(_ id: String, queue: String = "main", on build: String = "", rate: Double? = nil) async throws
        -> Exercise.ActivityTask
    {
        let task = try await worker(on: build).activityTask(from: queue, rate: rate)
        try client.expect("the next activity of '\(queue)' on '\(build)'", task.activityID, is: id)
        return task
    }

    @discardableResult
    func finish(
        _ task: Exercise.WorkflowTask, _ decisions: [Temporal.Command.Attributes] = [],
        as behavior: Temporal.VersioningBehavior = .unspecified
    ) async throws -> Temporal.RespondWorkflowTaskCompletedResponse {
        try await worker().complete(task, decisions) { $0.versioningBehavior = behavior }
    }

    func activity(
        _ id: String, queue: String = "main", priority: Temporal.Priority = .init(),
        _ change: (inout Temporal.ScheduleActivityTaskCommandAttributes) -> Void = { _ in }
    ) -> Temporal.Command.Attributes {
        var activity = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: id, activityType: .init(name: "work"), taskQueue: .init(name: queue),
            startToCloseTimeout: patience, priority: priority.encoded())
        change(&activity)
        return .scheduleActivityTaskCommandAttributes(activity)
    }

    func child(
        _ id: String, queue: String, policy: Temporal.ParentClosePolicy = .abandon,
        priority: Temporal.Priority = .init()
    ) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(
                workflowID: id, workflowType: .init(name: client.name), taskQueue: .init(name: queue),
                workflowTaskTimeout: patience, parentClosePolicy: policy, priority: priority.encoded()))
    }

    func continuation(
        _ behavior: Temporal.ContinueAsNewVersioningBehavior = .unspecified, queue: String? = nil,
        attributes: Temporal.SearchAttributes? = nil
    ) -> Temporal.Command.Attributes {
        .continueAsNewWorkflowExecutionCommandAttributes(
            .init(
                taskQueue: queue.map { .init(name: $0) }, workflowTaskTimeout: patience, searchAttributes: attributes,
                initialVersioningBehavior: behavior))
    }

    var success: Temporal.Command.Attributes { .completeWorkflowExecutionCommandAttributes(.init()) }

    var failure: Temporal.Command.Attributes {
        let failure = Temporal.Failure(message: "planned", failureInfo: .applicationFailureInfo(.init()))
        return .failWorkflowExecutionCommandAttributes(.init(failure: failure.encoded()))
    }

    func optionUpdates(of id: String) async throws -> [Temporal.WorkflowExecutionOptionsUpdatedEventAttributes] {
        try await client.events(of: id).compactMap {
            if case .workflowExecutionOptionsUpdatedEventAttributes(let update) = $0.attributes { update } else { nil }
        }
    }

    // MARK: - Versions

    func version(_ build: String) -> Temporal.WorkerDeploymentVersion? { DeploymentRecordModel.version(build) }

    func workerOptions(_ build: String) -> Temporal.WorkerDeploymentOptions? {
        build.isEmpty ? nil : .init(deploymentName: "shop", buildID: build, workerVersioningMode: .versioned)
    }

    func pin(to build: String) -> Temporal.VersioningOverride {
        .init(override: .pinned(.init(behavior: .pinned, version: version(build))))
    }

    /// Gives the versions a queue without a poll.
    func join(
        _ builds: [String], queue: String = "main", _ type: Temporal.TaskQueueType = .workflow,
        of deployment: String = "shop"
    ) async throws {
        for build in builds {
            try await client.send(
                ImportVersionQueueRequest(
                    namespace: namespace, deploymentName: deployment, buildID: build, taskQueue: queue,
                    taskQueueType: type.rawValue))
        }
    }

    func setCurrent(_ build: String, of deployment: String = "shop") async throws {
        try await client.send(
            Temporal.SetWorkerDeploymentCurrentVersionRequest(
                namespace: namespace, deploymentName: deployment, buildID: build, ignoreMissingTaskQueues: true))
    }

    func ramp(_ build: String, to percentage: Float) async throws {
        try await client.send(
            Temporal.SetWorkerDeploymentRampingVersionRequest(
                namespace: namespace, deploymentName: "shop", buildID: build, percentage: percentage,
                ignoreMissingTaskQueues: true))
    }
}
