import RaftoralBase
import RaftoralMessages
import RaftoralStorage

/// Makes a data directory of a new cluster's first node out of a backup.
public enum ClusterRestore {
    package struct Outcome {
        package let identity: NodeIdentity
        package let info: BackupInfo
        /// With the state of the backup.
        package let machine: any StateMachine
    }

    /// After a failure or a crash the directory is one that nobody has used, and this can be tried again. Reading blocks.
    /// - Parameter amend: may change the state of the backup before it becomes that of the new cluster.
    package static func restore(
        _ file: String, into path: String, address: HostPort, machines: StateMachines, disk: any Disk, work: any Work,
        randomSeed: UInt64,
        limits: Limits = Limits(), report: (String) -> Void = { _ in }, amend: (any StateMachine) -> Void = { _ in }
    ) async throws(NodeError) -> Outcome {
        let directory = try onStorage { () throws(StorageError) in try DataDirectory.open(path, disk: disk) }
        defer { directory.close() }
        if let identity = directory.identity, !identity.groups.isEmpty {
            throw .cannotUseBackup(
                file: file, reason: "\(path) holds node \(identity.nodeID) of cluster \(identity.clusterID)")
        }
        var random = SeededRandom(seed: randomSeed)
        let group = GroupID.firstWorkflows
        defer { try? directory.dropBackups() }
        let copy = try copy(file, directory, machines.schema, report)
        report("checking every page of the backup")
        let (state, info) = try read(file, copy, group, machines.schema, disk)
        let machine = machines.make(group)
        let old: MembershipState
        do {
            defer { state.database.close() }
            machine.take(try machine.preparation(state))
            old = try MembershipState(decoding: info.directory)
        } catch {
            throw .cannotUseBackup(file: file, reason: "\(error)")
        }
        guard old.groupIDs == [.membership, group],
            let (new, members) = NewCluster.successor(
                of: old, address: address, &random)
        else { throw .cannotUseBackup(file: file, reason: "its cluster has other groups, or all node ids are spent") }
        amend(machine)
        let head = state.head.metadata
        let cluster = NewCluster(
            identity: new,
            groups: [
                .init(
                    id: .membership, position: LogPoint(index: 1, term: 1), digest: 0,
                    machine: MembershipMachine(members)),
                .init(
                    id: group, position: LogPoint(index: head.index + 1, term: head.term + 1),
                    digest: state.head.digest, machine: machine),
            ])
        // Of nobody until all is there: a crash in between leads here again.
        var nobody = new
        nobody.groups = []
        try onStorage { () throws(StorageError) in try directory.saveIdentity(nobody) }
        let next = try onStorage { () throws(StorageError) in try directory.prepareNextData() }
        // The runs stay in the file.
        try onStorage { () throws(StorageError) in
            try BackupFile.makeStore(of: copy, group: group, in: next.statePath, schema: machines.schema, disk: disk)
        }
        try await cluster.write(to: next, schema: machines.schema, disk: disk, work: work, limits: limits)
        try onStorage { () throws(StorageError) in try directory.use(next, as: new) }
        return Outcome(identity: new, info: info, machine: machine)
    }

    /// SQLite may write to what it opens.
    private static func copy(
        _ file: String, _ directory: DataDirectory, _ schema: StateSchema, _ report: (String) -> Void
    ) throws(NodeError)
        -> String
    {
        do throws(StorageError) {
            return try directory.copyBackup(file, schema: schema) { report("copying the backup: \($0) %") }
        } catch {
            throw cannotUse(file, error)
        }
    }

    private static func read(
        _ file: String, _ copy: String, _ group: GroupID, _ schema: StateSchema, _ disk: any Disk
    ) throws(NodeError) -> (StoredState, BackupInfo) {
        do throws(StorageError) {
            return try BackupFile.read(copy, group: group, schema: schema, disk: disk)
        } catch {
            throw cannotUse(file, error)
        }
    }

    private static func cannotUse(_ file: String, _ error: StorageError) -> NodeError {
        switch error {
        case .damaged(_, let offset, let reason):
            .cannotUseBackup(file: file, reason: "it is damaged at byte \(offset): \(reason)")
        case .newerVersion(_, let found, let known):
            .storage(.newerVersion(file: file, found: found, known: known))
        default: .storage(error)
        }
    }
}
