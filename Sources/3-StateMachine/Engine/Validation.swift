import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The bounds of what clients and workers of Temporal's API send. Each check returns what is wrong, or nil. Where programs
/// know Temporal's words for it, the text has them.
public enum Validation {
    /// An input, a result, a failure or a memo of Temporal's API, unless its namespace has another limit.
    public static let payloadByteCountMax = 2 << 20
    /// An id, a type, or the name of a queue, a signal or a marker.
    package static let nameByteCountMax = 1_000
    /// All payloads in one answer. The rest of gRPC's 4 MiB is for its other fields.
    public static let answerByteCountMax = (4 << 20) - (64 << 10)
    /// All payloads in one event, so that a page or a task with only that event can be sent.
    static let eventByteCountMax = answerByteCountMax - (64 << 10)

    /// Refuses the command as invalid if a check has given a reason.
    package static func refuse(for reason: String?) throws(ExecutionRejection) {
        if let reason { throw .invalid(reason) }
    }

    public static func payload(_ byteCount: Int, _ field: String = "Blob data", within limits: RunLimits = .standard)
        -> String?
    {
        byteCount > limits.payloadByteCount ? "\(field) size exceeds limit." : nil
    }

    /// Checks a payload whose limit a namespace can only lower.
    package static func cappedPayload(_ byteCount: Int, _ limits: RunLimits, _ field: String) -> String? {
        byteCount > limits.cappedPayloadByteCount ? "\(field) size exceeds limit." : nil
    }

    public static func name(_ text: String?, _ field: String) -> String? {
        (text?.utf8.count ?? 0) > nameByteCountMax ? "\(field) length exceeds limit." : nil
    }

    public static func queue(_ text: String) -> String? {
        text.isEmpty ? "TaskQueue is not set on request." : name(text, "TaskQueue")
    }

    static func event(_ byteCount: Int) -> String? {
        guard byteCount > eventByteCountMax else { return nil }
        return
            "Input, header, memo and metadata of \(byteCount) bytes exceed size limit of \(eventByteCountMax) together."
    }

    static func duration(_ span: Temporal.Duration?, _ field: String) -> String? {
        guard let span, span.seconds < 0 || span.nanos < 0 else { return nil }
        return "invalid \(field): negative duration"
    }

    static func policy(_ policy: Temporal.RetryPolicy?) -> String? {
        guard let policy, policy.maximumAttempts != 1 else { return nil }
        if policy.maximumAttempts < 0 { return "MaximumAttempts cannot be negative on retry policy." }
        if policy.backoffCoefficient != 0, policy.backoffCoefficient < 1 {
            return "BackoffCoefficient cannot be less than 1 on retry policy."
        }
        if policy.maximumInterval.milliseconds > 0,
            policy.maximumInterval.milliseconds < policy.initialInterval.milliseconds
        {
            return "MaximumInterval cannot be less than InitialInterval on retry policy."
        }
        return duration(policy.initialInterval, "InitialInterval")
            ?? duration(policy.maximumInterval, "MaximumInterval")
    }

    // MARK: - Calls

    public static func start(_ start: Temporal.StartWorkflowExecutionRequest, _ limits: RunLimits = .standard)
        -> String?
    {
        if start.workflowID.isEmpty { return "WorkflowId is not set on request." }
        if start.workflowType?.name.isEmpty ?? true { return "WorkflowType is not set on request." }
        if start.taskQueue?.name.isEmpty ?? true { return "Missing TaskQueue." }
        if !start.cronSchedule.isEmpty, start.workflowStartDelay.milliseconds > 0 {
            return "CronSchedule and WorkflowStartDelay may not be used together."
        }
        let (reuse, conflict) = (start.workflowIDReusePolicy, start.workflowIDConflictPolicy)
        if reuse == .terminateIfRunning, conflict != .unspecified {
            return
                "Invalid WorkflowIDReusePolicy: WORKFLOW_ID_REUSE_POLICY_TERMINATE_IF_RUNNING cannot be used together with a WorkflowIDConflictPolicy"
        }
        if reuse == .rejectDuplicate, conflict == .terminateExisting {
            return
                "Invalid WorkflowIDReusePolicy: WORKFLOW_ID_REUSE_POLICY_REJECT_DUPLICATE cannot be used together with "
                + "WorkflowIdConflictPolicy WORKFLOW_ID_CONFLICT_POLICY_TERMINATE_EXISTING"
        }
        return name(start.requestID, "RequestId") ?? priority(start.priority) ?? run(start, limits, takesZones: true)
            ?? versioningOverride(start.versioningOverride)
            ?? callbacks(start.completionCallbacks, start.onConflictOptions)
            ?? event(start.byteCount + start.completionCallbacks.byteCount)
    }

    public static func signal(_ signal: Temporal.SignalWorkflowExecutionRequest, _ limits: RunLimits = .standard)
        -> String?
    {
        if signal.signalName.isEmpty { return "SignalName is not set on request." }
        return name(signal.signalName, "SignalName") ?? name(signal.requestID, "RequestId")
            ?? payload(signal.input.count, within: limits) ?? event(signal.input.count + signal.header.count)
    }

    /// What holds for every new run: that of a start, a child, or continue-as-new.
    private static func run(_ run: Temporal.StartWorkflowExecutionRequest, _ limits: RunLimits, takesZones: Bool)
        -> String?
    {
        // The length first: every node parses the schedule on its event loop, for each run.
        if let problem = name(run.cronSchedule, "CronSchedule") { return problem }
        // The fields are valid in any zone, or in none.
        let zones = takesZones ? CronSchedule.zoneName(in: run.cronSchedule).map { [$0: TimeZoneRules.utc] } : nil
        if !run.cronSchedule.isEmpty, CronSchedule(run.cronSchedule, zones: zones ?? [:]) == nil {
            return "Invalid CronSchedule: it has 5 fields that name a possible time\(takesZones ? "" : " in UTC"), "
                + "or is one like @daily or @every 90s."
        }
        let names =
            name(run.workflowID, "WorkflowId") ?? name(run.workflowType?.name, "WorkflowType")
            ?? name(run.taskQueue?.name, "TaskQueue")
        let timeouts =
            duration(run.workflowExecutionTimeout, "WorkflowExecutionTimeout") ?? duration(
                run.workflowRunTimeout, "WorkflowRunTimeout")
            ?? duration(run.workflowTaskTimeout, "WorkflowTaskTimeout")
        let waits = duration(run.workflowStartDelay, "WorkflowStartDelay") ?? policy(run.retryPolicy)
        let sizes = payload(run.input.count, within: limits) ?? cappedPayload(run.listedByteCount, limits, "Memo")
        return names ?? timeouts ?? waits ?? sizes
    }

    static func zone(of cronSchedule: String, among zones: TimeZones) -> String? {
        guard let name = CronSchedule.zoneName(in: cronSchedule), zones[name] == nil else { return nil }
        return "Invalid CronSchedule: unknown time zone '\(name.prefix(100))': name one such as Europe/Berlin."
    }

    // MARK: - Commands

    /// The limits that hold from protocol level 7 on.
    static func bounds(of command: Temporal.Command) -> CommandProblem? {
        let metadata = command.userMetadata.count
        switch command.attributes {
        case .scheduleActivityTaskCommandAttributes(let asked):
            let size = metadata + asked.input.count + asked.header.count
            return bad(.badScheduleActivityAttributes, priority(asked.priority ?? []) ?? event(size))
        case .startChildWorkflowExecutionCommandAttributes(let child):
            let size = metadata + child.request.byteCount
            return bad(.badStartChildExecutionAttributes, priority(child.priority) ?? event(size))
        case .continueAsNewWorkflowExecutionCommandAttributes(let next):
            return bad(.badContinueAsNewAttributes, event(next.request.byteCount))
        case .signalExternalWorkflowExecutionCommandAttributes(let signal):
            let size = metadata + signal.input.count + signal.header.count
            return bad(.badSignalWorkflowExecutionAttributes, name(signal.signalName, "SignalName") ?? event(size))
        case .recordMarkerCommandAttributes(let marker):
            let size = marker.details.reduce(metadata) { $0 + $1.key.utf8.count + $1.value.count }
            return bad(.badRecordMarkerAttributes, event(size + marker.header.count + marker.failure.count))
        case .scheduleNexusOperationCommandAttributes(let asked):
            return bad(.badScheduleNexusOperationAttributes, event(metadata + asked.input.count))
        case .cancelWorkflowExecutionCommandAttributes(let end): return bad(.payloadsTooLarge, event(end.details.count))
        default: return bad(.payloadsTooLarge, event(metadata))
        }
    }

    static func bad(_ cause: Temporal.WorkflowTaskFailedCause, _ reason: String?) -> CommandProblem? {
        reason.map { CommandProblem(cause, $0) }
    }

    /// What is wrong with the command, whatever the state of its run.
    static func command(_ command: Temporal.Command, _ limits: RunLimits, _ change: borrowing Change) -> CommandProblem?
    {
        let (takesZones, zones) = (change.rules.takesZones, change.zones)
        func run(_ request: Temporal.StartWorkflowExecutionRequest) -> String? {
            Self.run(request, limits, takesZones: takesZones) ?? zone(of: request.cronSchedule, among: zones)
        }
        return switch command.attributes {
        case .scheduleActivityTaskCommandAttributes(let asked):
            bad(.badScheduleActivityAttributes, activity(asked, limits))
        case .startTimerCommandAttributes(let timer):
            bad(
                .badStartTimerAttributes,
                name(timer.timerID, "TimerId") ?? duration(timer.startToFireTimeout, "StartToFireTimeout"))
        case .startChildWorkflowExecutionCommandAttributes(let child):
            bad(.badStartChildExecutionAttributes, run(child.request))
        case .continueAsNewWorkflowExecutionCommandAttributes(let next):
            bad(.badContinueAsNewAttributes, run(next.request))
        case .signalExternalWorkflowExecutionCommandAttributes(let signal):
            bad(
                .badSignalWorkflowExecutionAttributes,
                name(signal.execution?.workflowID, "WorkflowId") ?? payload(signal.input.count, within: limits))
        case .recordMarkerCommandAttributes(let marker):
            bad(
                .badRecordMarkerAttributes,
                name(marker.markerName, "MarkerName")
                    ?? payload(marker.details.values.reduce(0) { $0 + $1.count }, within: limits))
        case .completeWorkflowExecutionCommandAttributes(let end):
            bad(.badCompleteWorkflowExecutionAttributes, payload(end.result.count, "Result", within: limits))
        case .failWorkflowExecutionCommandAttributes(let end):
            bad(.badFailWorkflowExecutionAttributes, payload(end.failure.count, "Failure", within: limits))
        default: nil
        }
    }

    static func activity(_ asked: Temporal.ScheduleActivityTaskCommandAttributes, _ limits: RunLimits) -> String? {
        let names =
            name(asked.activityID, "ActivityId") ?? name(asked.activityType?.name, "ActivityType")
            ?? name(asked.taskQueue?.name, "TaskQueue")
        let schedule =
            duration(asked.scheduleToCloseTimeout, "ScheduleToCloseTimeout")
            ?? duration(asked.scheduleToStartTimeout, "ScheduleToStartTimeout")
        let attempt =
            duration(asked.startToCloseTimeout, "StartToCloseTimeout")
            ?? duration(asked.heartbeatTimeout, "HeartbeatTimeout")
        if let reason = names ?? schedule ?? attempt { return reason }
        return policy(asked.retryPolicy) ?? payload(asked.input.count, within: limits)
    }
}

extension Temporal.ContinueAsNewWorkflowExecutionCommandAttributes {
    /// The same start as a client asks for it.
    fileprivate var request: Temporal.StartWorkflowExecutionRequest {
        .init(
            workflowType: workflowType, taskQueue: taskQueue, input: input, workflowRunTimeout: workflowRunTimeout,
            workflowTaskTimeout: workflowTaskTimeout, retryPolicy: retryPolicy, cronSchedule: cronSchedule, memo: memo,
            searchAttributes: searchAttributes, header: header, workflowStartDelay: backoffStartInterval)
    }
}
