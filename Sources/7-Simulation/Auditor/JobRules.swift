import RaftoralOperatorMessages
import RaftoralTemporalMessages

extension Auditor {
    /// A job that has completed without failures has acted on each run of its type that was open all the time, and on no other type.
    /// - Parameter known: the ids of the runs that had begun before the job was asked for.
    /// - Parameter skewMilliseconds: how far the clocks of the groups may differ.
    package func checkJob(
        _ job: Temporal.DescribeBatchOperationResponse, of type: String, after known: Set<String>, in stored: [Run],
        skewMilliseconds: Int64
    ) {
        let effects: [Temporal.BatchOperationType: Effect.Kind] = [
            .signalWorkflow: .signal, .terminateWorkflow: .termination, .cancelWorkflow: .cancellation,
        ]
        guard let kind = effects[job.operationType],
            let end = job.closeTime?.inMilliseconds
        else { return }
        let isWhole = job.state == .completed && job.failureOperationCount == 0
        for run in stored where !revivedIDs.contains(run.workflowID) {
            let hasActed = run.effects.contains(Effect(kind, job.jobID))
            if hasActed, run.type != type { report(.jobsActOnTheirRuns, "job \(job.jobID) has acted on \(run.name)") }
            // The filter asks for the status Running.
            if run.effects.contains(where: { $0.kind == .pause }) { continue }
            guard isWhole, !hasActed, run.type == type, kind != .cancellation || !run.isAskedToCancel,
                known.contains(run.runID), end + skewMilliseconds < run.end?.time ?? .max
            else { continue }
            report(.jobsActOnTheirRuns, "job \(job.jobID) has missed \(run.name)")
        }
    }
}
