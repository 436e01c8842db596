import RaftoralOperatorMessages
import RaftoralTemporalMessages

// Shorthands with which exercises read histories and answer workflow tasks.

extension Temporal.Duration {
    /// This is longer than any simulation, whatever its clocks do.
    package static let forever = Temporal.Duration(seconds: 3_650 * 86_400)
}

extension Temporal.PollWorkflowTaskQueueResponse {
    /// The events up to the start of the task. Pages that a worker has read later may have further ones.
    var events: [Temporal.HistoryEvent] {
        Temporal.events(of: history).filter { startedEventID == 0 || $0.eventID <= startedEventID }
    }

    /// The ids of its events are beyond any history, so an SDK fails it and evicts the run.
    var isEviction: Bool { startedEventID > 1_000_000_000 }

    func completion(_ commands: [Temporal.Command.Attributes] = []) -> Temporal.RespondWorkflowTaskCompletedRequest {
        Temporal.RespondWorkflowTaskCompletedRequest(
            taskToken: taskToken, commands: commands.map { Temporal.Command(attributes: $0) }, namespace: "default")
    }
}

extension [Temporal.HistoryEvent] {
    func count(of type: Temporal.EventType) -> Int { count { $0.eventType == type } }

    func has(_ type: Temporal.EventType) -> Bool { id(of: type) != nil }

    func id(of type: Temporal.EventType) -> Int64? { first { $0.eventType == type }?.eventID }

    var start: Temporal.WorkflowExecutionStartedEventAttributes {
        if case .workflowExecutionStartedEventAttributes(let start)? = first?.attributes { start } else { .init() }
    }
}

extension Temporal.ScheduleActivityTaskCommandAttributes {
    /// The activity is retried without end, so no fault makes it fail.
    init(retried id: String, queue: String) {
        self.init(
            activityID: id, activityType: .init(name: "work"), taskQueue: .init(name: queue),
            startToCloseTimeout: .forever, heartbeatTimeout: Exercise.taskTimeout,
            retryPolicy: .init(initialInterval: .init(milliseconds: 100), maximumInterval: .init(milliseconds: 500)))
    }
}

extension Exercise {
    func wait(forWorkflow id: String, toBe status: Temporal.WorkflowExecutionStatus) async throws {
        try await wait(for: "\(id) to be \(status)") { try await describe(id)?.workflowExecutionInfo?.status == status }
    }

    /// Returns all events of the workflow's newest run.
    func readHistory(of id: String) async throws -> [Temporal.HistoryEvent] {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: namespace, execution: .init(workflowID: id))
        var events: [Temporal.HistoryEvent] = []
        repeat {
            let page = try await send(request)
            events += Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
        return events
    }

    /// Creates the Nexus endpoint that has the exercise's name. Its operations go to the task queue of the handler.
    func createEndpoint(servedBy handler: Exercise) async throws {
        let target = Temporal.EndpointTarget(
            variant: .worker(.init(namespace: handler.namespace, taskQueue: handler.name)))
        try await send(
            Temporal.CreateNexusEndpointRequest(spec: .init(name: name, target: target)), unless: .alreadyExists)
        // A change of an endpoint waits only a few seconds for a group that cannot take its copy.
        try await wait(for: "the copies of its endpoint") {
            cluster.groups == nil || isCalm || cluster.checker.groups.hasAllEndpoints(for: namespace)
        }
    }

    func serveOperations(_ handle: @escaping (Temporal.PollNexusTaskQueueResponse) async throws -> Void) {
        serve(Temporal.PollNexusTaskQueueRequest(namespace: namespace, taskQueue: .init(name: name)), handle)
    }

    /// Answers a request to start an operation with a token, so that a callback has to bring the result.
    func accept(_ task: Temporal.PollNexusTaskQueueResponse, operationToken: String) async throws {
        let response = Temporal.NexusResponse(
            variant: .startOperation(.init(variant: .asyncSuccess(.init(operationToken: operationToken)))))
        try await answer(
            Temporal.RespondNexusTaskCompletedRequest(
                namespace: namespace, taskToken: task.taskToken, response: response))
    }
}
