import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A namespace on a single node, with a client and a worker that are played by hand. Each workflow has a queue of its name.
struct Tenant: WorkerRequests {
    typealias WorkflowTask = Temporal.PollWorkflowTaskQueueResponse

    let name: String
    let node: SingleNode

    var namespace: String { name }
    /// The type of its workflows and activities. No answer for another tenant has it.
    var secret: String { "secret-of-\(name)" }

    init(_ name: String, on node: SingleNode) throws {
        (self.name, self.node) = (name, node)
        try node.ask(
            Temporal.RegisterNamespaceRequest(namespace: name, workflowExecutionRetentionPeriod: .init(seconds: 86_400))
        )
    }

    func start(_ id: String, queue: String? = nil, delay: Temporal.Duration? = nil) throws {
        try node.ask(
            Temporal.StartWorkflowExecutionRequest(
                namespace: name, workflowID: id, workflowType: .init(name: secret), taskQueue: .init(name: queue ?? id),
                workflowTaskTimeout: .init(seconds: 120), workflowStartDelay: delay))
    }

    func task(_ queue: String) throws -> WorkflowTask { try node.ask(workflowPoll(queue)) }

    /// Starts a workflow, and completes its first task with the commands.
    func begin(_ id: String, _ commands: [Temporal.Command.Attributes] = []) throws {
        try start(id)
        try node.ask(completion(of: task(id), commands))
    }

    func query(_ id: String, timeout: Nanoseconds? = nil) -> SingleNode.Call<Temporal.QueryWorkflowResponse> {
        let request = Temporal.QueryWorkflowRequest(
            namespace: name, execution: .init(workflowID: id), query: .init(queryType: "state"))
        return node.send(request, timeout: timeout)
    }

    /// Begins a workflow with so many activities, and takes the first.
    func activityTask(_ id: String, of count: Int = 1) throws -> Temporal.PollActivityTaskQueueResponse {
        try begin(
            id,
            (0..<count).map {
                .scheduleActivityTaskCommandAttributes(
                    .init(
                        activityID: "\($0)", activityType: .init(name: secret), startToCloseTimeout: .init(seconds: 600)
                    ))
            })
        return try node.ask(activityPoll(id))
    }

    /// Begins a workflow with so many Nexus operations, and takes the first.
    func nexusTask(_ id: String, of count: Int = 1) throws -> Temporal.PollNexusTaskQueueResponse {
        let target = Temporal.EndpointTarget(variant: .worker(.init(namespace: name, taskQueue: id)))
        try node.ask(Temporal.CreateNexusEndpointRequest(spec: .init(name: name, target: target)))
        try begin(
            id,
            (0..<count).map {
                .scheduleNexusOperationCommandAttributes(.init(endpoint: name, service: secret, operation: "\($0)"))
            })
        return try node.ask(Temporal.PollNexusTaskQueueRequest(namespace: name, taskQueue: .init(name: id)))
    }
}
