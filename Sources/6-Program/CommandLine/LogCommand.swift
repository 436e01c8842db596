import Raftoral
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster
import RaftoralReactor
import RaftoralStorage

/// Looks into the log of a node that is stopped. Changes nothing.
struct LogCommand: NamedCommand {
    static let info = CommandInfo(
        name: "log", summary: "Check and print the log of a stopped node.",
        subcommands: [Verify.self, Dump.self])

    struct Target: ArgumentGroup {
        @Argument(help: "The data directory of a node, or the directory of a log.")
        var directory: String

        /// Runs `body` with the directory that has the segments, while no node uses it.
        func inspect(_ body: (_ log: String, _ disk: any Disk) throws(StorageError) -> Void) throws {
            let disk = FileDisk()
            do throws(StorageError) {
                try LogInspector.withLog(in: directory, disk: disk) { log throws(StorageError) in try body(log, disk) }
            } catch {
                Console.error("✗ \(error)")
                throw ExitCode(1)
            }
        }
    }

    struct Verify: ProgramCommand {
        static let info = CommandInfo(
            name: "verify",
            summary:
                "Check the log and every page of the state stores. If one is damaged, exit with 1 and name the file.")
        @Include var target: Target

        func run() throws {
            var problem: NodeError?
            try target.inspect { log, disk throws(StorageError) in
                let report = try LogInspector.verify(directory: log, disk: disk)
                do throws(NodeError) { try checkNode(log, disk) } catch {
                    problem = error
                    return
                }
                Console.out("✓ \(log) is whole")
                Console.out(
                    "  \(counted(report.segmentCount, "segment")), \(counted(report.batchCount, "batch", plural: "batches")), \(counted(report.recordCount, "record")), "
                        + "\(counted(report.entryCount, "entry", plural: "entries")), \(report.byteCount) bytes")
                if let torn = report.torn {
                    Console.out(
                        "  a write was cut short at bytes \(torn.from) to \(torn.to) of \(torn.file): "
                            + "it was never acknowledged, and the next start removes it")
                } else if report.isClosed {
                    Console.out("  the node was shut down cleanly")
                }
            }
            guard let problem else { return }
            Console.error("✗ \(problem)")
            throw ExitCode(1)
        }

        /// What belongs to the log in the data directory of a node.
        private func checkNode(_ log: String, _ disk: any Disk) throws(NodeError) {
            if log != target.directory {
                _ = try DataCheck.verify(target.directory, machines: Node.machines(), disk: disk)
            }
        }
    }

    struct Dump: ProgramCommand {
        static let info = CommandInfo(
            name: "dump", summary: "Print every record: segment, offset, group, kind, index, term, bytes.")
        @Include var target: Target

        func run() throws {
            try target.inspect { log, disk throws(StorageError) in
                var segment = ""
                try LogInspector.dump(directory: log, disk: disk) { item in
                    if item.file != segment {
                        segment = item.file
                        Console.out(segment)
                    }
                    Console.out(Self.line(item))
                }
            }
        }

        private static func line(_ item: LogInspector.Item) -> String {
            let what =
                switch item.kind {
                case .entry: "entry \(item.index) term \(item.term)"
                case .hardState: "hard state: term \(item.term), committed up to \(item.index)"
                case .snapshot: "snapshot at \(item.index) term \(item.term)"
                case .compacted: "compacted up to \(item.index) term \(item.term)"
                case .groupState: "state so far: log up to \(item.index) term \(item.term)"
                }
            return "  \(item.offset)  group \(item.group)  \(what)  \(item.byteCount) bytes"
        }
    }
}
