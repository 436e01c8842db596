import RaftoralBase
import RaftoralEngine
import RaftoralStorage

/// Puts changed runs into the batches of the state store, and has each batch delete a bounded number of expired ones.
struct RunBatches {
    /// What a batch has done. Sendable, because the store's thread writes it, and the loop reads it only after the batch has ended.
    private final class Outcome: @unchecked Sendable {
        var deletedCounts: [WorkflowStatus: Int] = [:]
        var freedByteCounts: [Namespace.Number: Int64] = [:]
        var oldestEnds: [Namespace.Number: Int64?] = [:]
        var hasMore = false
    }

    /// Changed runs after which the state store is updated. Taking them is work of the loop.
    private static let changedCountPerBatch = 4_096
    /// Expired runs that one batch deletes, in addition to two for each run that it writes.
    private static let deletedCountPerBatchMax = 2_000
    /// A run has rows in about so many tables and indexes.
    private static let pageCountPerDeletion = 16

    private let indexes: [any RunIndex.Type]
    private var outcome = Outcome()
    /// The cluster's time of the last batch.
    private var milliseconds: Int64 = 0
    /// The last batch has left something to delete.
    var hasMore = false

    init(indexes: [any RunIndex.Type]) { self.indexes = indexes }

    func wantsStoring(_ engine: ExecutionMachine) -> Bool {
        let (count, byteCount, byteCountMax) = engine.unstored
        if hasMore || count >= Self.changedCountPerBatch || byteCount > byteCountMax / 8 { return true }
        guard let purge = engine.namespaces.purgeMilliseconds else { return false }
        return max(purge, milliseconds &+ ExecutionMachine.purgeIntervalMilliseconds) <= engine.newestMilliseconds
    }

    /// Changed runs cannot leave memory, so entries have to wait for the store.
    func isFull(_ engine: ExecutionMachine) -> Bool {
        let (count, byteCount, byteCountMax) = engine.unstored
        return count >= Self.changedCountPerBatch / 2 * 3 || byteCount > max(byteCountMax / 8 * 3, 4 << 20)
    }

    /// This lies between the point at which a batch is wanted and `isFull`.
    func isNearlyFull(_ engine: ExecutionMachine) -> Bool {
        let (count, byteCount, byteCountMax) = engine.unstored
        return count >= Self.changedCountPerBatch / 4 * 5 || byteCount > max(byteCountMax / 4, 3 << 20)
    }

    mutating func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        (outcome, milliseconds, hasMore) = (Outcome(), engine.newestMilliseconds, false)
        let marks = engine.unwrittenMarks
        let (runs, expiries) = (engine.takeChangedRuns(), engine.namespaces.expiries(at: milliseconds))
        // Expired marks go whenever their namespace gets new ones or loses runs, so they need no time of their own.
        var numbers: Set<Namespace.Number> = Set(marks.map(\.namespace))
        for expiry in expiries { numbers.insert(expiry.namespace) }
        let markExpiries: [MarkExpiry] = numbers.ordered().compactMap {
            engine.namespaces[number: $0]?.markExpiry(at: engine.newestMilliseconds)
        }
        let dropped = engine.takeDroppedRows()
        batch.perform { [indexes, outcome, limits = engine.limits] database throws(StorageError) in
            var writer = RunWriter(database, indexes: indexes)
            writer.limits = limits
            var budget = RunWriter.Budget(runCount: Self.deletedCountPerBatchMax + 2 * runs.count)
            let hasFreePages = try database.deleting { pageCountMax throws(StorageError) in
                try writer.write(all: runs)
                try IDMarkRows.write(marks, to: database)
                try writer.delete(dropped)
                budget.runCount = min(budget.runCount, max(2, pageCountMax / Self.pageCountPerDeletion))
                for (namespace, ends) in expiries {
                    outcome.oldestEnds[namespace] = .some(
                        try writer.deleteRuns(of: namespace, endedIn: ends, &budget))
                }
                for expiry in markExpiries { try IDMarkRows.deleteExpired(expiry, in: database, &budget) }
                try writer.deleteNamespaces(&budget)
                try writer.finish()
                try database.execute(UsageRows.confirmation, [])
            }
            (outcome.deletedCounts, outcome.freedByteCounts) = (writer.deletedCounts, writer.freedByteCounts)
            outcome.hasMore = hasFreePages || budget.isSpent
        }
    }

    mutating func didStore(_ engine: ExecutionMachine) {
        hasMore = outcome.hasMore
        engine.namespaces.didPurge(leaving: outcome.oldestEnds)
        engine.didFree(outcome.freedByteCounts)
        engine.didStore(deletedCounts: outcome.deletedCounts)
    }
}
