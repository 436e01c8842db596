import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// Hands schedules over: each original pauses, and later its copy continues with the first time that the original has left.
///
/// Until then, changes of the copy get `UNAVAILABLE`. Actions that wait for a run to end move, whatever their age.
///
/// The last result comes from the schedule's last run, so it is lost if the retention has deleted that run.
///
/// With `--query`, a schedule moves if the query selects all its runs. Only `WorkflowType`, `TaskQueue`,
/// `TemporalScheduledById` and `ExecutionStatus = 'Running'` are considered for this decision. Other schedules stay
/// active on the source.
package struct ScheduleMove {
    /// Stands for the id of an import in the pauses of `export --move`. Undoing one move leaves the schedules of others.
    static func export(_ query: String) -> String { "export \(StableHash.workflow(query, in: ""))" }
    /// A copy is read again if its workflow ends while it takes over.
    private static let attemptCount = 5

    private let schedules: [SourceSchedule]
    private let target: ImportTarget
    private let context: TransferContext

    package init(_ settings: NamespaceSettings, target: ImportTarget, _ context: TransferContext) {
        (schedules, self.target, self.context) = (settings.schedules, target, context)
    }

    package func pause(on source: any NamespaceClient) async throws {
        try await context.each(schedules, showing: "Pausing schedules") { schedule in
            guard try await SourceSchedule.read(schedule.id, on: target) != nil else { return }
            // An undo may have begun.
            try await target.update()
            try await SourceSchedule.pause(schedule.id, by: target.record.id, on: source, context)
        }
    }

    /// The runs must be released. Without a source, the originals are as the settings have them. Returns what stays behind.
    package func resume(from source: (any NamespaceClient)?, reportsMissed: Bool = false) async throws -> [String] {
        let mover = source == nil ? Self.export(target.record.query) : target.record.id
        var losses: [String] = []
        try await context.each(schedules, showing: "Resuming schedules") { schedule in
            let found: SourceSchedule? =
                if let source { try await SourceSchedule.read(schedule.id, on: source) } else { schedule }
            guard let original = found else { return }
            let isTaken = try await takeOver(from: original, pausedBy: mover)
            guard let cursor = original.pause(by: mover)?.cursor else { return }
            if let loss = original.loss(at: cursor) { losses.append(loss) }
            let now = context.environment.clock.wallMilliseconds / 1_000
            if isTaken, reportsMissed, let loss = try await original.missed(since: cursor, at: now, on: target) {
                losses.append(loss)
            }
        }
        return losses
    }

    /// Returns whether the copy has taken over by this call.
    private func takeOver(from original: SourceSchedule, pausedBy mover: String) async throws -> Bool {
        let id = original.id
        for _ in 0..<Self.attemptCount {
            guard let copy = try await SourceSchedule.read(id, on: target), copy.isWaiting else { return false }
            guard original.state.paused else {
                context.reporter.warn(
                    "schedule '\(id)' stays paused here, because its original is active: pause that, then unpause this one"
                )
                return false
            }
            // The original may have changed since it was copied.
            let update = Temporal.UpdateScheduleRequest(
                namespace: target.namespace, scheduleID: id, schedule: original.waitingCopy,
                conflictToken: copy.description.conflictToken, searchAttributes: original.ownAttributes,
                memo: original.description.memo)
            guard try await target.call(update, tolerating: [.failedPrecondition]) != nil,
                let updated = try await SourceSchedule.read(id, on: target), updated.isWaiting
            else { continue }
            let request = try await progress(of: original, pausedBy: mover, token: updated.description.conflictToken)
            if try await target.call(request, tolerating: [.failedPrecondition]) != nil { return true }
        }
        throw TransferFailure("schedule '\(id)' keeps changing here, or the cluster has no room: repeat the command")
    }

    /// The source takes the fence for the end of a run, so the runs on the target tell what has become of the actions.
    private func progress(of original: SourceSchedule, pausedBy mover: String, token: [UInt8]) async throws
        -> ImportScheduleRequest
    {
        var request = ImportScheduleRequest(namespace: target.namespace, scheduleID: original.id)
        var (state, info) = (original.state, original.info)
        if let pause = original.pause(by: mover) {
            (state.paused, state.notes, request.cursorSeconds) = (false, pause.notes, pause.cursor.seconds)
            request.waitingCount = pause.cursor.waitingCount
        }
        let policies = original.description.schedule?.policies ?? .init()
        var last: Temporal.WorkflowExecutionInfo?
        for (place, action) in info.recentActions.enumerated() {
            guard let first = action.startWorkflowResult,
                let run = try await target.describe(workflowID: first.workflowID, runID: "")?.value
                    .workflowExecutionInfo, run.firstRunID == first.runID
            else { continue }
            info.recentActions[place].startWorkflowStatus = run.closeTime == nil ? .running : run.status
            if last == nil || last?.closeTime != nil || run.closeTime == nil { last = run }
        }
        info.runningWorkflows = []
        if let last, let run = last.execution, policies.overlapPolicy != .allowAll {
            if last.closeTime == nil {
                info.runningWorkflows = [.init(workflowID: run.workflowID, runID: last.firstRunID)]
            }
            try await addOutcome(of: run, to: &request)
            if policies.pauseOnFailure, !state.paused, [.failed, .timedOut].contains(last.status),
                last.closeTime?.seconds ?? 0 >= request.cursorSeconds
            {
                (state.paused, state.notes) = (true, "paused due to workflow failure: \(run.workflowID)")
            }
        }
        request.description = Temporal.DescribeScheduleResponse(
            schedule: .init(state: state), info: info, conflictToken: token
        ).encoded()
        return request
    }

    /// The API does not show what a schedule passes to its next run, but the history of its last run does.
    private func addOutcome(of run: Temporal.WorkflowExecution, to request: inout ImportScheduleRequest) async throws {
        let events = try await target.events(of: run)
        (request.lastResult, request.lastFailure) = (events.start.lastCompletionResult, events.start.continuedFailure)
        switch events.last?.attributes {
        case .workflowExecutionCompletedEventAttributes(let end)?:
            (request.lastResult, request.lastFailure) = (end.result, [])
        case .workflowExecutionFailedEventAttributes(let end)?: request.lastFailure = end.failure
        default: break
        }
    }
}

extension NamespaceSettings {
    /// Pauses the schedules for `export --move`. Those that were active continue where the export is imported.
    package mutating func pauseSchedules(query: String, on server: any NamespaceClient, _ context: TransferContext)
        async throws
    {
        schedules = try await context.map(schedules) {
            try await SourceSchedule.pause($0.id, by: ScheduleMove.export(query), on: server, context)
        }.compactMap { $0 }
    }

    /// Undoes `pauseSchedules`.
    package static func resumeSchedules(query: String, on server: any NamespaceClient, _ context: TransferContext)
        async throws
    {
        try await context.each(SourceSchedule.ids(on: server), showing: "Resuming schedules") { id in
            guard try await SourceSchedule.resume(id, by: ScheduleMove.export(query), on: server, context) else {
                return
            }
            context.reporter.warn("schedule '\(id)' skips any times within its pause: backfill them if you need them")
        }
    }
}
