import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// A workflow calls Nexus operations in another namespace. Each starts a workflow there, which continues as new and then ends. The
/// handler fails some attempts after it has started the workflow, so requests are repeated, and callbacks overtake answers.
final class NexusExercise {
    /// An operation as the history of its caller shows it.
    private struct Operation {
        let name: String
        let scheduledAt: Temporal.Timestamp?
        var completedAt: Temporal.Timestamp?
    }

    private static let operationCount = 3

    private let client: Exercise
    private let handler: Exercise
    /// The first run of each operation's workflow, by the name of the operation.
    private var handlerRuns: [String: String] = [:]
    /// Empty until the caller has seen all results.
    private var completed: [Operation] = []

    init(_ client: Exercise) {
        self.client = client
        handler = client.addPartner(client.name)
    }

    func play() async throws {
        try await handler.createNamespace(retention: .init(seconds: 86_400))
        try await client.createEndpoint(servedBy: handler)
        try await client.send(client.startRequest(client.name))
        client.serveWorkflows { [self] _, task in task.completion(try callOperations(task.events)) }
        handler.serveWorkflows { [self] _, task in task.completion([continueOrEnd(task.events.start)]) }
        handler.serveOperations(startWorkflow)
        try await client.wait(for: "the results of its operations", calmSeconds: 10) { !completed.isEmpty }
        for operation in completed where client.cluster.groups != nil {
            try await client.wait(for: "the callback of \(operation.name) to succeed", calmSeconds: 10) {
                try await checkTimes(of: operation)
            }
        }
        try await client.terminate(client.name)
    }

    // MARK: - The caller

    private func callOperations(_ events: [Temporal.HistoryEvent]) throws -> [Temporal.Command.Attributes] {
        var operations: [Int64: Operation] = [:]
        for event in events {
            switch event.attributes {
            case .nexusOperationScheduledEventAttributes(let scheduled):
                operations[event.eventID] = Operation(name: scheduled.operation, scheduledAt: event.eventTime)
            case .nexusOperationCompletedEventAttributes(let end):
                let operation = operations[end.scheduledEventID]
                let expected = NexusOutcome.firstPayload(of: Temporal.payloads(text: operation?.name ?? ""))
                try client.require(
                    operation?.completedAt == nil && end.result == expected,
                    "event \(event.eventID) has a second or a wrong result")
                operations[end.scheduledEventID]?.completedAt = event.eventTime
            case .nexusOperationFailedEventAttributes, .nexusOperationCanceledEventAttributes:
                try client.report("event \(event.eventID) ends an operation without its result")
            default: continue
            }
        }
        if operations.values.count(where: { $0.completedAt != nil }) == Self.operationCount {
            completed = operations.values.sorted { $0.name < $1.name }
        }
        return (operations.count..<Self.operationCount).map {
            .scheduleNexusOperationCommandAttributes(
                .init(endpoint: client.name, service: "exercise", operation: "operation-\($0)"))
        }
    }

    /// Caller and handler may be in different groups, and no step may have an earlier time in the log than its cause. Timestamps
    /// follow the clock of each group, so they only tell which entries have the steps. Returns false while a step is missing.
    private func checkTimes(of operation: Operation) async throws -> Bool {
        let run = try await handler.send(
            Temporal.DescribeWorkflowExecutionRequest(
                namespace: handler.namespace, execution: .init(workflowID: operation.name)))
        guard let info = run.workflowExecutionInfo, let callback = run.callbacks.first, callback.state == .succeeded
        else { return false }
        let checker = client.cluster.checker
        let steps = [
            (client, operation.scheduledAt), (handler, info.startTime), (handler, info.closeTime),
            (client, operation.completedAt), (handler, callback.lastAttemptCompleteTime),
        ]
        let times = steps.compactMap { side, time in
            checker.groups.logTimes(
                of: time?.milliseconds ?? 0, workflowID: side === client ? client.name : operation.name,
                in: side.namespace)
        }
        guard times.count == steps.count else { return false }
        var earliest = Int64.min
        for time in times {
            earliest = max(earliest, time.lowerBound)
            guard earliest > time.upperBound else { continue }
            checker.fail(
                GroupChecker.cutRule,
                "\(operation.name) of \(client.name) is scheduled, begins, ends, completes and is confirmed at "
                    + "\(times.map(\.lowerBound))")
        }
        return true
    }

    // MARK: - The handler

    private func startWorkflow(for task: Temporal.PollNexusTaskQueueResponse) async throws {
        guard case .startOperation(let start)? = task.request?.variant else { return }
        let name = start.operation
        var request = handler.startRequest(name)
        request.requestID = start.requestID
        request.workflowIDConflictPolicy = .terminateExisting
        request.completionCallbacks = [.init(nexus: .init(url: start.callback, header: start.callbackHeader))]
        // A repetition finds the run that has continued the first one.
        let runID = try await handler.send(request).firstExecutionRunID
        let known = handlerRuns.updateValue(runID, forKey: name)
        try handler.require(known == nil || known == runID, "\(name) has started a second workflow")
        guard known == nil, name != "operation-0" else { return try await handler.accept(task, operationToken: name) }
        let failure = NexusOutcome.handlerError(type: "UNAVAILABLE", message: "planned").content
        try await handler.answer(
            Temporal.RespondNexusTaskFailedRequest(
                namespace: handler.namespace, taskToken: task.taskToken, failure: failure))
    }

    private func continueOrEnd(_ start: Temporal.WorkflowExecutionStartedEventAttributes) -> Temporal.Command.Attributes
    {
        guard start.continuedExecutionRunID.isEmpty else {
            return .completeWorkflowExecutionCommandAttributes(.init(result: Temporal.payloads(text: start.workflowID)))
        }
        let pause = Temporal.Duration(milliseconds: Int64(handler.random.draw(UInt64(500)...1_500)))
        return .continueAsNewWorkflowExecutionCommandAttributes(.init(backoffStartInterval: pause))
    }
}
