import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage

/// What a long replay needs of a machine that has only a part of its state in memory.
package protocol ReplayedMachine: StateMachine {
    /// Brings the memory within its limits, as far as the store has the state.
    func evict()
    /// The nodes whose proposals the state remembers.
    var proposers: [NodeID] { get }
    /// The highest group to which the state has given a namespace.
    var highestGroup: GroupID { get }
}

/// A state store with its machine, outside a cluster. The loop applies entries while another thread writes the batch before them.
///
/// After an error it has to be closed. Its file is then at the index of one of its batches.
final class ReplayStore {
    /// Entries that a replay applies in one turn of the loop.
    private static let replayedCountPerTurnMax = 256

    let machine: any StateMachine
    /// Of the newest applied entry; nil before the first image.
    private(set) var head: StateHead?
    private(set) var isClosed = false
    var onEntry: (Entry) -> Void = { _ in }

    private let store: StateStore
    private let machines: StateMachines
    private let environment: Environment
    /// The store of the group from which this one is split, while that is being replayed.
    private var source: ReplayStore?
    let limits: Limits
    let directory: String
    /// What was applied since the last batch was taken.
    private var unstored: (count: UInt64, byteCount: UInt64) = (0, 0)
    /// Of the last batch and its checkpoint, until somebody has waited for it.
    private var writing: Promise<Result<Void, StorageError>>?

    /// Blocks.
    init(_ group: GroupID, directory: String, machines: StateMachines, environment: Environment, limits: Limits)
        throws(StorageError)
    {
        (self.machines, self.environment, self.limits, self.directory) = (machines, environment, limits, directory)
        machine = machines.make(group)
        store = try StateStore(
            group, directory: directory, schema: machines.schema, disk: environment.disk,
            work: environment.work, limits: limits.state)
        try load()
    }

    private func load() throws(StorageError) {
        guard let stored = try store.load() else { return }
        do { machine.take(try machine.preparation(stored)) } catch {
            throw error as? StorageError ?? .damaged(file: store.path, offset: 0, reason: "\(error)")
        }
        (head, unstored) = (stored.head, (0, 0))
    }

    /// A state store removes a file of this name when it opens, so a crash leaves nothing behind.
    var incomingPath: String { "\(directory)/\(store.group)-download" }

    /// The durable image at `incomingPath` takes the place of the store, whole or not at all.
    func adopt() async throws(StorageError) {
        try await finishWriting()
        try await completed { store.adopt(incomingPath, completion: $0) }.get()
        guard !isClosed else { throw .closed }
        head = nil
        try load()
    }

    // MARK: - Splits

    /// Opens the store of another group in the same directory. It closes with this one at the latest. Blocks.
    func openSource(_ group: GroupID) throws(StorageError) -> ReplayStore {
        guard !isClosed else { throw .closed }
        if let source { return source }
        let opened = try ReplayStore(
            group, directory: directory, machines: machines, environment: environment, limits: limits)
        source = opened
        return opened
    }

    /// Takes the file of the source as the founders of a split do. Precondition: the source is at the split.
    func adoptSource(founders: [NodeID]) async throws(StorageError) {
        guard let source, var metadata = source.head?.metadata else {
            invariantBroken("a split continues from a state")
        }
        try await source.flush()
        await source.close()
        self.source = nil
        guard !isClosed else { throw .closed }
        metadata.confState = ConfState(voters: founders.ordered())
        let (from, to, group, disk) = (source.store.path, incomingPath, store.group, environment.disk)
        try await environment.work.run { [metadata] () throws(StorageError) in
            // Under its old name, a file with the new head would be refused after a crash.
            try StateFiles.remove(to, disk)
            do throws(DiskError) { try disk.rename(from, to: to) } catch { throw .disk(error) }
            try StateFiles.remove(from, disk)
            do throws(DiskError) { try disk.synchronizeDirectory(parentDirectory(of: to)) } catch { throw .disk(error) }
            try StoreMove.rewriteHead(of: to, as: group, metadata, disk: disk)
        }
        try await adopt()
    }

    /// Removes what is left of the stores of other groups. Blocks.
    func dropSources() async {
        await source.take()?.close()
        try? Replayer.removeFiles(in: directory, environment.disk) { $0 < store.group }
    }

    // MARK: - Applying

    /// Precondition: the entries follow the head.
    func apply(_ entries: ArraySlice<Entry>) async throws(StorageError) {
        var rest = entries
        while !rest.isEmpty {
            let hasApplied = try store.inspect { database throws(StorageError) in
                // A machine that has expired runs left wants a batch at all times. That must not make a batch of each entry.
                let wasDue = machine.wantsStoring && unstored.count == 0
                for entry in rest.prefix(Self.replayedCountPerTurnMax) {
                    try apply(entry, from: database)
                    rest.removeFirst()
                    if isLarge || !wasDue && machine.wantsStoring { break }
                }
                return true
            }
            guard hasApplied == true else { throw .closed }
            if isLarge || machine.wantsStoring { try await beginBatch() }
            (machine as? any ReplayedMachine)?.evict()
            // Downloads, signals and the end of a batch need turns of the loop.
            await completed { done in _ = environment.clock.schedule(after: 0) { done(()) } }
        }
    }

    private var isLarge: Bool {
        unstored.count >= limits.node.storeEntryCount || unstored.byteCount >= limits.node.storeByteCount
    }

    private func apply(_ entry: Entry, from database: StateDatabase) throws(StorageError) {
        guard var next = head, entry.index == next.metadata.index + 1 else {
            invariantBroken("entries are replayed in order, each once")
        }
        if entry.kind == .normal {
            try machine.replay(entry.data, at: entry.index, from: database)
        } else if let change = try? ConfChange(decoding: entry.data) {
            next.metadata.confState = try configuration(after: change, of: next.metadata)
        }
        (next.metadata.index, next.metadata.term) = (entry.index, entry.term)
        next.digest = AppliedDigest.extend(next.digest, with: entry)
        head = next
        unstored = (unstored.count + 1, unstored.byteCount + UInt64(entry.data.count))
        onEntry(entry)
    }

    /// Only Raft's core knows what a change makes of a configuration.
    private func configuration(after change: ConfChange, of metadata: SnapshotMetadata) throws(StorageError)
        -> ConfState
    {
        do {
            let log = MemoryStorage()
            try log.applySnapshot(Snapshot(metadata: metadata, data: []))
            var follower = RaftConfiguration(
                id: 1, electionTicks: limits.raft.electionTicks, heartbeatTicks: limits.raft.heartbeatTicks,
                random: SeededRandom(seed: 0))
            follower.applied = metadata.index
            return try RawNode(follower, storage: log).applyConfChange(change)
        } catch {
            throw .damaged(file: store.path, offset: 0, reason: "its voters are impossible: \(error)")
        }
    }

    // MARK: - Storing

    /// Waits for the batch before, so that at most two batches are in memory.
    private func beginBatch() async throws(StorageError) {
        try await finishWriting()
        guard let head else { return }
        var batch = StateBatch(head: head)
        machine.fill(&batch)
        write(batch)
    }

    /// Takes the step from the last state of a sealed cluster to the first state of its successor.
    func succeed(by members: MembershipState) async throws(StorageError) {
        try await flush()
        guard let last = head else { invariantBroken("a successor continues from a state") }
        let batch = Succession.batch(of: machine, in: store.group, after: last, members: members)
        head = batch.head
        write(batch)
        try await finishWriting()
        guard !isClosed else { throw .closed }
        // The nodes of the successor begin with what the store has, too.
        try load()
    }

    private func write(_ batch: StateBatch) {
        let done = Promise<Result<Void, StorageError>>()
        (writing, unstored) = (done, (0, 0))
        store.apply(batch) { [store, machine] result in
            guard case .success = result else { return done.fulfill(result) }
            machine.didStore()
            store.checkpoint { done.fulfill($0) }
        }
    }

    private func finishWriting() async throws(StorageError) {
        if let writing = writing.take() { try await writing.wait().get() }
    }

    /// Afterwards the file itself has all that was applied.
    func flush() async throws(StorageError) {
        if unstored.count > 0 { try await beginBatch() }
        try await finishWriting()
    }

    /// Writes a batch if the machine wants one without new entries, as it does while expired runs are left.
    func storeIfWanted() async throws(StorageError) {
        if machine.wantsStoring { try await beginBatch() }
    }

    func read<Output: Sendable>(_ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output)
        async throws(StorageError) -> Output
    {
        try await flush()
        return try await completed { store.read(query, completion: $0) }.get()
    }

    /// As `StateStore.scrub`.
    func scrub(piece: UInt64) async throws(StorageError) -> UInt64? {
        try await completed { store.scrub(piece: piece, completion: $0) }.get()
    }

    // MARK: - Closing

    func close() async {
        await source.take()?.close()
        try? await finishWriting()
        isClosed = true
        await completed { done in store.close { done(()) } }
    }

    /// The file closes once the work that is under way has ended.
    func abort() {
        guard !isClosed else { return }
        isClosed = true
        source?.abort()
        store.close()
    }
}
