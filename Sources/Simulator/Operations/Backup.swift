import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting

/// A backup that an operator has fetched. It comes with a second way to its state: an older store, and the log after that.
struct Backup {
    let file: [UInt8]
    let index: LogIndex
    /// The disk of the node before it was asked for the backup.
    let earlierDisk: FaultDisk
    /// The entries that the cluster has applied, in order.
    let entries: [Entry]

    /// Describes how the store that was restored from this backup differs from what the log leads to.
    func difference(from restored: OfflineStore) throws -> String? {
        let expected = try OfflineStore(on: earlierDisk, limits: restored.limits)
        try replayLog(in: expected)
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

    private func replayLog(in store: OfflineStore) throws {
        let batch = try store.read { machine, stored in
            for entry in entries
            where entry.kind == .normal && entry.index > stored.head.metadata.index && entry.index <= index {
                try machine.replay(entry.data, at: entry.index, from: stored.database)
            }
            machine.didRewind(to: index + 1)
            var batch = StateBatch(head: stored.head)
            batch.head.metadata.index = index + 1
            machine.fill(&batch)
            return batch
        }
        try store.write(batch)
    }
}
