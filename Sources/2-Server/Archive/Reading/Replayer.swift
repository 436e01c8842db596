import RaftoralBase
import RaftoralCluster
import RaftoralRaft
import RaftoralStorage

package enum ReplayStop: Sendable {
    case target
    /// The chain has no further object at present.
    case end
    /// The floor has confirmed this seal, and everything before it is applied.
    case seal(ObjectHeader)
}

package enum ReplayEvent: Sendable {
    case image(index: LogIndex, doneByteCount: UInt64, byteCount: UInt64)
    case applied(ObjectHeader)
    /// The replay has crossed this gap.
    case gap(ObjectHeader)
    /// The next entries are pruned, so the replay starts again from an image.
    case belowFloor
    /// The replay has taken another image because of this.
    case damage(String)
    /// This other version of the program has applied the next entries in the cluster.
    case otherProgram(String)
    /// At the target, the archive's time is so far ahead of the group's clock.
    case lead(milliseconds: Int64)
}

/// Keeps the state store in a directory at the state that a chain describes. It begins with an image, or with the store that it
/// finds there. Confined to the loop, and takes one call at a time. Each call can be repeated after an error.
package final class Replayer {
    package var onEvent: (ReplayEvent) -> Void = { _ in }
    /// Hears of each entry after the machine has applied it.
    package var onEntry: ((Entry) -> Void)?
    /// If set, a later link that announces another group ends a replay as its target does.
    var undividedIndex: LogIndex?

    private let chain: ArchiveChain
    private let directory: String
    private let machines: StateMachines
    private let environment: Environment
    private let limits: Limits
    private var replay: ChainReplay?
    /// The store has turned out to be damaged.
    private(set) var isDamaged = false
    private var isAborted = false

    /// The caller keeps other processes out of `directory`.
    package init(
        chain: ArchiveChain, directory: String, machines: StateMachines, environment: Environment, limits: Limits
    ) {
        (self.chain, self.directory, self.machines) = (chain, directory, machines)
        (self.environment, self.limits) = (environment, limits)
    }

    /// Of the newest applied entry. After a failure of the disk it goes back to the last batch.
    package var head: StateHead? { replay?.store.head }
    package var index: LogIndex { head?.metadata.index ?? 0 }
    /// The cluster's time at `index`.
    package var milliseconds: Int64 { replay?.milliseconds ?? 0 }
    /// Of the log object that covers `index`. It is known once `advance` has returned.
    package var header: ObjectHeader? { replay?.header }
    package var machine: (any StateMachine)? { head == nil ? nil : replay?.store.machine }
    package var storePath: String { StateStore.path(of: chain.group, in: directory) }

    /// Refuses a target in a gap or in a pruned part. A store that has passed the target stays where it is.
    package func advance(to target: ReplayTarget) async throws(ArchiveError) -> ReplayStop {
        try await using { replay throws(ArchiveError) in
            replay.undividedIndex = undividedIndex
            let stop = try await replay.advance(to: target)
            try await onLocalDisk { () throws(StorageError) in try await replay.store.storeIfWanted() }
            return stop
        }
    }

    /// As `index`, also before the first `advance`. Blocks.
    func openedIndex() throws(ArchiveError) -> LogIndex { try open().store.head?.metadata.index ?? 0 }

    /// Makes all that was applied durable, in the store's file itself.
    package func flush() async throws(ArchiveError) { try await read { _ throws(StorageError) in } }

    /// Runs `query` on another thread, on the state at `index`. After a failure of the disk, `advance` has to come first.
    package func read<Output: Sendable>(_ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output)
        async throws(ArchiveError) -> Output
    {
        guard replay?.store.isClosed != true else { throw .storage(.closed) }
        return try await using { replay throws(ArchiveError) in
            try await onLocalDisk { () throws(StorageError) in try await replay.store.read(query) }
        }
    }

    func scrub(piece: UInt64) async throws(ArchiveError) -> UInt64? {
        try await using { replay throws(ArchiveError) in
            try await onLocalDisk { () throws(StorageError) in try await replay.store.scrub(piece: piece) }
        }
    }

    /// The next `advance` begins with an image.
    func discardStore() async throws(ArchiveError) {
        await close()
        do throws(DiskError) { try Self.removeFiles(in: directory, environment.disk) } catch {
            throw ArchiveError(error)
        }
        (replay, isDamaged) = (nil, false)
    }

    /// Closes the file without a flush. The next `advance` opens it again.
    package func close() async { await replay?.store.close() }

    /// Ends the replayer at any moment. The call that is under way fails, and so do later ones.
    package func abort() {
        isAborted = true
        replay?.store.abort()
    }

    private func using<Value>(_ body: (ChainReplay) async throws(ArchiveError) -> Value) async throws(ArchiveError)
        -> Value
    {
        do throws(ArchiveError) { return try await body(try open()) } catch {
            guard case .storage(let cause) = error else { throw error }
            // The machine has given changes to a batch that may be lost, so it has to be loaded again.
            await close()
            guard case .damaged(let file, _, let reason) = cause else { throw error }
            isDamaged = true
            throw .refused("\(file) is damaged: \(reason). Check the disk, delete \(directory), and begin again")
        }
    }

    private func open() throws(ArchiveError) -> ChainReplay {
        guard !isAborted else { throw .storage(.closed) }
        if let replay, !replay.store.isClosed { return replay }
        replay = nil
        let store: ReplayStore
        do throws(StorageError) {
            store = try ReplayStore(
                chain.group, directory: directory, machines: machines, environment: environment, limits: limits)
        } catch {
            throw .storage(error)
        }
        store.onEntry = { [weak self] in self?.onEntry?($0) }
        let opened = ChainReplay(chain, into: store, environment) { [weak self] in self?.onEvent($0) }
        replay = opened
        return opened
    }
}
