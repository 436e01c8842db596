import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages

/// How a workflow starts. Runs that continue it as new keep all of this but the delay.
///
/// A child can have all but `terminatesRunning`.
public struct StartOptions: Sendable {
    /// Whether a workflow id whose last run has ended may start again.
    public enum IDReuse: Sendable {
        case allow
        /// Only if that run has failed, has timed out, or was cancelled or terminated.
        case unlessCompleted
        case reject
    }

    /// The place of the workflow's activities in their task queues. Its children inherit it.
    public struct Priority: Sendable {
        /// From 1, the most urgent. 0: the default.
        public var key: Int
        /// Names the tenant or other group that shares the workers with others.
        public var fairnessKey: String
        /// The share of that group. 0: the default.
        public var fairnessWeight: Float

        public init(key: Int = 0, fairnessKey: String = "", fairnessWeight: Float = 0) {
            (self.key, self.fairnessKey, self.fairnessWeight) = (key, fairnessKey, fairnessWeight)
        }
    }

    /// Of the workflow with all its runs, after the delay. Then it is cancelled, so its sagas undo, and it ends as timed out.
    public var timeout: Duration?
    /// Likewise, of each run.
    public var runTimeout: Duration?
    /// Before the code begins. An update ends it early.
    public var delay: Duration?
    /// Nil: the id runs once. A start with the same type and input gets that run, and any other one is refused. A child with
    /// another type or input stalls its parent.
    public var idReuse: IDReuse?
    /// A running workflow of the id is terminated, and the new one starts in the same step.
    public var terminatesRunning: Bool
    /// Values for readers of the run: `memo(_:as:)`.
    public var memo: [String: any Encodable & Sendable]
    /// Values for filters: texts, numbers, booleans, dates, and lists of texts. No codec is applied to them.
    public var searchAttributes: [String: any Encodable & Sendable]
    public var priority: Priority

    public init(
        timeout: Duration? = nil, runTimeout: Duration? = nil, delay: Duration? = nil, idReuse: IDReuse? = nil,
        terminatesRunning: Bool = false,
        memo: [String: any Encodable & Sendable] = [:], searchAttributes: [String: any Encodable & Sendable] = [:],
        priority: Priority = Priority()
    ) {
        (self.timeout, self.runTimeout, self.delay, self.idReuse) = (timeout, runTimeout, delay, idReuse)
        self.terminatesRunning = terminatesRunning
        (self.memo, self.searchAttributes, self.priority) = (memo, searchAttributes, priority)
    }
}

extension RunOptions {
    /// Nil when all are defaults.
    /// `memo` and `searchAttributes` are those of the options, encoded.
    package init?(_ options: StartOptions, memo: [String: Payload], searchAttributes: [String: Payload]) {
        self.init(
            timeoutMilliseconds: options.timeout.map { max(1, $0.milliseconds) } ?? 0,
            runTimeoutMilliseconds: options.runTimeout.map { max(1, $0.milliseconds) } ?? 0,
            delayMilliseconds: options.delay?.milliseconds ?? 0,
            idConflict: options.terminatesRunning ? .terminateExisting : .fail, memo: memo,
            searchAttributes: searchAttributes,
            priorityKey: Int32(clamping: options.priority.key), fairnessKey: options.priority.fairnessKey,
            fairnessWeight: options.priority.fairnessWeight)
        switch options.idReuse {
        // Nodes below protocol level 11 know only this value, so the caller sets `allow` where the two differ.
        case nil, .allow: idReuse = .unspecified
        case .unlessCompleted: idReuse = .unlessCompleted
        case .reject: idReuse = .reject
        }
        if self == RunOptions() { return nil }
    }
}

extension JSON {
    package static func encode(searchAttribute value: any Encodable & Sendable) throws -> Payload {
        if let date = value as? Date { return try encode(date.rfc3339) }
        return try encode(value)
    }
}

extension Date {
    package var rfc3339: String { ISO8601FormatStyle(includingFractionalSeconds: true).format(self) }
}
