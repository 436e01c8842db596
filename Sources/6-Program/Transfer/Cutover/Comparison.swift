import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

// The end of a command.
extension Sides {
    /// - Parameter copiesEnded: this command has not seen all ended runs, so it does not know why some have stayed behind.
    func compare(copiesEnded: Bool) async throws {
        try await target.heldRuns { page in
            for run in page where run.stage != .copied && run.stage != .exported {
                let name = ForeignName(workflowID: run.workflowID, runID: run.runID)
                guard try catalog.state(of: name) != .failed else { continue }
                try catalog.set(name, .failed)
                add(.held, name, "the release has left the run at the stage '\(run.stage)': repeat the command")
            }
        }
        try await listTarget()
        try await listSource()
        if copiesEnded { try await EndedRuns(sides: self).copyAll() }
        try await each(RunFilter.state(.running)) { try await self.describe($0.name) }
        try await each("state IN ('running', 'ended')") { [self] row in
            if try hasReappeared(row.name, closedMicroseconds: row.closedMicroseconds) {
                try leaveReappeared(row.name)
            } else {
                add(
                    row.state == .running ? .stillRunning : .missing, row.name,
                    "only the source has this run: repeat the command")
            }
        }
        try await each("state = 'fenced' AND NOT \(RunFilter.here())") {
            self.add(
                .missing, $0.name,
                "the cluster has released the run, and does not list it: check whether it was deleted")
        }
        try await each(RunFilter.different) {
            self.add(
                .different, $0.name, "the two sides differ in its status or its number of events: compare the histories"
            )
        }
    }

    /// Names the workflows that have timed out on the source before their fence. Nothing is left to hold.
    func reportTimedOut() async throws {
        guard !options.allowsTimeouts, let began = switchMicroseconds.take() else { return }
        try await each("status = \(Temporal.WorkflowExecutionStatus.timedOut.rawValue) AND closed >= \(began)") {
            self.add(.timeout, $0.name, "it has timed out during the switch: check whether it has to run again")
        }
    }

    func result(
        _ outcome: ImportReport.Outcome, running: String, ended: String = "state = 'copied' AND NOT \(RunFilter.moved)"
    ) throws -> ImportReport {
        var report = report
        report.outcome = outcome
        report.running = try catalog.count(running)
        report.ended = try catalog.count(ended)
        report.held = try catalog.count(RunFilter.state(.failed))
        if case let count = try catalog.count(RunFilter.state(.expired)), count > 0 {
            report.warn("ended runs that are older than the retention of the namespace here were left out: \(count)")
        }
        return report
    }
}
