import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Checks the fenced runs before their release. A run that would fail or overlap another stays held, with its parent and children.
///
/// The survey can only predict: the pause may last longer than expected, and a backfill can look like a schedule's own backlog.
struct ReleaseReview {
    let sides: Sides
    let schedules: [SourceSchedule]

    /// It asks for each workflow id, because a list may not show a new run yet, and the query may not select it.
    func run() async throws {
        var actions = Dictionary(schedules.map { (UTF8Key($0.id), [Action]()) }) { $1 }
        var deadlines: [(run: ForeignName, deadline: FixedDeadline)] = []
        try await sides.each("state IN ('fenced', 'failed')", "Reviewing the fenced runs") { row in
            guard let newest = try await sides.describe(row.name.newest) else { return }
            if newest.info.name == row.name {
                if let id = newest.info.scheduleID { actions[UTF8Key(id)]?.append(Action(newest.info)) }
                if let deadline = firstDeadline(of: newest) { deadlines.append((row.name, deadline)) }
            } else if row.state == .fenced {
                try sides.leaveReappeared(newest.info.name)
                try await sides.keepHeld(
                    row.name, .held, "the source has a newer run of this workflow, \(newest.info.name.runID)")
            }
        }
        for (id, runs) in actions { try await holdOverlapping(runs, of: id.text) }
        for (run, deadline) in deadlines where deadline.milliseconds <= sides.context.environment.clock.wallMilliseconds
        {
            try await sides.keepHeld(run, .timeout, "\(deadline.name) has ended in the pause. A release lets it fire")
        }
        while try sides.catalog.count(RunFilter.besideFailed) > 0 {
            try await sides.each(RunFilter.besideFailed) { row in
                try await sides.keepHeld(row.name, .held, "its parent or one of its children stays held")
            }
        }
    }

    private func firstDeadline(of run: Temporal.DescribeWorkflowExecutionResponse) -> FixedDeadline? {
        guard !sides.options.allowsTimeouts else { return nil }
        let attempts = run.pendingActivities.filter { sides.options.asynchronousTypes.contains($0.activityType.name) }
        return (run.deadlines + attempts.compactMap(\.attemptDeadline)).min { $0.milliseconds < $1.milliseconds }
    }

    /// A fenced run of a schedule.
    private struct Action {
        let name: ForeignName
        let startedMicroseconds: Int64
        let fencedMicroseconds: Int64
        let isSuccessor: Bool

        init(_ info: Temporal.WorkflowExecutionInfo) {
            name = info.name
            startedMicroseconds = info.startTime?.clampedMicroseconds ?? 0
            fencedMicroseconds = info.closedMicroseconds
            isSuccessor = !info.firstRunID.isEmpty && info.firstRunID != info.name.runID
        }
    }

    private func holdOverlapping(_ actions: [Action], of schedule: String) async throws {
        guard let first = actions.min(by: { $0.fencedMicroseconds < $1.fencedMicroseconds }) else { return }
        for action in actions where action.startedMicroseconds > first.fencedMicroseconds && !action.isSuccessor {
            try await sides.keepHeld(
                action.name, .uncertain,
                "schedule '\(schedule)' has started it because it took the fence for the end of \(first.name.text). "
                    + "Release it when the earlier runs of the schedule have ended")
        }
    }
}

extension Temporal.WorkflowExecutionInfo {
    fileprivate var scheduleID: String? {
        let attributes = try? Temporal.SearchAttributes(decoding: searchAttributes)
        return Temporal.StartWorkflowExecutionRequest(searchAttributes: attributes).scheduleID
    }
}
