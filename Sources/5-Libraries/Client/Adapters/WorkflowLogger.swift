#if Logging
import Logging
import RaftoralRuntime

extension WorkflowContext {
    /// For lines of the workflow's code. They name the workflow and the run, and appear once for each execution of the code: what a
    /// replay repeats is not logged again.
    public var logger: Logger {
        var logger = Logger(label: "raftoral.workflow") { label in
            ReplayAwareHandler(base: Logger(label: label), context: self)
        }
        for (key, value) in logFields { logger[metadataKey: key] = .string(value) }
        return logger
    }
}

/// Drops what a run that is replayed has logged before.
private struct ReplayAwareHandler: LogHandler {
    var base: Logger
    let context: WorkflowContext

    var logLevel: Logger.Level {
        get { base.logLevel }
        set { base.logLevel = newValue }
    }

    var metadata: Logger.Metadata {
        get { base.handler.metadata }
        set { base.handler.metadata = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { base[metadataKey: key] }
        set { base[metadataKey: key] = newValue }
    }

    func log(event: LogEvent) {
        guard !context.isReplaying else { return }
        base.handler.log(event: event)
    }
}

extension Logger.MetadataProvider {
    /// Adds the trace of the run whose code logs: for `LoggingSystem.bootstrap(_:metadataProvider:)`.
    public static let workflowTrace = Logger.MetadataProvider { TraceContext.current?.logMetadata ?? [:] }
}
#endif
