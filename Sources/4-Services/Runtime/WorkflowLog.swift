import RaftoralBase
import RaftoralTelemetry

extension WorkflowContext {
    /// The node's logger, for lines of the workflow's code and of its steps: `context.log(.info, "paid", ["order": id])`.
    ///
    /// Each line names the workflow, its type, the run and its trace. A replay does not repeat lines.
    public var log: RaftoralLogger {
        // A replay still evaluates the message, which may call the context.
        run.scheduler.logger.compactMap { [self] record in
            guard !isReplaying else { return nil }
            var record = record
            record.metadata.merge(logFields) { own, _ in own }
            if let trace { record.metadata.merge(trace.logFields) { own, _ in own } }
            return record
        }
    }

    package var logFields: RaftoralLogger.Metadata {
        ["workflow": workflowID, "type": workflowType, "run": "\(runID)"]
    }
}
