import RaftoralBase
import RaftoralLibC

extension RaftoralLogger {
    /// Writes each line of `level` or above to standard error: the time in UTC, then `Record.text`.
    public static func standardError(level: Level = .info) -> RaftoralLogger {
        RaftoralLogger(level: level) { record in
            var now = timespec()
            clock_gettime(CLOCK_REALTIME, &now)
            let fraction = "." + (now.tv_nsec / 1_000_000).padded(to: 3)
            let time = CivilDate.text(seconds: Int64(now.tv_sec), fraction: fraction)
            writeToStandardError("\(Journal.prefix(for: record.level))\(time) \(record.text)\n")
        }
    }

    /// The text form of a line, without its time.
    package static func text(_ level: Level, _ message: String, _ metadata: Metadata) -> String {
        let pairs = metadata.ordered { $0.key < $1.key }.map { " \(quoted($0.key))=\(quoted($0.value))" }
        return "\(level.rawValue) \(message.escapingControls())\(pairs.joined())"
    }

    private static func quoted(_ value: String) -> String {
        let isPlain = !value.isEmpty && value.allSatisfy { !$0.isWhitespace && $0 != "\"" && $0 != "=" }
        return isPlain ? value.escapingControls() : "\"" + value.replacing("\"", with: "\\\"").escapingControls() + "\""
    }

    /// A long line takes several writes, which those of other threads must not interrupt.
    private static let standardErrorLock = Lock()

    private static func writeToStandardError(_ line: String) {
        standardErrorLock.withLock {
            var rest = Array(line.utf8)[...]
            while !rest.isEmpty {
                let count = rest.withUnsafeBytes { RaftoralLibC.write(STDERR_FILENO, $0.baseAddress, $0.count) }
                if count < 0, errno == EINTR { continue }
                guard count > 0 else { return }
                rest.removeFirst(count)
            }
        }
    }
}

extension RaftoralLogger.Record {
    /// The level, the message and the sorted metadata: `warning cannot use the archive reason="no bucket"`. Control characters
    /// are escaped, so the text is always one line.
    public var text: String { RaftoralLogger.text(level, message, metadata) }
}
