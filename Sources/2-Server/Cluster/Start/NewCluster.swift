import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage

/// A cluster of one node that continues from a state which another cluster had: what a recovery and a restore make. Without
/// group 0, it is the first node of one group in a cluster that runs.
struct NewCluster {
    struct Group {
        var id: GroupID
        /// The first index and term of the new cluster. Above all that the state was made of.
        var position: LogPoint
        var digest: UInt64
        var machine: any StateMachine
        /// The last entry that the state has.
        var last: LogIndex = 0
    }

    var identity: NodeIdentity
    var groups: [Group]
    /// The cluster, if the state may be older than that of its other groups.
    var laterMembership: MembershipState?
    /// False if the state has no work, or if a member may not know how to hold it.
    var holdsWork = false

    /// An unused directory belongs to no node until all is written, so the command can be repeated after a crash.
    func prepare(_ directory: DataDirectory) throws(NodeError) -> DataDirectory.NextData {
        var nobody = identity
        nobody.groups = []
        return try onStorage { () throws(StorageError) in
            try directory.saveIdentity(nobody)
            return try directory.prepareNextData()
        }
    }

    /// Writes the groups' state stores and their log durably. A store that exists keeps the ended runs that no machine has.
    func write(to data: DataDirectory.NextData, schema: StateSchema, disk: any Disk, work: any Work, limits: Limits)
        async throws(NodeError)
    {
        let (log, _) = try onStorage { () throws(StorageError) in
            try DurableLog.open(directory: data.logPath, disk: disk, work: work, limits: limits.log)
        }
        do throws(NodeError) {
            for group in groups {
                group.machine.didRewind(to: group.position.index)
                if holdsWork { group.machine.holdWork(before: group.position.index) }
                group.machine.didSkip(indexCount: group.position.index.rawValue - group.last.rawValue - 1)
                if let shards = laterMembership?.lastShards(of: group.id), !shards.isEmpty {
                    group.machine.replaceLostShards(shards, of: group.id, at: group.position.index)
                }
                let metadata = SnapshotMetadata(
                    index: group.position.index, term: group.position.term,
                    confState: ConfState(voters: [identity.nodeID]))
                try onStorage { () throws(StorageError) in
                    let store = try StateStore(
                        group.id, directory: data.statePath, schema: schema, disk: disk, work: work,
                        limits: limits.state)
                    defer { store.close() }
                    try store.begin(with: group.machine.firstBatch(StateHead(metadata: metadata, digest: group.digest)))
                }
                try await log.restart(
                    group.id, after: metadata, HardState(term: metadata.term, vote: .none, commit: metadata.index))
            }
        } catch {
            await log.closeInOrder()
            throw error
        }
        await log.closeInOrder()
    }
}

extension DurableLog {
    /// Records durably that the group's log continues after a stored state.
    func restart(_ group: GroupID, after metadata: SnapshotMetadata, _ hardState: HardState) async throws(NodeError) {
        let result = await withCheckedContinuation { continuation in
            append([.snapshot(group, metadata), .hardState(group, hardState)]) { continuation.resume(returning: $0) }
        }
        try onStorage(result.get)
    }

    func closeInOrder() async {
        await withCheckedContinuation { continuation in close { continuation.resume() } }
    }
}

/// A name that no other cluster has.
func makeClusterID(_ random: inout SeededRandom) -> String {
    let high = UInt64.random(in: 0 ... .max, using: &random)
    let low = UInt64.random(in: 0 ... .max, using: &random)
    return String(high, radix: 36) + String(low, radix: 36)
}
