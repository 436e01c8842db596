import Logging
import RaftoralBase

/// Log lines of which somebody else decides how many there are: each kind goes through the gate. `make check` sees to it
/// that the node writes no others. Confined to its loop.
public final class RateLimitedLogger {
    private let logger: Logger
    private let clock: any Clock
    private var gate: LogRateLimiter
    /// What failed at its last attempt: the message, and the group that it is about.
    private var failing: Set<String> = []

    public init(_ logger: Logger, clock: any Clock, limits: TelemetryLimits) {
        self.logger = logger
        self.clock = clock
        gate = LogRateLimiter(limits: limits)
    }

    /// The first line after some of its kind were held back tells how many.
    public func callAsFunction(
        _ level: Logger.Level, _ message: StaticString, _ metadata: @autoclosure () -> Logger.Metadata = [:]
    ) {
        guard logger.logLevel <= level, let heldBack = gate.admit(message, at: clock.now) else { return }
        var metadata = metadata()
        if heldBack > 0 { metadata["heldBack"] = "\(heldBack)" }
        logger.log(level: level, "\(message)", metadata: metadata)
    }

    /// The result of something that is tried again until it succeeds. Only the first failure after a success is logged.
    package func attempted(
        _ result: Result<some Any, some Error>, _ failure: StaticString, of group: GroupID? = nil
    ) {
        let attempt = group.map { "\(failure) \($0)" } ?? "\(failure)"
        switch result {
        case .success: failing.remove(attempt)
        case .failure(let error):
            guard failing.insert(attempt).inserted else { return }
            var metadata: Logger.Metadata = ["error": "\(error)"]
            if let group { metadata["group"] = "\(group)" }
            self(.warning, failure, metadata)
        }
    }
}

extension TraceContext {
    /// As log lines name it: what OpenTelemetry calls the fields, too.
    public var logMetadata: Logger.Metadata { ["trace_id": "\(traceID)", "span_id": "\(parentID)"] }
}
