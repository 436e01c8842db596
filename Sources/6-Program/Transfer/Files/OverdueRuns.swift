import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Finds the runs of a move between clusters whose timeouts have expired during the hold. A release would fail them at once.
///
/// Their parents and children continue, so that their own timeouts do not expire, too. Messages to a held run wait for its release.
struct OverdueRuns {
    private static let problemSuffix =
        " expired during the move, so the run stays held. 'raftoral import --held release' lets the timeout fire"

    private var deadlines: [(run: ForeignName, deadline: FixedDeadline)] = []

    mutating func add(_ run: TransferredRun) throws {
        let description = try Temporal.DescribeWorkflowExecutionResponse(decoding: run.description)
        guard let deadline = description.firstDeadline(after: run.heldMilliseconds) else { return }
        deadlines.append((ForeignName(workflowID: run.workflowID, runID: run.runID), deadline))
    }

    func runs(at milliseconds: Int64) -> [HeldRun] {
        deadlines.filter { $0.deadline.milliseconds <= milliseconds }.map {
            HeldRun(
                workflowID: $0.run.workflowID, runID: $0.run.runID, stage: .failed,
                problem: $0.deadline.name + Self.problemSuffix)
        }
    }

    /// Excludes the overdue runs from the import's release.
    func keepHeld(on target: ImportTarget) async throws {
        let overdue = runs(at: target.context.environment.clock.wallMilliseconds)
        for result in try await target.mark(overdue) where result.outcome == .refused {
            throw TransferFailure("\(result.problem): repeat the command")
        }
    }

    /// Asks the cluster, because an interrupted command may have marked some of the runs.
    static func held(on target: ImportTarget) async throws -> [HeldRun] {
        guard target.record.heldCount > 0 else { return [] }
        var runs: [HeldRun] = []
        try await target.heldRuns(stage: .failed) { page in runs += page.filter { $0.problem.hasSuffix(problemSuffix) }
        }
        return runs
    }
}

extension Temporal.DescribeWorkflowExecutionResponse {
    /// The first deadline that a hold from this time on can make the run miss.
    ///
    /// Paused work would not have progressed anyway, and an attempt that times out is retried unless it is the last one.
    func firstDeadline(after milliseconds: Int64) -> FixedDeadline? {
        guard info.status != .paused else { return nil }
        var active = self
        active.pendingActivities.removeAll { $0.paused && !$0.isStarted }
        let lastAttempts = active.pendingActivities.filter {
            $0.maximumAttempts > 0 && $0.attempt >= $0.maximumAttempts
        }
        return (active.deadlines + lastAttempts.compactMap(\.attemptDeadline))
            .filter { $0.milliseconds > milliseconds }.min { $0.milliseconds < $1.milliseconds }
    }
}
