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
        var actions = FencedActions(scheduleIDs: schedules.map(\.id))
        var deadlines: [(run: ForeignName, deadline: FixedDeadline)] = []
        try await sides.each("state IN ('fenced', 'failed')", "Reviewing the fenced runs") { row in
            guard let newest = try await sides.describe(row.name.newest) else { return }
            if newest.info.name == row.name {
                actions.add(newest.info)
                if let deadline = firstDeadline(of: newest) { deadlines.append((row.name, deadline)) }
            } else if row.state == .fenced {
                try sides.leaveReappeared(newest.info.name)
                try await sides.keepHeld(
                    row.name, .held, "the source has a newer run of this workflow, \(newest.info.name.runID)")
            }
        }
        for (run, cause) in actions.startedByFences {
            try await sides.keepHeld(
                run, .uncertain, "\(cause). Release it when the schedule's earlier runs have ended")
        }
        for (run, deadline) in deadlines where deadline.milliseconds <= sides.context.environment.clock.wallMilliseconds
        {
            try await sides.keepHeld(
                run, .timeout, "\(deadline.name) expired during the pause. It fires if you release the run")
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
}
