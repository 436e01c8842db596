#if Logging
import Logging
import RaftoralBase

extension RaftoralLogger {
    /// Writes to a logger of swift-log, at the level that its handler has at that time.
    public init(_ logger: Logger) {
        self.init(threshold: { Level(logger.logLevel) }) { record in
            logger.log(
                level: Logger.Level(record.level), "\(record.message)",
                metadata: record.metadata.mapValues { .string($0) }, file: record.file, function: record.function,
                line: record.line)
        }
    }

    static func loggingSystem(label: String, level: Level?) -> RaftoralLogger {
        var logger = Logger(label: label)
        if let level { logger.logLevel = Logger.Level(level) }
        return RaftoralLogger(logger)
    }
}

extension TraceContext {
    /// The trace in a log line, under the names that OpenTelemetry uses.
    public var logMetadata: Logger.Metadata { logFields.mapValues { .string($0) } }
}

extension RaftoralLogger.Level {
    fileprivate init(_ level: Logger.Level) {
        switch level {
        case .trace: self = .trace
        case .debug: self = .debug
        case .info: self = .info
        case .notice: self = .notice
        case .warning: self = .warning
        case .error: self = .error
        case .critical: self = .critical
        }
    }
}

extension Logger.Level {
    fileprivate init(_ level: RaftoralLogger.Level) {
        switch level {
        case .trace: self = .trace
        case .debug: self = .debug
        case .info: self = .info
        case .notice: self = .notice
        case .warning: self = .warning
        case .error: self = .error
        case .critical: self = .critical
        }
    }
}
#endif
