import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRaft
import RaftoralStorage

/// Makes an ordinary backup of a state in an archive.
package enum Extraction {
    package struct Outcome: Sendable {
        package var point: ArchivePoint
        package var byteCount: UInt64
    }

    /// It is beside the backup, so that the finished file is moved and not copied.
    package static func workDirectory(for out: String) -> String { out + ".extracting" }

    /// The file appears whole or not at all. Its work directory is empty afterwards. The caller keeps other processes out of it.
    /// - Parameter cut: the state of all groups that the file belongs to.
    @discardableResult
    package static func run(
        chain: ArchiveChain, target: ReplayTarget, out: String, replaces: Bool = false, of cut: Cut? = nil,
        workingIn directory: String? = nil, machines: StateMachines,
        environment: Environment, limits: Limits, onEvent: @escaping (ReplayEvent) -> Void = { _ in }
    ) async throws(ArchiveError) -> Outcome {
        let disk = environment.disk
        if !replaces { try refuseExisting(out, disk) }
        return try await Replayer.temporary(
            chain, in: directory ?? workDirectory(for: out), machines, environment, limits
        ) {
            replayer throws(ArchiveError) in
            replayer.onEvent = onEvent
            let point = try await replayer.reach(target)
            if let time = replayer.machine?.newestTime, time.log - time.workflows >= 2_000 {
                onEvent(.lead(milliseconds: time.log - time.workflows))
            }
            try await replayer.flush()
            await replayer.close()
            let (path, info, schema) = (replayer.storePath, info(of: replayer, chain, cut), machines.schema)
            let byteCount = try await onLocalDisk { () throws(StorageError) in
                try await environment.work.run { () throws(StorageError) -> UInt64 in
                    try BackupFile.make(of: path, info: info, schema: schema, disk: disk)
                    return try StateFiles.byteCount(of: path, disk)
                }
            }
            if !replaces { try refuseExisting(out, disk) }
            do throws(DiskError) {
                try disk.rename(path, to: out)
                try disk.synchronizeDirectory(parentDirectory(of: out))
            } catch {
                throw ArchiveError(error)
            }
            return Outcome(point: point, byteCount: byteCount)
        }
    }

    /// Writes the backup of several groups into a folder that exists, one group after the other. Returns the size of its files.
    /// - Parameter directory: for the replays, on the same file system.
    package static func run(
        _ cut: Cut, of first: ArchiveChain, into folder: String, replaces: Bool, workingIn directory: String,
        machines: StateMachines, environment: Environment, limits: Limits, willBegin: (Cut.Position) -> Void,
        onEvent: @escaping (ReplayEvent) -> Void
    ) async throws(ArchiveError) -> UInt64 {
        let disk = environment.disk
        if !replaces, (try? BackupManifest.load(from: folder, disk: disk)) != nil {
            throw .refused("\(folder) has a backup. Choose another name, or replace it with --force")
        }
        try await onLocalDisk { () throws(StorageError) in try BackupManifest.prepare(folder, disk: disk) }
        let manifest = BackupManifest(
            clusterID: first.clusterID, milliseconds: cut.header.lastMilliseconds,
            directory: cut.header.members.encoded(),
            parts: cut.positions.map { BackupManifest.Part(group: $0.group, index: $0.point.index) })
        var byteCount: UInt64 = 0
        do throws(ArchiveError) {
            for position in cut.positions {
                willBegin(position)
                let made = try await run(
                    chain: first.chain(ofGroup: position.group), target: .index(position.point.index),
                    out: manifest.stagedPath(of: position.group, in: folder), replaces: true, of: cut,
                    workingIn: directory,
                    machines: machines, environment: environment, limits: limits, onEvent: onEvent)
                byteCount += made.byteCount
            }
        } catch {
            for part in manifest.parts { try? disk.remove(manifest.stagedPath(of: part.group, in: folder)) }
            throw error
        }
        try await onLocalDisk { () throws(StorageError) in try manifest.complete(in: folder, disk: disk) }
        return byteCount
    }

    private static func refuseExisting(_ out: String, _ disk: any Disk) throws(ArchiveError) {
        do throws(DiskError) { try disk.open(out, .readOnly).close() } catch {
            if error.kind == .notFound { return }
        }
        throw .refused("\(out) exists. Choose another name, or replace it with --force")
    }

    private static func info(of replayer: Replayer, _ chain: ArchiveChain, _ cut: Cut?) -> BackupInfo {
        guard var members = (cut?.header ?? replayer.header)?.members, let replicas = replayer.head?.metadata.confState
        else {
            invariantBroken("a replay that has reached its target has a state")
        }
        // The writer's membership may have lacked a node that had just joined, and whose proposals the state remembers.
        let proposers = (replayer.machine as? any ReplayedMachine)?.proposers ?? []
        let nodes = replicas.voters + replicas.votersOutgoing + replicas.learners + proposers
        members.removedNodeIDs += Set(nodes).subtracting(members.removedNodeIDs + members.members.map(\.nodeID))
            .ordered()
        return BackupInfo(
            clusterID: chain.clusterID, node: .none, program: Version.text,
            createdMilliseconds: cut?.header.lastMilliseconds ?? replayer.milliseconds,
            directory: members.encoded())
    }
}

extension Replayer {
    /// Gives `body` a replayer without a state, and removes its files afterwards.
    static func temporary<Value>(
        _ chain: ArchiveChain, in directory: String, _ machines: StateMachines, _ environment: Environment,
        _ limits: Limits, body: (Replayer) async throws(ArchiveError) -> Value
    ) async throws(ArchiveError) -> Value {
        // A store that a crash has left may be beyond the target.
        do throws(DiskError) { try removeFiles(in: directory, environment.disk) } catch {
            guard error.kind == .notFound else { throw ArchiveError(error) }
        }
        let replayer = Replayer(
            chain: chain, directory: directory, machines: machines, environment: environment, limits: limits)
        let result: Result<Value, ArchiveError>
        do throws(ArchiveError) { result = .success(try await body(replayer)) } catch { result = .failure(error) }
        await replayer.close()
        try? removeFiles(in: directory, environment.disk)
        return try result.get()
    }

    /// Removes only the files that a replayer makes.
    package static func removeFiles(
        in directory: String, _ disk: any Disk, of isMeant: (GroupID) -> Bool = { _ in true }
    ) throws(DiskError) {
        for name in try disk.list(directory) {
            guard let number = UInt64(name.prefix { $0.isNumber }), number > 0, isMeant(GroupID(number)),
                name.hasPrefix("\(number)\(StateStore.suffix)") || name.hasPrefix("\(number)-")
            else { continue }
            try disk.remove("\(directory)/\(name)")
        }
    }

    /// As `advance`, but refuses a target after the end of the chain.
    func reach(_ target: ReplayTarget) async throws(ArchiveError) -> ArchivePoint {
        let stop = try await advance(to: target)
        let point = ArchivePoint(index: index, milliseconds: milliseconds)
        if case .target = stop { return point }
        guard target == .end || target.isAt(point) else { throw .tooLate(target, after: point) }
        return point
    }
}
