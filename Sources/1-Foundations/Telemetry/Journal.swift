import RaftoralLibC

/// The journal of systemd, which takes the priority of a line from its prefix: sd-daemon(3).
package enum Journal {
    /// A child process inherits the variable, so only the identity of the descriptor tells: systemd.exec(5).
    private static let isStandardError: Bool = {
        var file = stat()
        guard let stream = getenv("JOURNAL_STREAM"), fstat(STDERR_FILENO, &file) == 0 else { return false }
        return String(cString: stream) == "\(file.st_dev):\(file.st_ino)"
    }()

    /// What begins a line for standard error. It is empty unless that goes to the journal.
    package static func prefix(for level: RaftoralLogger.Level) -> String {
        guard isStandardError else { return "" }
        return switch level {
        case .trace, .debug: "<7>"
        case .info: "<6>"
        case .notice: "<5>"
        case .warning: "<4>"
        case .error: "<3>"
        case .critical: "<2>"
        }
    }

    /// The text with that prefix before each of its lines.
    package static func marked(_ text: String, as level: RaftoralLogger.Level) -> String {
        guard isStandardError else { return text }
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        return lines.map { prefix(for: level) + String($0) }.joined(separator: "\n")
    }
}
