import RaftoralWorkflows
import FoundationEssentials
import Glibc
import RaftoralArchive
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralNode

extension ArchiveCommand {
    struct Log: ProgramCommand {
        static let info = CommandInfo(
            name: "log", summary: "Print the commands in the archive, to find the entry of a mistake.",
            details: """
                It also shows commands that the cluster has refused. 'raftoral archive extract --before INDEX' writes the \
                state before one of them. A time is \(PastTime.forms).
                """)
        @Include var options: Options
        @Flag(
            help:
                "Show only deletions, terminations, resets, cancellations, batch jobs, deprecations and changes of a retention."
        )
        var destructive = false
        @Option(help: Help("The first time to show.", valueName: "time"), transform: PastTime.argument)
        var since: PastTime?
        @Option(help: Help("The last time to show.", valueName: "time"), transform: PastTime.argument)
        var until: PastTime?

        func run() throws {
            try options.run { chain, loop throws(ArchiveError) in
                let first = since?.milliseconds(by: loop.clock) ?? .min
                let last = until?.milliseconds(by: loop.clock) ?? .max
                guard first <= last else { throw .refused("--since is after --until. Swap them") }
                let (chains, progress) = (try await options.chains(beside: chain), ArchiveProgress(clock: loop.clock))
                let printer = RowPrinter(options.output)
                defer { printer.finish() }
                for own in chains where printer.hasReader {
                    if chains.count > 1 { printer.begin(own.group) }
                    try await LogScan(own, executor: loop).run(during: first...last) { item in
                        show(item, by: printer)
                    } shouldContinue: { point in
                        if destructive { progress.reach(point) }
                        return printer.hasReader
                    }
                }
            }
        }

        private func show(_ item: LogScan.Item, by printer: RowPrinter) {
            switch item {
            case .proposal(let point, let payload):
                guard let command = CommandSummary(payload, of: printer.group ?? GroupID(options.onlyGroup ?? 1)),
                    command.isDestructive || !destructive
                else { return }
                printer.print(command, at: point)
            case .damage(let cause): Console.error("! Entries are left out, because \(cause.escapingControls())")
            case .gap(let gap):
                Console.error("! The archive lacks the entries after \(gap.beforeGap) up to \(gap.end).")
            case .seal(let seal):
                Console.error("The log is sealed, and continues in --cluster \(seal.members.clusterID).")
            }
        }
    }
}

/// Prints a table or a JSON array row by row, because a log may not fit in memory.
private final class RowPrinter {
    private struct Row: Encodable {
        var index: UInt64
        var time: String
        var command: String
        var namespace: String
        var target: String
        var destructive: Bool
        var group: UInt64?
    }

    private static let widths = [10, 24, 24, 16, 0]

    private let format: OutputFormat
    private let encoder = JSONEncoder()
    /// The last element of the array has no comma, so each waits for the next.
    private var element: String?
    private(set) var group: GroupID?

    init(_ format: OutputFormat) {
        self.format = format
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        if format == .json { Console.out("[") } else { print(["INDEX", "TIME", "COMMAND", "NAMESPACE", "TARGET"]) }
    }

    /// False once a program such as `head` has closed the pipe.
    var hasReader: Bool {
        var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
        return poll(&output, 1, 0) <= 0
    }

    /// The next rows are of this one of several groups.
    func begin(_ group: GroupID) {
        self.group = group
        if format == .table { Console.out("Group \(group)") }
    }

    func print(_ command: CommandSummary, at point: ArchivePoint) {
        let row = Row(
            index: point.index.rawValue, time: ArchivePoint.text(point.milliseconds), command: command.name,
            namespace: command.namespace, target: command.target, destructive: command.isDestructive,
            group: group?.rawValue)
        guard format == .json else { return print(["\(row.index)", row.time, row.command, row.namespace, row.target]) }
        guard let text = try? encoder.encode(row) else { invariantBroken("texts and integers have a JSON form") }
        if let element { Console.show(element + ",") }
        element = "  " + String(decoding: text, as: UTF8.self)
    }

    func finish() {
        if let element { Console.show(element) }
        if format == .json { Console.out("]") }
    }

    private func print(_ cells: [String]) {
        let padded = zip(cells.map { $0.isEmpty ? "-" : $0 }, Self.widths).map { cell, width in
            cell + String(repeating: " ", count: max(0, width - cell.count))
        }
        Console.show(padded.joined(separator: "  "))
    }
}
