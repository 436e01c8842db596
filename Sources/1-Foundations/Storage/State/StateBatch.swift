import RaftoralBase
import RaftoralRaft

/// The log position of a store.
package struct StateHead: Equatable, Sendable {
    package var metadata: SnapshotMetadata
    /// Over all entries applied up to `metadata.index`.
    package var digest: UInt64

    package init(metadata: SnapshotMetadata, digest: UInt64) {
        self.metadata = metadata
        self.digest = digest
    }
}

/// Changes that bring a store from one applied index to a later one, in one transaction.
package struct StateBatch: Sendable {
    enum Step: Sendable {
        case statement(String, [StateValue])
        case work(@Sendable (StateDatabase) throws(StorageError) -> Void)
    }

    package var head: StateHead
    /// The batch holds the whole machine, so the rows of the earlier one are deleted first (`Tables.removal`).
    package var replacesMachine = false
    /// State of the machine that has no table.
    package var blob: [UInt8]?
    /// Programs that know only lower versions would misread the tables after this batch.
    package var schemaVersion: Int64 = 1
    private(set) var steps: [Step] = []

    package init(head: StateHead) { self.head = head }

    /// `sql` is a constant: the store keeps each statement prepared.
    package mutating func execute(_ sql: String, _ values: StateValue...) { execute(sql, values) }

    package mutating func execute(_ sql: String, _ values: [StateValue]) { steps.append(.statement(sql, values)) }

    /// Runs `work` on the store's thread, within the transaction. It runs again if the disk was full.
    package mutating func perform(_ work: @escaping @Sendable (StateDatabase) throws(StorageError) -> Void) {
        steps.append(.work(work))
    }
}

/// A store that a machine loads its state from.
package struct StoredState {
    package var head: StateHead
    package var blob: [UInt8]?
    package var schemaVersion: Int64
    package let database: StateDatabase
}
