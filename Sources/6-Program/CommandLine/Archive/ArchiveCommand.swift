import RaftoralArchive
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster
import RaftoralReactor

extension Cut.Choice: RaftoralClientCommands.Choice {}

struct ArchiveCommand: NamedCommand {
    static let info = CommandInfo(
        name: "archive", summary: "Show and check an archive, and make a backup of any time in it.",
        details: "These commands read the bucket or the folder. Only 'image' calls a node.",
        subcommands: [List.self, Log.self, Extract.self, Verify.self, Prune.self, ArchiveImageCommand.self])

    struct Options: ArgumentGroup {
        @Include var location: ArchiveLocation
        @Option("--output -o", help: "The output format.") var output: OutputFormat = .table
        @Option(help: Help("Only this workflow group. Default: all groups.", valueName: "id"))
        var onlyGroup: UInt64?
        @Include var file: ConfigOption

        /// The chains that the command is for, of the cluster whose first chain is given.
        func chains(beside first: ArchiveChain) async throws(ArchiveError) -> [ArchiveChain] {
            let groups = try await first.listedGroups()
            guard let onlyGroup else { return groups.map(first.chain(ofGroup:)) }
            guard groups.contains(GroupID(onlyGroup)) else {
                let ids = groups.map(\.description).joined(separator: ", ")
                throw .refused("the archive of cluster \(first.clusterID) has no group \(onlyGroup). It has \(ids)")
            }
            return [first.chain(ofGroup: GroupID(onlyGroup))]
        }

        /// Runs `body` on a loop of its own, and prints why it has failed.
        func run(_ body: @escaping (ArchiveChain, EventLoop) async throws(ArchiveError) -> Void) throws {
            var failure: ArchiveError?
            try OfflineCommand.run { loop throws(NodeError) in
                do throws(ArchiveError) { try await body(try await location.open(on: loop), loop) } catch {
                    failure = error
                }
                return nil
            }
            guard let failure else { return }
            var (text, exit) = (failure.description, ClientExit.failed)
            switch failure {
            // The advice in the description of a `StorageError` is for a node.
            case .storage(.noSpace(let error)): text = "\(error): \(error.shortage.remedy), or choose another disk"
            case .storage(.disk(let error)): text = "\(error). Check the path and its disk"
            case .store(let error) where error.kind == .unavailable: exit = .unavailable
            default: break
            }
            Console.fail(text)
            throw ExitCode(exit.rawValue)
        }
    }

    /// An `ArchivePoint` in JSON.
    struct PointView: Encodable {
        let index: UInt64
        let time: String

        init(_ point: ArchivePoint) { (index, time) = (point.index.rawValue, ArchivePoint.text(point.milliseconds)) }
    }
}
