import RaftoralArchive
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralObjectStores
import RaftoralReactor

/// The archive that a command reads. The flags have the names of a node's, so its settings apply.
struct ArchiveLocation: ArgumentGroup {
    @Option(help: Help("s3://BUCKET/PREFIX, or a folder.", valueName: "location"))
    var archive: String

    @Option(help: Help("The keys of the archive, one on each line.", valueName: "file"), completion: .file)
    var archiveKeyFile: String?

    @Flag(help: "Accept objects that are not encrypted.")
    var archivePlain = false

    @Option(
        help: Help("The cluster, if the archive has several. Default: the newest successor.", valueName: "id"))
    var cluster: String?

    func validate() throws {
        guard archiveKeyFile == nil, !archivePlain else { return }
        throw UsageError("Give --archive-key-file FILE, or --archive-plain if the archive is not encrypted.")
    }

    func store(on loop: EventLoop, awaitsCredentials: Bool = false) throws(ArchiveError) -> any ObjectStore {
        do { return try ObjectStores.open(archive, on: loop, awaitsCredentials: awaitsCredentials) } catch {
            throw .store(error)
        }
    }

    func keys() throws(ArchiveError) -> ArchiveKeys {
        try ArchiveKeys(file: archiveKeyFile, acceptsPlain: archivePlain, disk: FileDisk())
    }

    /// The chain repeats a request for a few seconds while the store is unavailable.
    /// - Parameter cluster: overrides `--cluster`.
    func open(on loop: EventLoop, cluster: String? = nil) async throws(ArchiveError) -> ArchiveChain {
        let progress = ArchiveProgress(clock: loop.clock)
        let store = RetryingStore(try store(on: loop), clock: loop.clock) { progress.show("trying again: \($0)") }
        return try await ArchiveChain.choose(cluster ?? self.cluster, in: store, keys: try keys(), work: loop.work)
    }
}
