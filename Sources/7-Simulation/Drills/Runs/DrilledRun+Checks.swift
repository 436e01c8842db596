import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

// Compares a run's history, description and tasks with what the drill has done.
extension DrilledRun {
    typealias Description = Temporal.DescribeWorkflowExecutionResponse
    typealias Beginning = Temporal.WorkflowExecutionStartedEventAttributes

    var historyRequest: Temporal.GetWorkflowExecutionHistoryRequest {
        .init(namespace: namespace, execution: execution)
    }

    func history() async throws -> [Temporal.HistoryEvent] { try await client.events(of: id, runID: runID) }

    func readRestOfTask() async throws {
        guard !task.nextPageToken.isEmpty else { return }
        task.history += try await client.history(changed(historyRequest) { $0.nextPageToken = task.nextPageToken })
    }

    func describe() async throws -> Description { try await client.describe(id, runID: runID) ?? .init() }

    func awaitStatus(_ status: RunState) async throws {
        try await client.wait(for: id, toBe: status) {
            try await describe().workflowExecutionInfo?.status ?? .unspecified
        }
    }

    func expectTask(_ hasOne: Bool) async throws {
        try client.expect("whether \(id) has a task", await describe().pendingWorkflowTask != nil, is: hasOne)
    }

    func noteFailedTask(
        _ cause: Temporal.WorkflowTaskFailedCause, _ failure: [UInt8] = [], by identity: String = "worker"
    ) {
        let scheduled = Temporal.events(of: task.history).last { $0.eventType == .workflowTaskScheduled }
        note(
            .workflowTaskFailed(
                scheduledEventID: scheduled?.eventID ?? 0, startedEventID: task.startedEventID, cause: cause,
                failure: failure, identity: identity))
    }

    /// Notes these events, waits for all that are predicted, and returns the whole history.
    @discardableResult
    func check(_ more: EventAttributes...) async throws -> [Temporal.HistoryEvent] {
        for event in more { note(event) }
        var (all, found) = ([Temporal.HistoryEvent](), [Temporal.HistoryEvent]())
        try await client.wait(for: "\(predicted.count) events of \(id), which has \(all.map(\.eventType))") {
            all = try await history()
            found = all.dropFirst().compactMap(comparable)
            return found.count >= predicted.count
        }
        try client.expect("the event ids of \(id)", all.map { Int($0.eventID) - 1 }, is: Array(all.indices))
        try client.expect("the count of the events of \(id)", found.count, is: predicted.count)
        try client.expect("the events of \(id)", found, is: predicted)
        return all
    }

    /// Leaves out the server's own wording.
    private func comparable(_ event: Temporal.HistoryEvent) -> Temporal.HistoryEvent? {
        var attributes = event.attributes
        switch attributes {
        case .workflowTaskScheduledEventAttributes, .workflowTaskStartedEventAttributes,
            .workflowTaskCompletedEventAttributes:
            return nil
        case .workflowTaskFailedEventAttributes(var failed):
            if case .serverFailureInfo? = (try? Temporal.Failure(decoding: failed.failure))?.failureInfo {
                failed.failure = []
            }
            attributes = .workflowTaskFailedEventAttributes(failed)
        case .workflowExecutionTerminatedEventAttributes(let end) where end.identity == server:
            attributes = .workflowExecutionTerminated(identity: server)
        default: break
        }
        return .init(userMetadata: event.userMetadata, links: event.links, attributes: attributes)
    }

    /// Checks the first event, and returns the time at which the first task is due.
    /// - Parameter due: predicts that time from the time of the event.
    @discardableResult
    func checkStart(due: (Int64) -> Int64 = { $0 }, amend: (inout Beginning) -> Void = { _ in }) async throws -> Int64 {
        let first = try await history().first ?? .init()
        let time = first.eventTime?.milliseconds ?? 0
        let due = due(time)
        if expiry == nil {
            expiry = request.workflowExecutionTimeout.map { .init(milliseconds: due + $0.milliseconds) }
        }
        let (memo, attributes) = (request.memo?.encoded() ?? [], request.searchAttributes?.encoded() ?? [])
        var start = Beginning(
            workflowType: request.workflowType, taskQueue: request.taskQueue, input: request.input,
            workflowExecutionTimeout: request.workflowExecutionTimeout, workflowRunTimeout: request.workflowRunTimeout,
            workflowTaskTimeout: request.workflowTaskTimeout, originalExecutionRunID: runID, identity: request.identity,
            firstExecutionRunID: firstRunID, retryPolicy: request.retryPolicy, attempt: 1,
            workflowExecutionExpirationTime: expiry, cronSchedule: request.cronSchedule,
            firstWorkflowTaskBackoff: .init(milliseconds: due - time), memo: memo, searchAttributes: attributes,
            header: request.header, workflowID: id, priority: request.priority)
        if !request.cronSchedule.isEmpty { start.initiator = .cronSchedule }
        amend(&start)
        try client.expect(
            "the first event of \(id)", comparable(first),
            is: .init(
                userMetadata: request.userMetadata, links: request.links,
                attributes: .workflowExecutionStartedEventAttributes(start)))
        return due
    }

    /// Checks the history, and derives the description from it.
    func checkAll(_ status: RunState, _ amend: (inout Description) -> Void = { _ in }) async throws {
        let events = try await check()
        let found = try await describe()
        guard case .workflowExecutionStartedEventAttributes(let start)? = events.first?.attributes else {
            return try client.report("\(id) has no start")
        }
        var extended = Temporal.WorkflowExecutionExtendedInfo(
            executionExpirationTime: start.workflowExecutionExpirationTime, originalStartTime: events[0].eventTime,
            requestIDInfos: [request.requestID: .init(eventType: .workflowExecutionStarted, eventID: 1)])
        var due: Int64 = (events[0].eventTime?.milliseconds ?? 0) + (start.firstWorkflowTaskBackoff?.milliseconds ?? 0)
        var info = Temporal.WorkflowExecutionInfo(
            execution: execution, type: request.workflowType, startTime: events[0].eventTime, status: status,
            historyLength: Int64(events.count), parentNamespaceID: start.parentWorkflowNamespaceID,
            parentExecution: start.parentWorkflowExecution, rootExecution: start.rootWorkflowExecution ?? execution,
            firstRunID: firstRunID, priority: request.priority, autoResetPoints: .init())
        for event in events {
            switch event.attributes {
            case .workflowExecutionCancelRequestedEventAttributes: extended.cancelRequested = true
            case .workflowExecutionPausedEventAttributes(let pause) where status == .paused:
                extended.pauseInfo = .init(identity: pause.identity, pausedTime: event.eventTime, reason: pause.reason)
            case .workflowExecutionOptionsUpdatedEventAttributes(let options) where !options.attachedRequestID.isEmpty:
                extended.requestIDInfos[options.attachedRequestID] = .init(
                    eventType: event.eventType, eventID: event.eventID)
            case .workflowTaskFailedEventAttributes(let reset) where reset.newRunID == runID:
                (info.startTime, due) = (event.eventTime, event.eventTime?.milliseconds ?? 0)
                extended.originalStartTime = found.workflowExtendedInfo?.originalStartTime
                extended.executionExpirationTime = request.workflowExecutionTimeout.map {
                    .init(milliseconds: due + $0.milliseconds)
                }
            default: break
            }
        }
        info.executionTime = .init(milliseconds: due)
        info.memo = request.memo?.encoded() ?? []
        info.searchAttributes = request.searchAttributes?.encoded() ?? []
        info.taskQueue = request.taskQueue?.name ?? ""
        info.stateTransitionCount = max(1, found.workflowExecutionInfo?.stateTransitionCount ?? 0)
        info.historySizeBytes = max(1, found.workflowExecutionInfo?.historySizeBytes ?? 0)
        extended.runExpirationTime = request.workflowRunTimeout.map { .init(milliseconds: due + $0.milliseconds) }
        if status != .running, status != .paused, let end = events.last?.eventTime {
            (info.closeTime, info.executionDuration) = (end, .init(milliseconds: max(0, end.milliseconds - due)))
            extended.runExpirationTime = found.workflowExtendedInfo?.runExpirationTime
        }
        let config = Temporal.WorkflowExecutionConfig(
            taskQueue: request.taskQueue, workflowExecutionTimeout: request.workflowExecutionTimeout,
            workflowRunTimeout: request.workflowRunTimeout, defaultWorkflowTaskTimeout: request.workflowTaskTimeout,
            userMetadata: request.userMetadata)
        let whole = Description(
            executionConfig: config, workflowExecutionInfo: info,
            pendingWorkflowTask: status == .running ? found.pendingWorkflowTask : nil, workflowExtendedInfo: extended)
        try client.expect("the description of \(id)", found, is: changed(whole, amend))
    }

    /// - Parameter isWhole: false for a worker that has the run in its cache.
    func checkTask(attempt: Int32 = 1, isWhole: Bool = true, of identity: String = "poller") async throws {
        try await readRestOfTask()
        let events = Temporal.events(of: task.history)
        let completed: Int64 = events.last { $0.eventType == .workflowTaskCompleted }?.eventID ?? 1
        guard let scheduling = events.last(where: { $0.eventType == .workflowTaskScheduled }), let last = events.last,
            case .workflowTaskScheduledEventAttributes(let scheduled)? = scheduling.attributes,
            case .workflowTaskStartedEventAttributes(let started)? = last.attributes
        else { return try client.report("a task of \(id) lacks its own events") }
        try client.expect(
            "the event ids in a task of \(id)",
            [events[0].eventID, task.previousStartedEventID, started.scheduledEventID, task.startedEventID],
            is: [isWhole ? 1 : completed, completed - 1, scheduling.eventID, last.eventID])
        try client.expect("the attempt of \(id)", [task.attempt, scheduled.attempt], is: [attempt, attempt])
        try client.expect(
            "the times of a task", [task.scheduledTime, task.startedTime], is: [scheduling.eventTime, last.eventTime])
        try client.expect("the task timeout of \(id)", scheduled.startToCloseTimeout, is: request.workflowTaskTimeout)
        try client.expect("the worker of \(id)", started.identity, is: identity)
        try client.expect("the suggestion to continue \(id)", started.suggestContinueAsNew, is: false)
    }
}
