import RaftoralBase

/// Log lines of which somebody else decides how many there are: each kind goes through the gate. `make check` sees to it
/// that the node writes no others. Confined to its loop.
package final class RateLimitedLogger {
    private let logger: RaftoralLogger
    private let clock: any Clock
    private var gate: LogRateLimiter
    /// What failed at its last attempt: the message, and the group that it is about.
    private var failing: Set<String> = []

    package init(_ logger: RaftoralLogger, clock: any Clock, limits: TelemetryLimits) {
        self.logger = logger
        self.clock = clock
        gate = LogRateLimiter(limits: limits)
    }

    /// The first line after some of its kind were held back tells how many.
    package func callAsFunction(
        _ level: RaftoralLogger.Level, _ message: StaticString,
        _ metadata: @autoclosure () -> RaftoralLogger.Metadata = [:]
    ) {
        guard logger.isEnabled(level), let heldBack = gate.admit(message, at: clock.now) else { return }
        var metadata = metadata()
        if heldBack > 0 { metadata["heldBack"] = "\(heldBack)" }
        logger(level, "\(message)", metadata)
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
            var metadata: RaftoralLogger.Metadata = ["error": "\(error)"]
            if let group { metadata["group"] = "\(group)" }
            self(.warning, failure, metadata)
        }
    }
}
