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
    @discardableResult
    package static func run(
        chain: ArchiveChain, target: ReplayTarget, out: String, replaces: Bool = false, machines: StateMachines,
        environment: Environment, limits: Limits, onEvent: @escaping (ReplayEvent) -> Void = { _ in }
    ) async throws(ArchiveError) -> Outcome {
        let disk = environment.disk
        if !replaces { try refuseExisting(out, disk) }
        return try await Replayer.temporary(chain, in: workDirectory(for: out), machines, environment, limits) {
            replayer throws(ArchiveError) in
            replayer.onEvent = onEvent
            let point = try await replayer.reach(target)
            try await replayer.flush()
            await replayer.close()
            let (path, info, schema) = (replayer.storePath, info(of: replayer, chain), machines.schema)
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

    private static func refuseExisting(_ out: String, _ disk: any Disk) throws(ArchiveError) {
        do throws(DiskError) { try disk.open(out, .readOnly).close() } catch {
            if error.kind == .notFound { return }
        }
        throw .refused("\(out) exists. Choose another name, or replace it with --force")
    }

    private static func info(of replayer: Replayer, _ chain: ArchiveChain) -> BackupInfo {
        guard var members = replayer.header?.members, let replicas = replayer.head?.metadata.confState else {
            invariantBroken("a replay that has reached its target has a state")
        }
        // The writer's membership may have lacked a node that had just joined, and whose proposals the state remembers.
        let proposers = (replayer.machine as? any ReplayedMachine)?.proposers ?? []
        let nodes = replicas.voters + replicas.votersOutgoing + replicas.learners + proposers
        members.removedNodeIDs += Set(nodes).subtracting(members.removedNodeIDs + members.members.map(\.nodeID))
            .ordered()
        return BackupInfo(
            clusterID: chain.clusterID, node: .none, program: Version.text, createdMilliseconds: replayer.milliseconds,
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
