import Glibc
import RaftoralBase
import RaftoralReactor
import RaftoralTelemetry

/// Lines for people: unbuffered, so that a line is there when what it tells has happened.
///
/// A command waits until its lines are read. A node does not: its lines go through `LineWriter`.
package enum Console {
    /// Set once, by `writeInBackground`, before another thread writes.
    nonisolated(unsafe) private static var writers: (out: LineWriter, error: LineWriter)?

    package static func out(_ line: String) { write(line, to: STDOUT_FILENO, as: .notice) }

    package static func error(_ line: String) { write(line, to: STDERR_FILENO, as: .notice) }

    /// For standard error. The journal of systemd gets the level as the priority of the lines.
    package static func error(_ text: String, level: RaftoralLogger.Level) { error(Journal.marked(text, as: level)) }

    /// A line with what users and workflows say.
    package static func show(_ line: String) { out(line.escapingControls()) }

    /// Bytes of a user and a line end: as they are, unless a terminal would obey them.
    static func data(_ bytes: [UInt8]) {
        if isatty(STDOUT_FILENO) != 0 {
            out(String(decoding: bytes, as: UTF8.self).escapingControls(keeping: ["\n", "\t"]))
        } else {
            _ = LineWriter.write(bytes + [UInt8(ascii: "\n")], to: STDOUT_FILENO)
        }
    }

    /// Asks the person at the terminal for a confirmation.
    package static func asks(_ purpose: String) -> Bool {
        out("Type yes \(purpose):")
        return readLine() == "yes"
    }

    /// Why a command failed. What users and workflows say may be in it.
    package static func fail(_ text: String) { error("✗ \(text.escapingControls(keeping: ["\n"]))", level: .error) }

    /// A line of which others decide how many there are.
    package static func log(_ line: String, level: RaftoralLogger.Level) {
        write(Journal.marked(line, as: level), to: STDERR_FILENO, as: .log)
    }

    private static func write(_ line: String, to descriptor: Int32, as kind: LineWriter.Kind) {
        if let writers {
            let writer = descriptor == STDOUT_FILENO ? writers.out : writers.error
            writer.write(line, to: descriptor, as: kind)
        } else {
            // When nobody reads any more, there is nothing better to do with the line.
            _ = LineWriter.write(Array((line + "\n").utf8), to: descriptor)
        }
    }

    /// From now on no line waits for its reader. `describeDropped` is the line that tells how many were dropped.
    package static func writeInBackground(
        limits: TelemetryLimits, metrics: MetricsRegistry, describeDropped: @escaping @Sendable (UInt64) -> String
    ) throws(ReactorError) {
        func writer(_ stream: String) throws(ReactorError) -> LineWriter {
            let dropped = metrics.counter(
                "raftoral_output_lines_dropped_total",
                help: "Lines of the program that were not written, because nobody read them in time.",
                labels: [("stream", stream)])
            return try LineWriter(limits: limits, dropped: dropped, describeDropped: describeDropped)
        }
        let error = try writer("stderr")
        // One writer keeps the order of lines that go to the same place.
        writers = (isOnePlace(STDOUT_FILENO, STDERR_FILENO) ? error : try writer("stdout"), error)
    }

    private static func isOnePlace(_ first: Int32, _ second: Int32) -> Bool {
        var (one, other) = (stat(), stat())
        guard fstat(first, &one) == 0, fstat(second, &other) == 0 else { return false }
        return one.st_dev == other.st_dev && one.st_ino == other.st_ino
    }

    /// Waits for the last lines to be read, but not for long.
    package static func flush() {
        writers?.error.flush()
        if let writers, writers.out !== writers.error { writers.out.flush() }
    }

    package static func json(_ value: some Encodable) {
        guard let text = try? EmbeddedJSON.text(of: value) else { return error("cannot write the response as JSON") }
        // White space between the parts of what users gave as JSON. Within texts it is escaped already.
        out(text.escapingControls(keeping: ["\n", "\r", "\t"]))
    }

    /// What a command that changes something says in the end.
    package static func answer(_ format: OutputFormat, _ view: some Encodable, _ line: String) {
        if format == .json { json(view) } else { show(line) }
    }

    /// Columns as wide as their widest cell, two spaces apart.
    package static func table(_ header: [String], _ rows: [[String]]) {
        let all = [header] + rows.map { row in row.map { $0.escapingControls() } }
        let widths = header.indices.map { column in all.map { $0[column].count }.max() ?? 0 }
        for row in all {
            let cells = zip(row, widths).map { cell, width in
                cell + String(repeating: " ", count: width - cell.count)
            }
            out(cells.joined(separator: "  ").trimmingTrailingSpaces)
        }
    }
}

extension String {
    fileprivate var trimmingTrailingSpaces: String {
        var text = self[...]
        while text.last == " " { text.removeLast() }
        return String(text)
    }
}
