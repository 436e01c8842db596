import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// A Nexus operation, alone or of a workflow, whose tasks, events and descriptions are predicted. Its name is also its caller's id.
final class DrilledOperation {
    typealias Command = Temporal.ScheduleNexusOperationCommandAttributes

    let id: String
    let isStandalone: Bool
    private(set) var command: Command
    private(set) var requestID = ""
    private(set) var callback = Temporal.Callback()
    /// The predicted description, as a workflow has it.
    private(set) var info: Temporal.PendingNexusOperationInfo
    private let handler: DrilledEndpoint
    private var runID = ""
    private var cancelEventID: Int64 = 0
    private var links: [[UInt8]] = []
    private var bench: ActivityBench { handler.bench }
    private var client: Exercise { bench.client }

    init(at handler: DrilledEndpoint, isStandalone: Bool? = nil, _ change: (inout Command) -> Void = { _ in })
        async throws
    {
        let (bench, client) = (handler.bench, handler.bench.client)
        self.handler = handler
        self.isStandalone = isStandalone ?? client.pick(true, false)
        id = bench.unique("operation")
        var asked = Command(
            endpoint: handler.endpoint.name, service: "bank", operation: id, input: bench.payload(),
            scheduleToCloseTimeout: .init(seconds: 900),
            nexusHeader: ["Ticket": id], scheduleToStartTimeout: .init(seconds: 700),
            startToCloseTimeout: .init(seconds: 500))
        change(&asked)
        command = asked
        let whole = asked.scheduleToCloseTimeout?.milliseconds ?? .max
        let parts = [asked.scheduleToStartTimeout, asked.startToCloseTimeout].map {
            $0.milliseconds > whole ? asked.scheduleToCloseTimeout : $0
        }
        info = .init(
            endpoint: asked.endpoint, service: asked.service, operation: id,
            scheduleToCloseTimeout: asked.scheduleToCloseTimeout, state: .scheduled,
            scheduleToStartTimeout: parts[0], startToCloseTimeout: parts[1])
        if self.isStandalone { try await start() } else { try await schedule() }
    }

    private func start() async throws {
        runID = try await client.send(
            Temporal.StartNexusOperationExecutionRequest(
                namespace: client.namespace, requestID: id, operationID: id, endpoint: command.endpoint,
                service: command.service, operation: id,
                scheduleToCloseTimeout: command.scheduleToCloseTimeout,
                scheduleToStartTimeout: command.scheduleToStartTimeout,
                startToCloseTimeout: command.startToCloseTimeout, input: command.input, nexusHeader: command.nexusHeader
            )
        ).runID
        let found = try await describe()
        requestID = found.requestID
        info.scheduledTime = found.scheduleTime
    }

    private func schedule() async throws {
        runID = try await bench.start(id)
        info.scheduledEventID = try await bench.decide(id, [.scheduleNexusOperationCommandAttributes(command)])
        let event = try await bench.news(of: id, count: 1)[0]
        if case .nexusOperationScheduledEventAttributes(let found) = event.attributes { requestID = found.requestID }
        info.scheduledTime = event.eventTime
        let predicted = Temporal.NexusOperationScheduledEventAttributes(
            endpoint: command.endpoint, service: command.service, operation: id, input: command.input,
            scheduleToCloseTimeout: info.scheduleToCloseTimeout,
            nexusHeader: ["ticket": id], workflowTaskCompletedEventID: info.scheduledEventID - 1, requestID: requestID,
            endpointID: handler.endpoint.id,
            scheduleToStartTimeout: info.scheduleToStartTimeout, startToCloseTimeout: info.startToCloseTimeout)
        try client.expect(
            "the first event of \(id)", event.attributes, is: .nexusOperationScheduledEventAttributes(predicted))
    }

    // MARK: - The handler

    /// Returns the token of its next task.
    func take() async throws -> [UInt8] {
        let task = try await handler.take(id)
        let found = task.request ?? .init()
        var predicted = Temporal.NexusRequest(
            header: ["ticket": id, "request-timeout": "10000ms", "Request-Timeout": "10000ms"],
            scheduledTime: found.scheduledTime, capabilities: .init(temporalFailureResponses: true),
            endpoint: command.endpoint,
            variant: .cancelOperation(
                .init(
                    service: command.service, operation: id, operationID: info.operationID,
                    operationToken: info.operationToken)))
        if info.state != .started, case .startOperation(let start) = found.variant {
            callback = .init(nexus: .init(url: start.callback, header: start.callbackHeader))
            let path =
                isStandalone
                ? "nexus-operations/\(id)/\(runID)/details"
                : "workflows/\(id)/\(runID)/history?eventID=\(info.scheduledEventID)&eventType=NexusOperationScheduled&referenceType=EventReference"
            let link = Temporal.NexusLink(
                url: "temporal:///namespaces/\(client.namespace)/\(path)",
                type: "temporal.api.common.v1.Link." + (isStandalone ? "NexusOperation" : "WorkflowEvent"))
            predicted.header["operation-timeout"] = "\(info.startToCloseTimeout.milliseconds)ms"
            predicted.scheduledTime = info.nextAttemptScheduleTime ?? info.scheduledTime
            predicted.variant = .startOperation(
                .init(
                    service: command.service, operation: id, requestID: requestID, callback: "temporal://system",
                    payload: command.input, callbackHeader: start.callbackHeader, links: [link]))
        }
        try client.expect("the task of \(id)", found, is: predicted)
        return task.taskToken
    }

    func begin() async throws {
        let (link, token) = (bench.link(), bench.unique("token"))
        let answer: Temporal.StartOperationResponse.Async = client.pick(
            .init(operationID: token, links: [link.nexus]), .init(links: [link.nexus], operationToken: token))
        try await handler.answer(take(), .asyncSuccess(answer))
        try await expectStart(token: token, links: [link.encoded])
    }

    func expectStart(token: String, links: [[UInt8]]) async throws {
        info.state = .started
        info.operationID = token
        info.operationToken = token
        info.attempt += 1
        info.lastAttemptFailure = []
        info.nextAttemptScheduleTime = nil
        info.cancellationInfo?.state = .scheduled
        self.links += links
        guard isStandalone else {
            let event = try await expectEvent(
                .nexusOperationStarted(
                    scheduledEventID: info.scheduledEventID, operationID: token, requestID: requestID,
                    operationToken: token), links: links)
            info.lastAttemptCompleteTime = event.eventTime
            return
        }
        let poll = Temporal.PollNexusOperationExecutionRequest(
            namespace: client.namespace, operationID: id, waitStage: .started)
        try client.expect(
            "the token of \(id)", await bench.worker.poll(poll) { !$0.runID.isEmpty }.operationToken, is: token)
        info.lastAttemptCompleteTime = try await describe().lastAttemptCompleteTime
    }

    func backOff(_ type: String, _ behavior: Temporal.NexusHandlerErrorRetryBehavior = .unspecified) async throws {
        info.lastAttemptFailure = try await handler.refuse(take(), type, behavior)
        info.state = .backingOff
        info.attempt += 1
        try await check { found in
            info.lastAttemptCompleteTime = found.lastAttemptCompleteTime
            info.nextAttemptScheduleTime = bench.time(found.lastAttemptCompleteTime, plus: 1 << Int64(info.attempt - 1))
        }
    }

    func answerCancellation(_ state: Temporal.NexusOperationCancellationState) async throws {
        var predicted = info.cancellationInfo ?? .init()
        predicted.state = state
        predicted.attempt += 1
        predicted.lastAttemptFailure = []
        if state == .succeeded {
            try await handler.answer(take(), nil)
        } else {
            predicted.lastAttemptFailure = try await handler.refuse(
                take(), state == .failed ? "NOT_IMPLEMENTED" : "INTERNAL")
        }
        try await check { found in
            predicted.lastAttemptCompleteTime = found.cancellationInfo?.lastAttemptCompleteTime ?? .init()
            predicted.nextAttemptScheduleTime =
                state == .backingOff ? bench.time(predicted.lastAttemptCompleteTime, plus: 1) : nil
            info.cancellationInfo = predicted
        }
        guard !isStandalone, state != .backingOff else { return }
        let (requested, scheduled) = (cancelEventID, info.scheduledEventID)
        try await expectEvent(
            state == .failed
                ? .nexusOperationCancelRequestFailed(
                    requestedEventID: requested, workflowTaskCompletedEventID: requested - 1,
                    failure: predicted.lastAttemptFailure, scheduledEventID: scheduled)
                : .nexusOperationCancelRequestCompleted(
                    requestedEventID: requested, workflowTaskCompletedEventID: requested - 1,
                    scheduledEventID: scheduled))
    }

    // MARK: - The caller

    func cancel() async throws {
        info.cancellationInfo = .init(state: info.state == .started ? .scheduled : .unspecified)
        let time: Temporal.Timestamp?
        if isStandalone {
            try await client.send(
                Temporal.RequestCancelNexusOperationExecutionRequest(namespace: client.namespace, operationID: id))
            time = try await describe().cancellationInfo?.requestedTime
        } else {
            cancelEventID = try await bench.decide(
                id, [.requestCancelNexusOperationCommandAttributes(.init(scheduledEventID: info.scheduledEventID))],
                wakes: true)
            time = try await expectEvent(
                .nexusOperationCancelRequested(
                    scheduledEventID: info.scheduledEventID, workflowTaskCompletedEventID: cancelEventID - 1)
            ).eventTime
        }
        info.cancellationInfo?.requestedTime = time
    }

    /// Returns when it has ended, and the handler's failure.
    @discardableResult
    func expectEnd(
        _ status: Temporal.NexusOperationExecutionStatus, _ content: [UInt8]? = nil, links last: [[UInt8]] = []
    ) async throws -> (time: Temporal.Timestamp?, failure: Temporal.Failure?) {
        let end = isStandalone ? try await standaloneEnd() : try await endInHistory()
        try client.expect("the status of \(id)", end.status, is: status)
        if let content { try client.expect("the outcome of \(id)", end.content, is: content) }
        try client.expect("the links of \(id)", end.links, is: links + last)
        return (end.time, try? Temporal.Failure(decoding: end.content))
    }

    private typealias End = (
        status: Temporal.NexusOperationExecutionStatus, content: [UInt8], links: [[UInt8]], time: Temporal.Timestamp?
    )

    private func standaloneEnd() async throws -> End {
        let poll = Temporal.PollNexusOperationExecutionRequest(
            namespace: client.namespace, operationID: id, waitStage: .closed)
        let outcome = try await bench.worker.poll(poll) { $0.outcome != nil }.outcome
        let found = try await describe()
        switch outcome {
        case .result(let content) where found.status == .completed,
            .failure(let content) where found.status != .completed:
            return (found.status, content, found.links, found.closeTime)
        default: return (.unspecified, [], [], nil)
        }
    }

    private func endInHistory() async throws -> End {
        let event = try await bench.news(of: id, count: 1)[0]
        let end: (status: Temporal.NexusOperationExecutionStatus, content: [UInt8], eventID: Int64, requestID: String) =
            switch event.attributes {
            case .nexusOperationCompletedEventAttributes(let end):
                (.completed, end.result, end.scheduledEventID, end.requestID)
            case .nexusOperationFailedEventAttributes(let end):
                (.failed, end.failure, end.scheduledEventID, end.requestID)
            case .nexusOperationCanceledEventAttributes(let end):
                (.canceled, end.failure, end.scheduledEventID, end.requestID)
            case .nexusOperationTimedOutEventAttributes(let end):
                (.timedOut, end.failure, end.scheduledEventID, end.requestID)
            default: (.running, [], 0, "")
            }
        try client.require(
            end.eventID == info.scheduledEventID && end.requestID == requestID, "\(id) ends with \(event)")
        guard end.status != .completed else { return (end.status, end.content, links + event.links, event.eventTime) }
        let failure = try Temporal.Failure(decoding: end.content)
        let names = Temporal.NexusOperationFailureInfo(
            scheduledEventID: end.eventID, endpoint: command.endpoint, service: command.service, operation: id,
            operationID: info.operationID, operationToken: info.operationToken)
        try client.expect("the failure of \(id)", failure.failureInfo, is: .nexusOperationExecutionFailureInfo(names))
        return (end.status, failure.cause, links + event.links, event.eventTime)
    }

    @discardableResult
    private func expectEvent(_ predicted: Temporal.HistoryEvent.Attributes, links: [[UInt8]] = []) async throws
        -> Temporal.HistoryEvent
    {
        let event = try await bench.news(of: id, count: 1)[0]
        try client.expect("an event of \(id)", event.attributes, is: predicted)
        try client.expect("the links of \(event.eventType)", event.links, is: links)
        return event
    }

    /// Waits, because the answer of a handler in another group arrives a moment after its acknowledgement.
    private func check(_ takeTimes: (Temporal.PendingNexusOperationInfo) -> Void) async throws {
        var found = Temporal.PendingNexusOperationInfo()
        try await client.wait(for: "\(id) to be \(info), not \(found)") {
            found = try await pending()
            takeTimes(found)
            return found == info
        }
    }

    func pending() async throws -> Temporal.PendingNexusOperationInfo {
        guard isStandalone else { return try await client.describe(id)?.pendingNexusOperations.first ?? .init() }
        return try await DrilledEndpoint.pending(describe())
    }

    private func describe() async throws -> Temporal.NexusOperationExecutionInfo {
        try await client.send(
            Temporal.DescribeNexusOperationExecutionRequest(namespace: client.namespace, operationID: id)
        ).info ?? .init()
    }
}
