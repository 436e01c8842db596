import Logging
import RaftoralModel
import RaftoralTelemetry

extension RateLimitedLogger {
    /// A line about a run, with the trace that it belongs to.
    func callAsFunction(
        _ level: Logger.Level, _ message: StaticString, of run: WorkflowRun, _ more: Logger.Metadata
    ) {
        var metadata: Logger.Metadata = ["run": "\(run.id)", "workflow": "\(run.workflowID)"]
        if let trace = run.trace { metadata.merge(trace.logMetadata) { first, _ in first } }
        self(level, message, metadata.merging(more) { first, _ in first })
    }
}
