import RaftoralModel
import RaftoralTelemetry

extension RateLimitedLogger {
    /// A line about a run, with the trace that it belongs to.
    package func callAsFunction(
        _ level: RaftoralLogger.Level, _ message: StaticString, of run: WorkflowRun, _ more: RaftoralLogger.Metadata
    ) {
        var metadata: RaftoralLogger.Metadata = ["run": "\(run.id)", "workflow": "\(run.workflowID)"]
        if let trace = run.trace { metadata.merge(trace.logFields) { first, _ in first } }
        self(level, message, metadata.merging(more) { first, _ in first })
    }
}
