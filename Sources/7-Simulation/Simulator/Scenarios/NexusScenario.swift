import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A workflow calls Nexus operations in another namespace. Each starts a workflow there, which continues as new and then ends. The
/// handler fails some attempts after it has started the workflow, so requests are repeated, and callbacks overtake answers.
final class NexusScenario: Scenario {
    private typealias Path = ScenarioClient.Path
    private static let oneHandler = "every operation starts one handler"
    static let oneResult = "every result of an operation arrives once"
    private static let operationCount = 3

    let client: ScenarioClient
    private let caller: ScenarioWorker
    private let handler: ScenarioWorker
    /// By the name of the operation: the first run of its workflow.
    private var handlerRuns: [String: String] = [:]
    private var isEnding = false

    init(_ client: ScenarioClient) {
        self.client = client
        (caller, handler) = (ScenarioWorker(client), ScenarioWorker(client, namespace: client.name))
    }

    // Each of these calls may be a repetition.
    func begin() {
        client.call(
            Path.registerNamespace,
            Temporal.RegisterNamespaceRequest(
                namespace: client.name, workflowExecutionRetentionPeriod: .init(seconds: 86_400), data: client.placement
            ),
            Temporal.RegisterNamespaceResponse.self, expects: { $0.code == .alreadyExists }
        ) { [unowned self] _ in
            let target = Temporal.EndpointTarget(
                variant: .worker(.init(namespace: client.name, taskQueue: client.name)))
            client.createEndpoint(target) { [unowned self] in startCaller() }
        }
    }

    private func startCaller() {
        client.start(client.name) { [unowned self] _ in
            client.expect(Self.oneResult, "the results of its operations", calmSeconds: 10)
            caller.begin { [unowned self] in call(in: $0) }
            handler.begin { [unowned self] in handle($0) }
            poll(client.connect())
        }
    }

    // MARK: - The caller

    private func call(in task: ScenarioWorker.WorkflowTask) {
        var (names, results): ([Int64: String], [Int64: [UInt8]]) = ([:], [:])
        for event in task.events {
            switch event.attributes {
            case .nexusOperationScheduledEventAttributes(let scheduled): names[event.eventID] = scheduled.operation
            case .nexusOperationCompletedEventAttributes(let end):
                let expected = NexusOutcome.firstPayload(of: Temporal.payloads(text: names[end.scheduledEventID] ?? ""))
                guard results.updateValue(end.result, forKey: end.scheduledEventID) == nil, end.result == expected
                else {
                    return client.fail(Self.oneResult, "event \(event.eventID) has a second or a wrong result")
                }
            case .nexusOperationFailedEventAttributes, .nexusOperationCanceledEventAttributes:
                return client.fail(Self.oneResult, "event \(event.eventID) ends an operation without its result")
            default: continue
            }
        }
        guard results.count < Self.operationCount else {
            if !isEnding { end(task.events, names) }
            return
        }
        let commands: [Temporal.Command.Attributes] = (names.count..<Self.operationCount).map {
            .scheduleNexusOperationCommandAttributes(
                .init(endpoint: client.name, service: "scenario", operation: "operation-\($0)"))
        }
        caller.complete(task.completion(commands))
    }

    private func end(_ events: [Temporal.HistoryEvent], _ names: [Int64: String]) {
        isEnding = true
        guard client.simulation.groups != nil else { return client.terminateAndFinish(client.name) }
        client.expect(Self.oneResult, "the callbacks of its handlers to succeed", calmSeconds: 10)
        checkTimes(events[...], names)
    }

    /// Caller and handler may be in different groups, and no step may have an earlier time in the log than its cause. Timestamps
    /// follow the clock of each group, so they only tell which entries have the steps.
    private func checkTimes(_ events: ArraySlice<Temporal.HistoryEvent>, _ names: [Int64: String]) {
        guard let event = events.last else { return client.terminateAndFinish(client.name) }
        guard case .nexusOperationCompletedEventAttributes(let end)? = event.attributes,
            let name = names[end.scheduledEventID]
        else { return checkTimes(events.dropLast(), names) }
        let request = Temporal.DescribeWorkflowExecutionRequest(
            namespace: client.name, execution: .init(workflowID: name))
        client.send(request) { [unowned self] handler in
            guard let info = handler?.workflowExecutionInfo, let callback = handler?.callbacks.first,
                callback.state == .succeeded
            else { return client.after(200) { [unowned self] in checkTimes(events, names) } }
            let scheduled = events.first { $0.eventID == end.scheduledEventID }
            let groups = client.simulation.checker.groups
            let ofCaller = { [client] (time: Temporal.Timestamp?) in
                groups.logTimes(of: time?.milliseconds ?? 0, workflowID: client.name, in: defaultNamespace)
            }
            let ofHandler = { [client] (time: Temporal.Timestamp?) in
                groups.logTimes(of: time?.milliseconds ?? 0, workflowID: name, in: client.name)
            }
            let steps: [ClosedRange<Int64>?] = [
                ofCaller(scheduled?.eventTime), ofHandler(info.startTime), ofHandler(info.closeTime),
                ofCaller(event.eventTime), ofHandler(callback.lastAttemptCompleteTime),
            ]
            let times = steps.compactMap { $0 }
            guard times.count == steps.count else {
                return client.after(200) { [unowned self] in checkTimes(events, names) }
            }
            var earliest = Int64.min
            for time in times {
                earliest = max(earliest, time.lowerBound)
                guard earliest > time.upperBound else { continue }
                return client.fail(
                    GroupChecker.cutRule,
                    "\(name) is scheduled, begins, ends, completes and is confirmed at \(times.map(\.lowerBound))")
            }
            checkTimes(events.dropLast(), names)
        }
    }

    // MARK: - The handler

    private func poll(_ connection: NodeConnection) {
        let request = Temporal.PollNexusTaskQueueRequest(namespace: client.name, taskQueue: .init(name: client.name))
        client.call(
            Path.pollNexusTaskQueue, request, Temporal.PollNexusTaskQueueResponse.self, over: connection, waitSeconds: 5
        ) { [unowned self] result in
            poll(connection)
            guard let task = try? result.get(), case .startOperation(let start)? = task.request?.variant else { return }
            self.start(start, token: task.taskToken)
        }
    }

    private func start(_ operation: Temporal.StartOperationRequest, token: [UInt8]) {
        let name = operation.operation
        var request = client.startRequest(name)
        (request.namespace, request.requestID) = (client.name, operation.requestID)
        request.workflowIDConflictPolicy = .terminateExisting
        request.completionCallbacks = [.init(nexus: .init(url: operation.callback, header: operation.callbackHeader))]
        client.call(Path.startWorkflowExecution, request, Temporal.StartWorkflowExecutionResponse.self) {
            [unowned self] result in
            // A repetition finds the run that has continued the first one.
            guard let started = try? result.get() else { return }
            let known = handlerRuns.updateValue(started.firstExecutionRunID, forKey: name)
            guard known == nil || known == started.firstExecutionRunID else {
                return client.fail(Self.oneHandler, "\(name) has started a second workflow")
            }
            answer(token, of: name, fails: known == nil && name != "operation-0")
        }
    }

    private func answer(_ token: [UInt8], of name: String, fails: Bool) {
        guard !fails else {
            let failure = NexusOutcome.handlerError(type: "UNAVAILABLE", message: "planned").content
            return client.call(
                Path.respondNexusTaskFailed,
                Temporal.RespondNexusTaskFailedRequest(namespace: client.name, taskToken: token, failure: failure),
                Temporal.RespondNexusTaskFailedResponse.self, expects: { $0.code == .notFound }, completion: { _ in })
        }
        let response = Temporal.NexusResponse(
            variant: .startOperation(.init(variant: .asyncSuccess(.init(operationToken: name)))))
        client.call(
            Path.respondNexusTaskCompleted,
            Temporal.RespondNexusTaskCompletedRequest(namespace: client.name, taskToken: token, response: response),
            Temporal.RespondNexusTaskCompletedResponse.self, expects: { $0.code == .notFound }, completion: { _ in })
    }

    private func handle(_ task: ScenarioWorker.WorkflowTask) {
        guard case .workflowExecutionStartedEventAttributes(let start)? = task.events.first?.attributes else { return }
        let pause = Temporal.Duration(milliseconds: Int64(client.random.draw(UInt64(500)...1_500)))
        var completion = task.completion([
            start.continuedExecutionRunID.isEmpty
                ? .continueAsNewWorkflowExecutionCommandAttributes(.init(backoffStartInterval: pause))
                : .completeWorkflowExecutionCommandAttributes(.init(result: Temporal.payloads(text: start.workflowID)))
        ])
        completion.namespace = client.name
        handler.complete(completion)
    }
}
