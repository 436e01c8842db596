import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The values, times and workflows that the drills of activities and Nexus operations share. A workflow's queue has its id as its name.
final class ActivityBench {
    let client: Exercise
    /// The latest time that the cluster has shown.
    private(set) var milliseconds: Int64 = 1
    private var readEventIDs: [String: Int64] = [:]
    private var count = 0

    init(_ client: Exercise) { self.client = client }

    /// A task may be due only after a timeout or a backoff, so the worker polls several times.
    var worker: HandPlayedWorker { HandPlayedWorker(client: client, identity: "taker", pollCountMax: 5) }
    /// Events have to name the worker that reports, and not the one that has taken the task.
    var reporter: HandPlayedWorker { worker.named("reporter") }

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

    // MARK: - Times and lists

    /// Call it before turning to another run, whose shard may have another clock.
    func forgetTime() { milliseconds = 1 }

    /// Accepts the time of what has just happened, unless it is before an earlier one.
    @discardableResult
    func stamp(_ subject: String, _ time: Temporal.Timestamp?) throws -> Temporal.Timestamp {
        milliseconds = max(milliseconds, time?.milliseconds ?? 0)
        try client.expect("the time of \(subject)", time?.milliseconds, is: milliseconds)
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
        let found = try await client.pages(of: size, pageCountMax: predicted.count + 1) { try await read(size, $0) }
        // The clocks of shards, and so the order of their runs, may differ.
        if client.isSpread, found.count == predicted.count, predicted.allSatisfy(found.contains) { return }
        try client.expect(subject, found, is: predicted)
    }

    // MARK: - Workflows

    @discardableResult
    func start(_ id: String, callbacks: [Temporal.Callback] = []) async throws -> String {
        var request = client.startRequest(id)
        request.taskQueue = .init(name: id)
        request.completionCallbacks = callbacks
        return try await client.send(request).runID
    }

    /// Completes the next workflow task, and returns the id of the first command's event.
    @discardableResult
    func decide(_ id: String, _ commands: [Temporal.Command.Attributes], wakes: Bool = false) async throws -> Int64 {
        if wakes { try await client.signal(id, unique("wake")) }
        return try await worker.decide(id, commands).startedEventID + 2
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
            events = try await client.events(of: id).filter { $0.eventID > last && !skipped.contains($0.eventType) }
            return !events.isEmpty
        }
        events = Array(events.prefix(count))
        readEventIDs[id] = events.last?.eventID
        return events
    }
}
