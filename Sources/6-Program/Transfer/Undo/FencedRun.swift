import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// The original of a held run, and how it continues on Temporal.
struct FencedRun {
    /// Temporal applies close policies, and reports the ends of children, a moment after a termination. Both would hit the new runs.
    private static let settlingSeconds: Int64 = 3

    private let source: TemporalSource
    private let execution: Temporal.WorkflowExecution
    /// It is empty if the source lacks the run.
    let events: [Temporal.HistoryEvent]
    /// The events before this index are the run's own, and those after it may follow from the fence.
    private var fenceIndex: Int

    init(_ held: HeldRun, on source: TemporalSource) async throws {
        let execution = Temporal.WorkflowExecution(workflowID: held.workflowID, runID: held.runID)
        let events = try await source.events(of: execution)
        (self.source, self.execution, self.events, fenceIndex) = (source, execution, events, events.count - 1)
    }

    private var termination: Temporal.WorkflowExecutionTerminatedEventAttributes? {
        if case .workflowExecutionTerminatedEventAttributes(let end)? = events.last?.attributes { end } else { nil }
    }

    var importID: String? { termination.flatMap { ImportFence.importID(of: $0) } }
    var isEndedByParent: Bool { termination?.reason == ParentClosed.reason }

    /// Returns whether the close policy of that run has asked this one to cancel itself.
    mutating func dropCancelRequest(of parentRunID: String) -> Bool {
        let index = events.firstIndex {
            guard case .workflowExecutionCancelRequestedEventAttributes(let request)? = $0.attributes else {
                return false
            }
            return request.externalWorkflowExecution?.runID == parentRunID && request.externalInitiatedEventID == 0
        }
        fenceIndex = index ?? fenceIndex
        return index != nil
    }

    /// Returns why the run cannot resume, or nil once it has resumed. `doubt` receives warnings for the operator.
    func resume(_ context: TransferContext, doubt: (String) -> Void) async throws -> String? {
        guard let newest = try await source.describe(workflowID: execution.workflowID, runID: "")?.value,
            let current = newest.workflowExecutionInfo?.execution
        else { return "the source has deleted it" }
        let resetID = Self.resetEventID(in: events[...fenceIndex])
        let now = context.environment.clock.wallMilliseconds / 1_000
        if current.runID != execution.runID {
            guard try await isContinued(by: current) else { return "its workflow id has another run there" }
        } else {
            if !newest.pendingChildren.isEmpty, events[fenceIndex].eventTime?.seconds ?? 0 >= now - Self.settlingSeconds
            {
                await context.pause(.seconds(UInt64(Self.settlingSeconds)))
            }
            for child in newest.pendingChildren {
                let info = try await source.describe(workflowID: child.workflowID, runID: "")?.value
                    .workflowExecutionInfo
                guard let info, info.closeTime != nil, info.status != .terminated else { continue }
                doubt(
                    "its child '\(child.workflowID)' ended after the import terminated the parent: reset the child, so that it reports again"
                )
            }
            try await source.requireAuthority()
            do {
                if let resetID { try await reset(execution, to: resetID) } else { try await restart(at: now) }
            } catch {
                guard [.invalidArgument, .failedPrecondition, .notFound, .alreadyExists].contains(error.callCode) else {
                    throw error
                }
                return "\(error)"
            }
        }
        if resetID == nil { try await repeatSignals() }
        try await restorePauses(doubt: doubt)
        // A reset carries neither of these over.
        let cut = events.indices.filter { events[$0].eventID > resetID ?? 0 }
        if cut.contains(where: { events[$0].eventType == .activityTaskCompleted }) {
            doubt("an activity has completed after the last point to which the run can be reset: it runs again")
        }
        if cut.contains(where: { $0 < fenceIndex && events[$0].eventType == .workflowExecutionCancelRequested }) {
            try await source.call(
                Temporal.RequestCancelWorkflowExecutionRequest(
                    namespace: source.namespace, workflowExecution: .init(workflowID: execution.workflowID),
                    identity: TemporalSource.identity, requestID: execution.runID), tolerating: [.notFound])
        }
        return nil
    }

    /// Whether an earlier `--undo` has begun the chain of that run.
    private func isContinued(by current: Temporal.WorkflowExecution) async throws -> Bool {
        let chain = try await source.events(of: current).start.firstExecutionRunID
        if chain == events.start.firstExecutionRunID { return true }
        let first = Temporal.WorkflowExecution(workflowID: current.workflowID, runID: chain)
        return try await source.events(of: first).start.identity == TemporalSource.identity
    }

    /// Temporal resets only to a point at which a workflow task is open, and keeps all before it. The latest one repeats the least.
    private static func resetEventID(in events: ArraySlice<Temporal.HistoryEvent>) -> Int64? {
        guard let scheduled = events.lastIndex(where: { $0.eventType == .workflowTaskScheduled }) else { return nil }
        let ends: [Temporal.EventType] = [.workflowTaskCompleted, .workflowTaskFailed, .workflowTaskTimedOut]
        return (events[scheduled...].first { ends.contains($0.eventType) } ?? events.last)?.eventID
    }

    private func reset(_ run: Temporal.WorkflowExecution, to eventID: Int64) async throws {
        try await source.call(
            Temporal.ResetWorkflowExecutionRequest(
                namespace: source.namespace, workflowExecution: run, reason: "raftoral import --undo",
                workflowTaskFinishEventID: eventID, requestID: "undo-" + execution.runID,
                identity: TemporalSource.identity))
    }

    // MARK: - What a reset loses

    func original() async throws -> Temporal.DescribeWorkflowExecutionResponse {
        try await source.describe(workflowID: execution.workflowID, runID: execution.runID)?.value ?? .init()
    }

    private var wasPaused: Bool {
        events.last { [.workflowExecutionPaused, .workflowExecutionUnpaused].contains($0.eventType) }?.eventType
            == .workflowExecutionPaused
    }

    func risks(_ found: Temporal.DescribeWorkflowExecutionResponse) -> [String] {
        let resetID = Self.resetEventID(in: events[...]) ?? 0
        var risks = found.startedActivities.map {
            "the running attempt of activity '\($0.activityID)' would run again"
        }
        if wasPaused || found.pendingActivities.contains(where: \.paused) {
            risks.append("a reset ends its pause, which the undo tries to restore")
        }
        if !found.pendingChildren.isEmpty { risks.append("it could no longer signal or cancel its open children") }
        let repeatsStep = events.contains {
            guard $0.eventID > resetID else { return false }
            guard case .markerRecordedEventAttributes(let marker)? = $0.attributes else {
                return $0.eventType == .activityTaskCompleted
            }
            return ["LocalActivity", "core_local_activity"].contains(marker.markerName)
        }
        return risks + (repeatsStep ? ["an activity or a local activity that has completed would run again"] : [])
    }

    /// It also pauses an activity whose last attempt a worker had. The new run may have yet to schedule an activity: then the workflow pauses.
    private func restorePauses(doubt: (String) -> Void) async throws {
        let found = try await original()
        let spent = found.startedActivities.filter { $0.maximumAttempts > 0 && $0.attempt >= $0.maximumAttempts }
        let (reason, refusals): (_, [GRPCCode]) = (
            "raftoral import --undo",
            [.notFound, .unimplemented, .permissionDenied, .invalidArgument, .failedPrecondition]
        )
        var free: [String] = []
        for activity in found.pendingActivities where activity.paused || spent.contains(activity) {
            var request = Temporal.PauseActivityRequest(
                namespace: source.namespace, execution: execution.newest, identity: TemporalSource.identity,
                reason: reason)
            request.activity = .id(activity.activityID)
            if try await source.call(request, tolerating: refusals) == nil {
                free.append("activity '\(activity.activityID)'")
            } else if !activity.paused {
                doubt(
                    "activity '\(activity.activityID)' is paused, because its last attempt was running: complete or unpause it"
                )
            }
        }
        guard wasPaused || !free.isEmpty else { return }
        try await source.call(
            Temporal.PauseWorkflowExecutionRequest(
                namespace: source.namespace, workflowID: execution.workflowID,
                identity: TemporalSource.identity, reason: reason, requestID: execution.runID), tolerating: refusals)
        let what = free.isEmpty ? "the workflow" : free.joined(separator: " and ")
        if try await source.describe(workflowID: execution.workflowID, runID: "")?.value.info.status != .paused {
            doubt("the source refuses to pause \(what), which will run: decide about it before you start the workers")
        } else if !free.isEmpty {
            doubt(
                "the workflow is paused, because it would run \(what), which was paused or in its last attempt"
            )
        }
    }

    // MARK: - Runs without a workflow task

    /// A run that waits for its delay, retry or cron time cannot be reset, so it is started again.
    private func restart(at now: Int64) async throws {
        let start = events.start
        guard start.parentWorkflowExecution == nil else {
            // No client can start a child. The run before it repeats its end instead.
            let before = Temporal.WorkflowExecution(
                workflowID: execution.workflowID, runID: start.continuedExecutionRunID)
            guard !before.runID.isEmpty, let eventID = Self.resetEventID(in: try await source.events(of: before)[...])
            else { throw TransferFailure("it is a child that has not begun", code: .failedPrecondition) }
            return try await reset(before, to: eventID)
        }
        var request = Temporal.StartWorkflowExecutionRequest(
            namespace: source.namespace, workflowID: execution.workflowID, workflowType: start.workflowType,
            taskQueue: start.taskQueue, input: start.input, workflowRunTimeout: start.workflowRunTimeout,
            workflowTaskTimeout: start.workflowTaskTimeout, identity: TemporalSource.identity,
            requestID: execution.runID, retryPolicy: start.retryPolicy, cronSchedule: start.cronSchedule,
            memo: try .init(decoding: start.memo), header: start.header, userMetadata: events[0].userMetadata,
            priority: start.priority, versioningOverride: start.versioningOverride)
        // Otherwise the terminated run of a durable function would count as this start.
        request.workflowIDReusePolicy = .allowDuplicate
        request.searchAttributes = try Temporal.SearchAttributes(decoding: start.searchAttributes).settable
        if let end = start.workflowExecutionExpirationTime, end.seconds > 0 {
            request.workflowExecutionTimeout = .init(seconds: max(1, end.seconds - now))
        }
        let due = (events[0].eventTime?.seconds ?? 0) &+ (start.firstWorkflowTaskBackoff?.seconds ?? 0) &+ 1
        if start.cronSchedule.isEmpty, due > now { request.workflowStartDelay = .init(seconds: due - now) }
        var bytes = request.encoded()
        for (field, value) in [
            (StartField.continuedFailure, start.continuedFailure),
            (StartField.lastCompletionResult, start.lastCompletionResult),
        ] where !value.isEmpty { bytes.appendField(field, value) }
        _ = try await source.call(Temporal.StartWorkflowExecutionRequest.methodPath, bytes)
    }

    /// The ids of the requests make it safe to repeat this.
    private func repeatSignals() async throws {
        let start = events.start
        // A reset carries the signals of a run that the base run has continued as.
        guard start.parentWorkflowExecution == nil || [.retry, .cronSchedule].contains(start.initiator) else { return }
        for event in events {
            guard case .workflowExecutionSignaledEventAttributes(let signal)? = event.attributes,
                signal.signalName != SDKName.streamSignal
            else { continue }
            try await source.call(
                Temporal.SignalWorkflowExecutionRequest(
                    namespace: source.namespace, workflowExecution: .init(workflowID: execution.workflowID),
                    signalName: signal.signalName, input: signal.input, identity: signal.identity,
                    requestID: "\(execution.runID)-\(event.eventID)", header: signal.header), tolerating: [.notFound])
        }
    }
}
