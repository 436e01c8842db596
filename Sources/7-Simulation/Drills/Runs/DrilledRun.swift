import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// A run with random options and a task queue of its own. A drill is its client and its worker, and notes each event that it causes.
final class DrilledRun: RunDrilling {
    typealias Completion = Temporal.RespondWorkflowTaskCompletedRequest

    let client: Exercise
    /// The options that the run should have now.
    var request = RunRequest()
    var runID = ""
    var firstRunID = ""
    /// When the execution timeout of its chain ends.
    var expiry: Temporal.Timestamp?
    /// The predicted history, without the start and the usual three events of each workflow task.
    var predicted: [Temporal.HistoryEvent] = []
    /// The last task that the worker has received.
    var task = Exercise.WorkflowTask()

    init(_ id: String, _ client: Exercise) {
        self.client = client
        request = draw.start(id, tag: "start-" + draw.word(), orders: "")
        request.namespace = namespace
        request.workflowType = .init(name: "type-" + id)
        request.taskQueue = .init(name: "queue-" + id, kind: .normal)
        request.workflowExecutionTimeout = draw.span(8_000_000...9_000_000)
        request.workflowRunTimeout = draw.span(2_000_000...3_000_000)
        request.workflowTaskTimeout = draw.span(60_000...90_000)
        request.memo = draw.memo()
        request.searchAttributes = draw.attributes()
    }

    var id: String { request.workflowID }
    var execution: Temporal.WorkflowExecution { .init(workflowID: id, runID: runID) }
    /// Either name of a workflow's newest run.
    var target: Temporal.WorkflowExecution { client.pick(execution, .init(workflowID: id)) }
    /// The event that completes the last task.
    var completedID: Int64 { task.startedEventID + 1 }

    func note(_ event: EventAttributes, links: [[UInt8]] = []) {
        predicted.append(.init(links: links, attributes: event))
    }

    func link(_ type: Temporal.EventType, _ requestID: String? = nil) -> Temporal.Link {
        var event = Temporal.Link.WorkflowEvent(namespace: namespace, workflowID: id, runID: runID)
        event.reference = .eventRef(.init(eventID: 1, eventType: type))
        if let requestID { event.reference = .requestIDRef(.init(requestID: requestID, eventType: type)) }
        return .init(variant: .workflowEvent(event))
    }

    func startResponse(isNew: Bool) -> Temporal.StartWorkflowExecutionResponse {
        .init(
            runID: runID, started: isNew, status: .running, firstExecutionRunID: firstRunID,
            link: link(.workflowExecutionStarted))
    }

    // MARK: - The client

    func didStart(_ runID: String) { (self.runID, firstRunID) = (runID, runID) }

    func start() async throws {
        var response = try await client.send(request)
        didStart(response.runID)
        task = response.eagerWorkflowTask.take() ?? .init()
        // A very short timeout may end the run before its answer.
        if response.status == .timedOut { response.status = .running }
        try client.expect("the start of \(id)", response, is: startResponse(isNew: true))
    }

    /// The newest run of the workflow id, as a further run of this chain.
    func successor() async throws -> DrilledRun {
        let next = DrilledRun(id, client)
        (next.request, next.firstRunID, next.expiry) = (request, firstRunID, expiry)
        next.request.links = []
        next.request.userMetadata = []
        try await client.wait(for: "the next run of \(id)") {
            next.runID = try await client.describe(id)?.workflowExecutionInfo?.execution?.runID ?? runID
            return next.runID != runID
        }
        return next
    }

    @discardableResult
    func signal() async throws -> Temporal.SignalWorkflowExecutionRequest {
        let signal = Temporal.SignalWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: target, signalName: draw.word(), input: draw.payloads(),
            identity: draw.word(), requestID: draw.word(), header: draw.header(), links: draw.links())
        try client.expect(
            "a signal's link", await client.send(signal).link, is: link(.workflowExecutionSignaled, signal.requestID))
        note(
            .workflowExecutionSignaled(
                signalName: signal.signalName, input: signal.input, identity: signal.identity, header: signal.header,
                requestID: signal.requestID), links: signal.links)
        return changed(signal) { $0.workflowExecution?.runID = "" }
    }

    /// Starts the run if it has no id yet. Otherwise this ends its delay, so that no drill has to wait.
    @discardableResult
    func signalWithStart() async throws -> Temporal.SignalWithStartWorkflowExecutionRequest {
        let (start, isNew) = (request, runID.isEmpty)
        let both = Temporal.SignalWithStartWorkflowExecutionRequest(
            namespace: namespace, workflowID: id, workflowType: start.workflowType, taskQueue: start.taskQueue,
            input: start.input, workflowExecutionTimeout: start.workflowExecutionTimeout,
            workflowRunTimeout: start.workflowRunTimeout, workflowTaskTimeout: start.workflowTaskTimeout,
            identity: start.identity, requestID: isNew ? start.requestID : draw.word(), signalName: draw.word(),
            signalInput: draw.payloads(), retryPolicy: start.retryPolicy, cronSchedule: start.cronSchedule,
            memo: start.memo, searchAttributes: start.searchAttributes, header: start.header,
            workflowStartDelay: start.workflowStartDelay, workflowIDConflictPolicy: start.workflowIDConflictPolicy,
            userMetadata: start.userMetadata, priority: start.priority, links: start.links)
        let response = try await client.send(both)
        if isNew { didStart(response.runID) }
        let link = link(.workflowExecutionSignaled, both.requestID)
        try client.expect(
            id, response, is: .init(runID: runID, started: isNew, firstExecutionRunID: firstRunID, signalLink: link))
        note(
            .workflowExecutionSignaled(
                signalName: both.signalName, input: both.signalInput, identity: both.identity, header: both.header,
                requestID: both.requestID), links: both.links)
        return both
    }

    /// Names the first run, which stands for its chain. A second request leaves no event.
    func cancel() async throws {
        let cancel = Temporal.RequestCancelWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: .init(workflowID: id, runID: firstRunID), identity: draw.word(),
            firstExecutionRunID: firstRunID, reason: draw.word(), links: draw.links())
        for _ in 1...2 { try await client.send(cancel) }
        note(.workflowExecutionCancelRequested(cause: cancel.reason, identity: cancel.identity), links: cancel.links)
    }

    func terminate() async throws {
        let end = Temporal.TerminateWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: .init(workflowID: id, runID: firstRunID), reason: draw.word(),
            details: draw.payloads(), identity: draw.word(), firstExecutionRunID: firstRunID, links: draw.links())
        try await client.send(end)
        note(
            .workflowExecutionTerminated(reason: end.reason, details: end.details, identity: end.identity),
            links: end.links)
    }

    // MARK: - The worker

    func receive() async throws {
        let poll = client.workflowPoll(request.taskQueue?.name ?? "", by: "poller")
        try await client.wait(for: "a task of \(id)") {
            task = try await client.poll(poll)
            return !task.taskToken.isEmpty
        }
        try client.expect("the run of a task", task.workflowExecution, is: execution)
        try client.expect("the type of \(id)", task.workflowType, is: request.workflowType)
        try client.expect("the queue of \(id)", task.workflowExecutionTaskQueue, is: request.taskQueue)
    }

    func poll(attempt: Int32 = 1) async throws {
        try await receive()
        try await checkTask(attempt: attempt)
    }

    func completion(_ commands: [RunCommand] = []) -> Completion { client.completion(of: task, commands, by: "worker") }

    @discardableResult
    func complete(_ commands: [RunCommand] = [], _ amend: (inout Completion) -> Void = { _ in }) async throws
        -> Temporal.RespondWorkflowTaskCompletedResponse
    {
        try await client.send(changed(completion(commands), amend))
    }

    func work(_ commands: [RunCommand] = []) async throws {
        try await poll()
        try await complete(commands)
    }

    /// Returns the result, failure or details of the end. Only a timeout that the run has can make it time out.
    @discardableResult
    func end(as status: RunState) async throws -> [UInt8] {
        let value = status == .failed ? failure() : draw.payloads()
        switch status {
        case .completed: try await work([.completeWorkflowExecutionCommandAttributes(.init(result: value))])
        case .failed: try await work([.failWorkflowExecutionCommandAttributes(.init(failure: value))])
        case .canceled: try await work([.cancelWorkflowExecutionCommandAttributes(.init(details: value))])
        case .continuedAsNew:
            try await work([
                .continueAsNewWorkflowExecutionCommandAttributes(
                    .init(input: value, memo: request.memo, searchAttributes: request.searchAttributes))
            ])
        case .terminated: try await terminate()
        default: try await awaitStatus(status)
        }
        return value
    }

    /// Changes the memo and the search attributes. A null or an empty list removes its key.
    func upsert() async throws {
        let memo = draw.memo(removes: true)
        var attributes = draw.attributes(removes: true)
        let empty = json("[]", type: "KeywordList")
        attributes.indexedFields["Tags"] = empty
        try await work([
            .modifyWorkflowPropertiesCommandAttributes(.init(upsertedMemo: memo)),
            .upsertWorkflowSearchAttributesCommandAttributes(.init(searchAttributes: attributes)),
        ])
        note(.workflowPropertiesModified(workflowTaskCompletedEventID: completedID, upsertedMemo: memo))
        note(.upsertWorkflowSearchAttributes(workflowTaskCompletedEventID: completedID, searchAttributes: attributes))
        let null = json("null")
        for (key, value) in memo.fields { request.memo?.fields[key] = value == null.encoded() ? nil : value }
        for (key, value) in attributes.indexedFields {
            request.searchAttributes?.indexedFields[key] = value.data == null.data || value == empty ? nil : value
        }
    }
}
