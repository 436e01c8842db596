import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The calls that the drills of schedules, batch jobs, diagnosis and repairs share.
protocol OperatorDrill {
    var client: Exercise { get }
}

extension OperatorDrill {
    typealias JobOperation = Temporal.StartBatchOperationRequest.Operation

    var namespace: String { client.namespace }

    func present<Value>(_ subject: String, _ value: Value?) throws -> Value {
        if let value { return value }
        try client.report("\(subject) is missing")
        throw Exercise.Over()
    }

    /// A protobuf field with less than 128 bytes, for messages that the server passes on as they came.
    func field(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] { [number << 3 | 2, UInt8(bytes.count)] + bytes }

    func payload(_ text: String) -> [UInt8] { Temporal.Payload(data: Array(text.utf8)).encoded() }

    /// A header has the encoding of a memo.
    func header(_ text: String) -> [UInt8] { Temporal.Memo(fields: ["trace": payload(text)]).encoded() }

    func info(_ id: String) async throws -> Temporal.WorkflowExecutionInfo {
        try present("workflow \(id)", await client.describe(id)?.workflowExecutionInfo)
    }

    func activities(_ id: String) async throws -> [Temporal.PendingActivityInfo] {
        try present("workflow \(id)", await client.describe(id)).pendingActivities.sorted {
            $0.activityID < $1.activityID
        }
    }

    func startEvent(in events: [Temporal.HistoryEvent]) throws -> Temporal.WorkflowExecutionStartedEventAttributes {
        if case .workflowExecutionStartedEventAttributes(let start)? = events.first?.attributes { return start }
        return try present("the first event", nil)
    }

    /// The point, the base run and the reason of each.
    func resets(in events: [Temporal.HistoryEvent]) throws -> [String] {
        try events.compactMap { event in
            guard case .workflowTaskFailedEventAttributes(let task) = event.attributes else { return nil }
            return "\(event.eventID) \(task.baseRunID) \(try Temporal.Failure(decoding: task.failure).message)"
        }
    }

    func expect(_ query: String, finds ids: [String]) async throws {
        let page = try await client.send(Temporal.ListWorkflowExecutionsRequest(namespace: namespace, query: query))
        try client.expect(query, page.executions.compactMap { $0.execution?.workflowID }.sorted(), is: ids.sorted())
    }

    /// Waits for the predicted part, because a diagnosis may read a stale state.
    @discardableResult
    func overview<Part: Equatable>(with subject: String, _ predicted: Part, _ part: (GetOverviewResponse) -> Part)
        async throws -> GetOverviewResponse
    {
        var overview = GetOverviewResponse(cluster: .init())
        try await client.wait(for: subject, toBe: predicted, calmSeconds: 3) {
            overview = try await client.send(GetOverviewRequest(namespace: namespace, withSummary: true))
            return part(overview)
        }
        return overview
    }

    // MARK: - Batch jobs

    func jobRequest(_ id: String, _ operation: JobOperation, on ids: [String] = [], query: String = "")
        -> Temporal.StartBatchOperationRequest
    {
        .init(
            namespace: namespace, visibilityQuery: query, jobID: id, reason: "for \(id)",
            executions: ids.map { .init(workflowID: $0) }, operation: operation)
    }

    func job(_ id: String) async throws -> Temporal.DescribeBatchOperationResponse {
        try await client.send(Temporal.DescribeBatchOperationRequest(namespace: namespace, jobID: id))
    }

    /// Each job has the reason "for ID".
    func awaitJob(
        _ id: String, _ type: Temporal.BatchOperationType, query: String = "", done: Int64 = 1, failed: Int64 = 0
    ) async throws {
        var found = Temporal.DescribeBatchOperationResponse()
        try await client.sleep(milliseconds: 50)
        try await client.wait(for: "the end of the job \(id)") {
            found = try await job(id)
            return found.state != .running
        }
        // The last failure follows the reason.
        if failed > 0 { found.reason = String(found.reason.prefix("for \(id)".count)) }
        let predicted = Temporal.DescribeBatchOperationResponse(
            operationType: type, jobID: id, state: .completed, startTime: found.startTime,
            closeTime: try present("the end of \(id)", found.closeTime),
            totalOperationCount: done + failed, completeOperationCount: done, failureOperationCount: failed,
            identity: type == .deleteActivity ? "" : "operator", reason: "for \(id)", query: query)
        try client.expect("the job", found, is: predicted)
    }

    /// Selects one workflow, by a list or by a filter.
    func runJob(_ id: String, _ operation: JobOperation, _ type: Temporal.BatchOperationType, on target: String)
        async throws
    {
        let query = client.pick("", "WorkflowId = '\(target)'")
        try await client.send(jobRequest(id, operation, on: query.isEmpty ? [target] : [], query: query))
        try await awaitJob(id, type, query: query)
    }
}
