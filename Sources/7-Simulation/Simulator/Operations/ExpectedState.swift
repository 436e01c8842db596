import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting

/// A second way to the state of a backup, an extract or a standby: an older store of a node, and the log after that.
struct ExpectedState {
    let index: LogIndex
    /// The disk of a node whose store has not passed `index`.
    let earlierDisk: FaultDisk
    /// The entries that the cluster has applied, in order.
    let entries: [Entry]

    /// Describes how the first store of a new cluster differs from what the log leads to.
    /// - Parameter formerFence: the fence at `index`, if it is known. The new cluster has cleared it.
    /// - Parameter rejoined: the running cluster to which the group returns alone. It then skips the indexes that it may have used.
    func difference(from restored: OfflineStore, formerFence: FenceState? = nil, rejoined: MembershipState? = nil)
        throws
        -> String?
    {
        let expected = try OfflineStore(on: earlierDisk.copy(), limits: restored.limits)
        let next = try rejoined != nil ? restored.read { $1.head.metadata.index } : index + 1
        let fence = try replayLog(
            in: expected, continuingAt: next, holdsWork: try restored.engine().restoredIndex == next,
            shards: rejoined?.lastShards(of: restored.group) ?? [])
        if let formerFence, formerFence != fence { return "the fence differs" }
        let (right, found) = (try expected.checksums(), try restored.checksums())
        if let table = right.tables.first(where: { !found.tables.contains($0) }) {
            return "the table \(table.name) differs"
        }
        if let (run, _) = zip(right.runs, found.runs).first(where: { $0 != $1 }) {
            return "run \(run.index) of \(run.workflowID) differs"
        }
        if right.runs.count != found.runs.count { return "it has \(found.runs.count) of \(right.runs.count) runs" }
        return try expected.engine().hasSameState(as: restored.engine()) ? nil : "the state in memory differs"
    }

    private func replayLog(
        in store: OfflineStore, continuingAt next: LogIndex, holdsWork: Bool, shards: [NamespacePlace]
    ) throws
        -> FenceState
    {
        var fence = FenceState()
        let batch = try store.read { machine, stored in
            for entry in entries
            where entry.kind == .normal && entry.index > stored.head.metadata.index && entry.index <= index {
                try machine.replay(entry.data, at: entry.index, from: stored.database)
            }
            fence = machine.fence
            machine.didRewind(to: next)
            if holdsWork { machine.holdWork(before: next) }
            machine.didSkip(indexCount: next.rawValue - index.rawValue - 1)
            if !shards.isEmpty { machine.replaceLostShards(shards, of: store.group, at: next) }
            var batch = StateBatch(head: stored.head)
            batch.head.metadata.index = next
            machine.fill(&batch)
            return batch
        }
        try store.write(batch)
        return fence
    }
}
