import Logging
import RaftoralTelemetry
import RaftoralWorkflow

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

extension TraceContext {
    /// As log lines name it: what OpenTelemetry calls the fields, too.
    public var logMetadata: Logger.Metadata { ["trace_id": "\(traceID)", "span_id": "\(parentID)"] }
}

extension Logger.MetadataProvider {
    /// Adds the trace of the run whose code logs: for `LoggingSystem.bootstrap(_:metadataProvider:)`.
    public static let workflowTrace = Logger.MetadataProvider { TraceContext.current?.logMetadata ?? [:] }
}
