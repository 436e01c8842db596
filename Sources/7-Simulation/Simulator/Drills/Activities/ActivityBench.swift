import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// Lets the drills of activities and Nexus operations act as workers, one call at a time. A workflow's queue has its id as its name.
final class ActivityBench {
    enum Report { case completed, failed, canceled }

    let client: Exercise
    /// The latest time that the cluster has shown.
    private(set) var milliseconds: Int64 = 1
    private var readEventIDs: [String: Int64] = [:]
    private var count = 0

    init(_ client: Exercise) { self.client = client }

    func unique(_ word: String) -> String {
        count += 1
        return "\(word)-\(count)"
    }

    func payloads() -> [UInt8] { Temporal.payloads(text: unique("value")) }
    func payload() -> [UInt8] { NexusOutcome.firstPayload(of: payloads()) }

    func json(_ text: String) -> Temporal.Payload {
        .init(metadata: ["encoding": Array("json/plain".utf8)], data: Array(text.utf8))
    }

    func failure(_ type: String = "Planned", message: String? = nil, isFinal: Bool = false) -> [UInt8] {
        let info = Temporal.ApplicationFailureInfo(type: type, nonRetryable: isFinal)
        return Temporal.Failure(message: message ?? unique("failure"), failureInfo: .applicationFailureInfo(info))
            .encoded()
    }

    /// One link, as events and as Nexus handlers have it.
    func link() -> (encoded: [UInt8], nexus: Temporal.NexusLink) {
        let id = unique("linked")
        let link = Temporal.Link(variant: .activity(.init(namespace: "far", activityID: id, runID: "run")))
        let url = "temporal:///namespaces/far/activities/\(id)/run/details"
        return (link.encoded(), .init(url: url, type: "temporal.api.common.v1.Link.Activity"))
    }

    // MARK: - Checks

    /// Reports only the first field in which two large messages differ.
    func match<Value: Equatable>(_ subject: String, _ found: Value, is predicted: Value) throws {
        try client.report(difference(found, predicted).map { "\(subject) \($0)" })
    }

    private func difference<Value: Equatable>(_ found: Value, _ predicted: Any) -> String? {
        if let other = predicted as? Value, other == found { return nil }
        let (one, other) = (Mirror(reflecting: found), Mirror(reflecting: predicted))
        if one.displayStyle != .dictionary, !(found is [UInt8]),
            one.children.map(\.label) == other.children.map(\.label)
        {
            for (index, (part, twin)) in zip(one.children, other.children).enumerated() {
                guard let value = part.value as? any Equatable, let rest = difference(value, twin.value) else {
                    continue
                }
                return "/ \(part.label ?? String(index)) \(rest)"
            }
        }
        return "is \(found), predicted \(predicted)"
    }

    /// Call it before turning to another run, whose shard may have another clock.
    func forgetTime() { milliseconds = 1 }

    /// Accepts the time of what has just happened, unless it is before an earlier one.
    @discardableResult
    func stamp(_ subject: String, _ time: Temporal.Timestamp?) throws -> Temporal.Timestamp {
        milliseconds = max(milliseconds, time?.milliseconds ?? 0)
        try match("the time of \(subject)", time?.milliseconds, is: milliseconds)
        return .init(milliseconds: milliseconds)
    }

    func time(_ time: Temporal.Timestamp?, plus seconds: Int64) -> Temporal.Timestamp? {
        time.map { .init(seconds: $0.seconds + seconds, nanos: $0.nanos) }
    }

    func span(from begin: Temporal.Timestamp?, to end: Temporal.Timestamp?) -> Temporal.Duration? {
        guard let begin, let end else { return nil }
        return .init(milliseconds: end.milliseconds - begin.milliseconds)
    }

    func matchPages<Item: Equatable>(
        _ subject: String, are predicted: [Item],
        _ read: (_ size: Int32, _ token: [UInt8]) async throws -> ([Item], [UInt8])
    ) async throws {
        let size: Int32 = client.pick(2, 3)
        var found: [Item] = []
        var token: [UInt8] = []
        for _ in 0...predicted.count {
            let (page, next) = try await read(size, token)
            try client.require(page.count <= size, "a page of \(subject) has \(page.count) items, not \(size)")
            found += page
            token = next
            if token.isEmpty { break }
        }
        // The clocks of shards, and so the order of their runs, may differ.
        if client.isSpread, found.count == predicted.count, predicted.allSatisfy(found.contains) { return }
        try match(subject, found, is: predicted)
    }

    // MARK: - Workflows

    @discardableResult
    func start(_ id: String, callbacks: [Temporal.Callback] = []) async throws -> String {
        var request = client.startRequest(id)
        request.taskQueue = .init(name: id)
        request.completionCallbacks = callbacks
        return try await client.send(request).runID
    }

    func poll<Request: MethodRequest>(_ request: Request, until isFull: (Request.Answer) -> Bool) async throws
        -> Request.Answer
    {
        for _ in 1...5 {
            let answer = try await client.call(request, isPoll: true) { _ in false }.get()
            if isFull(answer) { return answer }
        }
        try client.report("nothing answers \(request)")
        throw Exercise.Over()
    }

    func workflowTask(_ id: String) async throws -> Exercise.WorkflowTask {
        let request = Temporal.PollWorkflowTaskQueueRequest(namespace: client.namespace, taskQueue: .init(name: id))
        return try await poll(request) { !$0.taskToken.isEmpty }
    }

    /// Completes the next workflow task, and returns the id of the first command's event.
    @discardableResult
    func decide(_ id: String, _ commands: [Temporal.Command.Attributes], wakes: Bool = false) async throws -> Int64 {
        if wakes { try await client.signal(id, unique("wake")) }
        let task = try await workflowTask(id)
        try await client.send(
            Temporal.RespondWorkflowTaskCompletedRequest(
                taskToken: task.taskToken, commands: commands.map { .init(attributes: $0) }, namespace: client.namespace
            ))
        return task.startedEventID + 2
    }

    /// Waits for events that it has not returned before. It leaves out those that only drive the workflow.
    func news(of id: String, count: Int = .max) async throws -> [Temporal.HistoryEvent] {
        let skipped: [Temporal.EventType] = [
            .workflowExecutionStarted, .workflowExecutionSignaled, .workflowTaskScheduled, .workflowTaskStarted,
            .workflowTaskCompleted, .activityTaskScheduled,
        ]
        let last = readEventIDs[id] ?? 0
        var events: [Temporal.HistoryEvent] = []
        try await client.wait(for: "an event of \(id) after \(last)") {
            var request = Temporal.GetWorkflowExecutionHistoryRequest(
                namespace: client.namespace, execution: .init(workflowID: id))
            repeat {
                let page = try await client.send(request)
                events += Temporal.events(of: page.history).filter {
                    $0.eventID > last && !skipped.contains($0.eventType)
                }
                request.nextPageToken = page.nextPageToken
            } while !request.nextPageToken.isEmpty
            return !events.isEmpty
        }
        events = Array(events.prefix(count))
        readEventIDs[id] = events.last?.eventID
        return events
    }

    // MARK: - Activities

    func take(from queue: String, by worker: String = "taker") async throws -> Exercise.ActivityTask {
        let request = Temporal.PollActivityTaskQueueRequest(
            namespace: client.namespace, taskQueue: .init(name: queue), identity: worker)
        return try await poll(request) { !$0.taskToken.isEmpty }
    }

    func beat(_ task: Exercise.ActivityTask, _ details: [UInt8], byID: Bool) async throws
        -> Temporal.RecordActivityTaskHeartbeatResponse
    {
        guard byID else {
            return try await client.send(
                Temporal.RecordActivityTaskHeartbeatRequest(
                    taskToken: task.taskToken, details: details, namespace: client.namespace))
        }
        let run = names(task)
        let answer = try await client.send(
            Temporal.RecordActivityTaskHeartbeatByIdRequest(
                namespace: client.namespace, workflowID: run.workflowID, runID: run.runID, activityID: task.activityID,
                details: details))
        return .init(
            cancelRequested: answer.cancelRequested, activityPaused: answer.activityPaused,
            activityReset: answer.activityReset)
    }

    /// Reports with the identity `reporter`, and predicts the code of the answer.
    func report(
        _ report: Report, _ task: Exercise.ActivityTask, _ content: [UInt8], details: [UInt8] = [], byID: Bool = false,
        gets code: GRPCCode = .ok
    ) async throws {
        func send(_ request: some MethodRequest) async throws {
            guard code == .ok else { return try await client.expectRefusal(of: request, with: code) }
            try await client.send(request)
        }
        let (namespace, token, run, id, identity) = (
            client.namespace, task.taskToken, names(task), task.activityID, "reporter"
        )
        switch (report, byID) {
        case (.completed, false):
            try await send(
                Temporal.RespondActivityTaskCompletedRequest(
                    taskToken: token, result: content, identity: identity, namespace: namespace))
        case (.failed, false):
            try await send(
                Temporal.RespondActivityTaskFailedRequest(
                    taskToken: token, failure: content, identity: identity, namespace: namespace,
                    lastHeartbeatDetails: details))
        case (.canceled, false):
            try await send(
                Temporal.RespondActivityTaskCanceledRequest(
                    taskToken: token, details: content, identity: identity, namespace: namespace))
        case (.completed, true):
            try await send(
                Temporal.RespondActivityTaskCompletedByIdRequest(
                    namespace: namespace, workflowID: run.workflowID, runID: run.runID, activityID: id, result: content,
                    identity: identity))
        case (.failed, true):
            try await send(
                Temporal.RespondActivityTaskFailedByIdRequest(
                    namespace: namespace, workflowID: run.workflowID, runID: run.runID, activityID: id,
                    failure: content, identity: identity, lastHeartbeatDetails: details))
        case (.canceled, true):
            try await send(
                Temporal.RespondActivityTaskCanceledByIdRequest(
                    namespace: namespace, workflowID: run.workflowID, runID: run.runID, activityID: id,
                    details: content, identity: identity))
        }
    }

    private func names(_ task: Exercise.ActivityTask) -> Temporal.WorkflowExecution {
        var run = task.workflowExecution ?? .init()
        run.runID = client.pick("", run.runID + task.activityRunID)
        return run
    }
}
