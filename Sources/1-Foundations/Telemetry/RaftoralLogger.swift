import RaftoralBase

/// Takes the log lines of a node and of its workflows. It exists in every build, with or without swift-log.
///
/// ```swift
/// let log = RaftoralLogger(level: .warning) { record in print(record.text) }
/// try await withNode(configuration, workflows: Greet(), log: log) { node in … }
/// ```
public struct RaftoralLogger: Sendable {
    /// The details of a line, by their names.
    public typealias Metadata = [String: String]

    /// A function, because a handler of swift-log may change its level at any time.
    private let threshold: @Sendable () -> Level?
    private let write: @Sendable (Record) -> Void

    /// - Parameter threshold: returns the lowest level to write, or nil to write nothing.
    init(threshold: @escaping @Sendable () -> Level?, write: @escaping @Sendable (Record) -> Void) {
        self.threshold = threshold
        self.write = write
    }

    /// Passes each line of `level` or above to `write`.
    ///
    /// - Parameter write: runs on the thread that logs, so possibly on several at once. It must not block the node's loop.
    public init(level: Level = .info, write: @escaping @Sendable (Record) -> Void) {
        self.init(threshold: { level }, write: write)
    }

    /// Writes to swift-log's `LoggingSystem` with the package trait `Logging`, and to standard error without it.
    ///
    /// - Parameters:
    ///   - label: names the logger to `LoggingSystem`.
    ///   - level: the lowest level to write. The default is the level of swift-log's handler, or else `info`.
    public static func standard(label: String = "raftoral", level: Level? = nil) -> RaftoralLogger {
        #if Logging
        loggingSystem(label: label, level: level)
        #else
        standardError(level: level ?? .info)
        #endif
    }

    /// Writes nothing.
    public static let silent = RaftoralLogger(threshold: { nil }, write: { _ in })

    /// Whether it writes lines of this level.
    public func isEnabled(_ level: Level) -> Bool { threshold().map { $0 <= level } ?? false }

    /// Writes a line. The message and the metadata are evaluated only if the level is enabled.
    public func callAsFunction(
        _ level: Level, _ message: @autoclosure () -> String, _ metadata: @autoclosure () -> Metadata = [:],
        file: String = #fileID, function: String = #function, line: UInt = #line
    ) {
        guard isEnabled(level) else { return }
        write(
            Record(level: level, message: message(), metadata: metadata(), file: file, function: function, line: line))
    }

    /// A logger with the same level and destination, which changes each record, or drops it when `transform` returns nil.
    package func compactMap(_ transform: @escaping @Sendable (Record) -> Record?) -> RaftoralLogger {
        RaftoralLogger(threshold: threshold) { [write] in if let record = transform($0) { write(record) } }
    }
}

extension RaftoralLogger {
    /// The severity of a line, in ascending order.
    public enum Level: String, CaseIterable, Comparable, Sendable {
        case trace, debug, info, notice, warning, error, critical

        public static func < (left: Level, right: Level) -> Bool { left.rank < right.rank }

        private var rank: Int {
            switch self {
            case .trace: 0
            case .debug: 1
            case .info: 2
            case .notice: 3
            case .warning: 4
            case .error: 5
            case .critical: 6
            }
        }
    }

    /// One log line, and the place in the source code that wrote it.
    public struct Record: Sendable {
        public var level: Level
        public var message: String
        public var metadata: Metadata
        /// `Module/File.swift`, as in `#fileID`.
        public var file: String
        public var function: String
        public var line: UInt
    }
}

extension TraceContext {
    /// The trace in a log line, under the names that OpenTelemetry uses.
    package var logFields: RaftoralLogger.Metadata { ["trace_id": "\(traceID)", "span_id": "\(parentID)"] }
}
