import FoundationEssentials
import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRuntime
import RaftoralTransport

extension WorkflowClient {
    /// The schedules of this client's namespace.
    ///
    /// ```swift
    /// try await cluster.schedules.create("weekly", Report.self, "sales", at: .cron("0 6 * * MON"), overlap: .once)
    /// ```
    public var schedules: ScheduleClient { ScheduleClient(client: self) }
}

/// Starts Swift workflows at set times. A call that names no existing schedule fails with `NOT_FOUND`.
public struct ScheduleClient: Sendable {
    fileprivate let client: any WorkflowClient

    private var namespace: String { client.namespaceName }

    /// Fails with `ALREADY_EXISTS` if the id has a schedule. Each action starts the newest version of the workflow.
    /// - Parameters:
    ///   - overlap: what becomes of missed times.
    ///   - start: the options of each run, without `delay`, `idReuse` and `terminatesRunning`.
    public func create<W: Workflow>(
        _ id: String, _ workflow: W.Type, _ input: W.Input, at spec: ScheduleSpec, overlap: ScheduleOverlap,
        options: ScheduleOptions = .init(), start: StartOptions = .init()
    ) async throws(WorkflowCallError) {
        let schedule = try await schedule(id, workflow, input, spec, overlap, options, start)
        _ = try await call(
            Temporal.CreateScheduleRequest(
                namespace: namespace, scheduleID: id, schedule: schedule, requestID: UUID().uuidString), kind: .write)
    }

    /// Replaces all that `create` has set, also whether the schedule is paused. Its counts and its running workflow stay.
    public func update<W: Workflow>(
        _ id: String, _ workflow: W.Type, _ input: W.Input, at spec: ScheduleSpec, overlap: ScheduleOverlap,
        options: ScheduleOptions = .init(), start: StartOptions = .init()
    ) async throws(WorkflowCallError) {
        let schedule = try await schedule(id, workflow, input, spec, overlap, options, start)
        _ = try await call(
            Temporal.UpdateScheduleRequest(
                namespace: namespace, scheduleID: id, schedule: schedule, requestID: UUID().uuidString), kind: .write)
    }

    public func describe(_ id: String) async throws(WorkflowCallError) -> ScheduleDescription {
        ScheduleDescription(id, try await call(Temporal.DescribeScheduleRequest(namespace: namespace, scheduleID: id)))
    }

    /// The newest first.
    /// - Parameter filter: such as `ScheduleId STARTS_WITH 'report' AND TemporalSchedulePaused = true`.
    public func list(where filter: String = "") async throws(WorkflowCallError) -> [ScheduleSummary] {
        var summaries: [ScheduleSummary] = []
        var request = Temporal.ListSchedulesRequest(namespace: namespace, query: filter)
        repeat {
            let page = try await call(request)
            summaries += page.schedules.map { ScheduleSummary($0.scheduleID, $0.info ?? .init()) }
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
        return summaries
    }

    /// Times within the pause are not made up.
    public func pause(_ id: String, reason: String = "") async throws(WorkflowCallError) {
        try await patch(id, .init(pause: reason.isEmpty ? "paused by a program" : reason))
    }

    public func unpause(_ id: String, reason: String = "") async throws(WorkflowCallError) {
        try await patch(id, .init(unpause: reason.isEmpty ? "unpaused by a program" : reason))
    }

    /// Acts once now, also if the schedule is paused.
    /// - Parameter overlap: nil for that of the schedule.
    public func trigger(_ id: String, overlap: ScheduleOverlap? = nil) async throws(WorkflowCallError) {
        try await patch(id, .init(triggerImmediately: .init(overlapPolicy: overlap?.policy ?? .unspecified)))
    }

    /// Acts now for each of the schedule's times within the span. Returns before the workflows have started.
    public func backfill(_ id: String, _ span: ClosedRange<Date>, overlap: ScheduleOverlap = .wait)
        async throws(WorkflowCallError)
    {
        let backfill = Temporal.BackfillRequest(
            startTime: .init(span.lowerBound), endTime: .init(span.upperBound), overlapPolicy: overlap.policy)
        try await patch(id, .init(backfillRequest: [backfill]))
    }

    /// Its workflows stay.
    public func delete(_ id: String) async throws(WorkflowCallError) {
        _ = try await call(Temporal.DeleteScheduleRequest(namespace: namespace, scheduleID: id), kind: .write)
    }

    private func schedule<W: Workflow>(
        _ id: String, _: W.Type, _ input: W.Input, _ spec: ScheduleSpec, _ overlap: ScheduleOverlap,
        _ options: ScheduleOptions, _ asked: StartOptions
    ) async throws(WorkflowCallError) -> Temporal.Schedule {
        guard asked.delay == nil, asked.idReuse == nil, !asked.terminatesRunning else {
            throw .invalid(
                "a scheduled run has no `delay`, `idReuse` or `terminatesRunning`: choose the times and the overlap instead"
            )
        }
        let start = try client.startRequest(
            W.workflowType, on: SwiftStart.taskQueue, id: options.workflowID ?? id, asked.keyed(for: W.self, input))
        var action = Temporal.NewWorkflowExecutionInfo(
            workflowID: start.workflowID, workflowType: start.workflowType, taskQueue: start.taskQueue,
            input: try await client.stored(input, "the input").list,
            workflowExecutionTimeout: start.workflowExecutionTimeout, workflowRunTimeout: start.workflowRunTimeout,
            memo: start.memo, searchAttributes: start.searchAttributes, priority: start.priority)
        if overlap == .once || overlap == .skip { action.header = [UInt8]().setting(header: SDKName.latestTimeHeader) }
        return .init(
            spec: spec.message, action: .init(startWorkflow: action),
            policies: .init(
                overlapPolicy: overlap.policy, catchupWindow: .init(span: options.catchUpWindow),
                pauseOnFailure: options.pausesOnFailure),
            state: .init(
                paused: options.isPaused, limitedActions: options.actionCount != nil,
                remainingActions: Int64(options.actionCount ?? 0)))
    }

    private func patch(_ id: String, _ patch: Temporal.SchedulePatch) async throws(WorkflowCallError) {
        _ = try await call(
            Temporal.PatchScheduleRequest(
                namespace: namespace, scheduleID: id, patch: patch, requestID: UUID().uuidString),
            kind: .write)
    }

    private func call<Request: MethodRequest>(_ request: Request, kind: CallKind = .read)
        async throws(WorkflowCallError) -> Request.Answer
    {
        try await client.send(request, kind: kind)
    }
}
