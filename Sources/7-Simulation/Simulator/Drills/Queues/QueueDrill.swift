import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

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

    /// Each change spoils the request in another way.
    func expectRefusals<Request: MethodRequest>(
        of valid: Request, with code: GRPCCode = .invalidArgument, _ changes: [(inout Request) -> Void]
    ) async throws {
        for change in changes {
            var request = valid
            change(&request)
            try client.require(await client.send(request, unless: code) == nil, "\(request) succeeds")
        }
    }

    /// Reads a list to its end. Only the last page may be short.
    func pages<Item>(of size: Int32, _ read: ([UInt8]) async throws -> ([Item], [UInt8])) async throws -> [Item] {
        var items: [Item] = []
        var token: [UInt8] = []
        repeat {
            let (page, next) = try await read(token)
            try client.require(next.isEmpty ? page.count <= size : page.count == size, "a page of \(size) is \(page)")
            items += page
            token = next
        } while !token.isEmpty && items.count < 100
        return items
    }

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

    func poll<Request: MethodRequest>(_ request: Request, line: Int = 0) async throws -> Request.Answer {
        try await client.call(request, line: line, isPoll: true) { _ in false }.get()
    }

    /// The next workflow task for this build has to be that of the run.
    @discardableResult
    func take(_ id: String, queue: String = "main", on build: String = "") async throws -> Exercise.WorkflowTask {
        let task = try await poll(
            Temporal.PollWorkflowTaskQueueRequest(
                namespace: namespace, taskQueue: .init(name: queue), identity: "worker" + build,
                deploymentOptions: workerOptions(build)?.encoded() ?? []))
        try client.expect("the next task of '\(queue)' on '\(build)'", task.workflowExecution?.workflowID, is: id)
        return task
    }

    @discardableResult
    func takeActivity(_ id: String, queue: String = "main", on build: String = "", rate: Double? = nil) async throws
        -> Exercise.ActivityTask
    {
        let task = try await poll(
            Temporal.PollActivityTaskQueueRequest(
                namespace: namespace, taskQueue: .init(name: queue), identity: "worker" + build,
                taskQueueMetadata: rate.map { .init(maxTasksPerSecond: .init(value: $0)) },
                deploymentOptions: workerOptions(build)?.encoded() ?? []))
        try client.expect("the next activity of '\(queue)' on '\(build)'", task.activityID, is: id)
        return task
    }

    @discardableResult
    func finish(
        _ task: Exercise.WorkflowTask, _ decisions: [Temporal.Command.Attributes] = [],
        as behavior: Temporal.VersioningBehavior = .unspecified
    ) async throws -> Temporal.RespondWorkflowTaskCompletedResponse {
        try await client.send(
            Temporal.RespondWorkflowTaskCompletedRequest(
                taskToken: task.taskToken, commands: decisions.map { Temporal.Command(attributes: $0) },
                namespace: namespace, versioningBehavior: behavior))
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

    func events(of id: String) async throws -> [Temporal.HistoryEvent] {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: namespace, execution: .init(workflowID: id))
        var events: [Temporal.HistoryEvent] = []
        repeat {
            let page = try await client.send(request)
            events += Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty && events.count < 1_000
        return events
    }

    func optionUpdates(of id: String) async throws -> [Temporal.WorkflowExecutionOptionsUpdatedEventAttributes] {
        try await events(of: id).compactMap {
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
