import RaftoralArchive
import RaftoralBase
import RaftoralCluster
import RaftoralObjectStores
import RaftoralReactor
import RaftoralTelemetry

/// Finds at the start what would otherwise fail with the first upload. Confined to the loop.
final class ArchiveSetup {
    /// A node waits for so long for its archive when it starts. A store that is down must not keep the cluster down.
    private static let archiveProbeTimeout = Nanoseconds.seconds(5)

    private let store: any ObjectStore
    private let keys: ArchiveKeys
    private var isProbed = false

    private init(_ store: any ObjectStore, _ keys: ArchiveKeys) { (self.store, self.keys) = (store, keys) }

    static func open(for node: NodeConfiguration, on loop: EventLoop, disk: any Disk, logger: RaftoralLogger)
        async throws -> LoopOwned<ArchiveSetup>?
    {
        guard let configuration = node.archive else { return nil }
        // A deleted bucket or expired credentials must not cost a cluster its majority, one restart after the other.
        let isMember = node.hasData(on: disk)
        if let problem = configuration.problem { throw ArchiveError.refused(problem) }
        let keys = try ArchiveKeys(file: configuration.keyFile, acceptsPlain: configuration.isPlain, disk: FileDisk())
        return try await loop.hop { () -> Result<LoopOwned<ArchiveSetup>, ArchiveError> in
            do throws(ObjectStoreError) {
                let setup = ArchiveSetup(
                    try ObjectStores.open(configuration.location, on: loop, awaitsCredentials: isMember), keys)
                if configuration.location.lowercased().hasPrefix("s3://"),
                    configuration.location.dropFirst(5).contains("//")
                {
                    logger(
                        .warning, "--archive has a double slash, which counts as one",
                        ["location": "\(setup.store.location)"])
                }
                setup.isProbed = configuration.isProbed
                if !setup.isProbed, let failure = await setup.probe(on: loop), failure.kind != .unavailable {
                    guard isMember, failure.kind == .refused else { throw failure }
                    logger(.error, "cannot use the archive", ["reason": "\(failure)"])
                }
                return .success(LoopOwned(setup, by: loop))
            } catch {
                return .failure(.refused("Cannot use --archive: \(error)"))
            }
        }.get()
    }

    func start(in cluster: Cluster) { Archiver.start(in: cluster, store: store, keys: keys, isProbed: isProbed) }

    /// Empty nodes whose archive has a cluster have lost all their disks, and must not hide that behind a new cluster.
    func obstacleToFounding() async -> String? {
        do {
            return try await ArchiveChain.clusterIDs(in: store).first.map {
                "all peers are empty, but \(store.location) has the archive of cluster \($0). Restore it "
                    + "(docs/operating/disaster-recovery.md), or give another --archive for a new cluster"
            }
        } catch {
            return "cannot tell whether the archive has a cluster already: \(error)"
        }
    }

    private func probe(on loop: EventLoop) async -> ObjectStoreError? {
        let failure = Promise<ObjectStoreError?>()
        let timer = loop.clock.schedule(after: Self.archiveProbeTimeout) { failure.fulfill(nil) }
        defer { timer.cancel() }
        let bound = LoopBound(self, to: loop)
        loop.start {
            do throws(ObjectStoreError) {
                try await StoreProbe.run(bound.value.store, id: .random(in: .min ... .max))
                bound.value.isProbed = true
                failure.fulfill(nil)
            } catch {
                failure.fulfill(error)
            }
        }
        return await failure.wait()
    }
}

extension NodeConfiguration {
    /// A node or a standby has run with these settings before, so what fails now is rather an outage than a mistake.
    func hasData(on disk: any Disk) -> Bool {
        (try? disk.list(dataDirectory))?.contains { ["identity", "state"].contains($0) } ?? false
    }
}
