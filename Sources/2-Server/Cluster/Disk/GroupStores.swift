import RaftoralBase
import RaftoralStorage

/// Keeps the state stores of all groups up to date, and compacts the log behind them.
final class GroupStores {
    let node: NodeContext
    let directory: DataDirectory
    let schema: StateSchema
    /// The index after which other nodes still need the group's log; nil when none does.
    var neededIndex: (GroupID) -> LogIndex? = { _ in nil }
    weak var archive: ArchiveSource?
    private let stores: FlatMap<GroupID, GroupStore>
    private let groups: [RaftGroup]
    private let durableLog: DurableLog
    let disk: DiskMonitor
    let copyPace = CopyPace()
    let verifier = StateVerifier()

    init(_ opened: OpenedNode, disk: DiskMonitor) {
        (node, directory, schema) = (opened.node, opened.directory, opened.schema)
        (stores, groups, durableLog) = (opened.stores, opened.groups, opened.durableLog)
        self.disk = disk
        // A full disk keeps commands out as long as a store waits for space.
        for (group, store) in stores {
            store.onSpace = { [node, disk, weak store] error in
                let shortage = if case .noSpace(let error)? = error { error.shortage } else { nil as DiskShortage? }
                disk.recordSpace(for: "the state of group \(group)", shortage) { [weak store] in store?.writingSince }
                guard let error else { return }
                node.log(
                    .warning, "cannot bring the state store up to date", ["group": "\(group)", "error": "\(error)"])
            }
            store.onCheckpoint = { [weak self] result in
                guard let self, node.phase != .stopped, let group = groups[group] else { return }
                switch result {
                case .success(let index):
                    disk.reserve.didCheckpoint(group)
                    compactLog(of: group, upTo: index)
                case .failure(let error): node.stop(because: .storage(error))
                }
                node.requestTurn()
            }
        }
    }

    subscript(group: GroupID) -> GroupStore? { stores[group] }

    /// Calls back once the group's store holds everything that is applied now.
    func whenCurrent(_ id: GroupID, completion: @escaping (Result<GroupStore, StorageError>) -> Void) {
        guard let store = stores[id], let group = groups[id], node.phase != .stopped else {
            return completion(.failure(.closed))
        }
        if let damage = group.damage { return completion(.failure(damage)) }
        store.whenWritten(upTo: group.appliedIndex) { completion($0.map { store }) }
        node.requestTurn()
    }

    /// Brings the state stores up to date that are behind by more than their limits, or that hold the log up.
    func update() {
        for group in groups {
            guard let store = stores[group.id], group.damage == nil else { continue }
            if group.id != .membership {
                copyPace.observe(last: group.core.lastIndex, applied: group.appliedIndex, now: node.clock.now)
            }
            // The checkpoint may need as much space again.
            let isJournalTooLarge =
                store.needsCheckpoint && UInt64(store.journalByteCount) > disk.reserve.availableByteCount / 4
            if store.isFrozen { store.thaw(all: isJournalTooLarge || hasWaitedTooLong(store)) }
            // A comparison must not hold up the group until there is space.
            if store.state == .full || isJournalTooLarge && store.state == .idle, group.takeMark() != nil {
                node.requestTurn()
            }
            guard store.state == .idle, !isJournalTooLarge else { continue }
            let isHoldingLogUp = !store.needsCheckpoint && holdsLogUp(group)
            if group.wantsStoring || isHoldingLogUp || store.isAwaited || group.mark != nil
                || disk.reserve.wantsStoring(group)
            {
                write(group, to: store)
            }
        }
    }

    /// Without checkpoints the journal grows, and so does the log in memory.
    private func hasWaitedTooLong(_ store: GroupStore) -> Bool {
        store.journalByteCount >= node.limits.state.journalByteCountMax
            || disk.reserve.journaledByteCount >= node.limits.node.unstoredByteCountMax
    }

    private func write(_ group: RaftGroup, to store: GroupStore) {
        disk.reserve.willStore(group)
        var batch = group.takeBatch()
        var didVerify: (() -> Void)?
        if let mark = group.takeMark() {
            didVerify = verifier.extend(&batch, for: mark, of: group)
            node.requestTurn()
        }
        store.write(batch) { [node] result in
            guard node.phase != .stopped else { return }
            if case .failure(let error) = result { return node.stop(because: .storage(error)) }
            node.metrics.stateBatchCount += 1
            group.machine.didStore()
            didVerify?()
            node.requestTurn()
        }
    }

    /// Keeps the entries on disk that other nodes or the archive still need.
    func retainLog(of group: GroupID) {
        durableLog.retain(group, after: [neededIndex(group), archive?.neededIndex(of: group)].compactMap { $0 }.min())
    }

    private func compactLog(of group: RaftGroup, upTo index: LogIndex) {
        let isHoldingLogUp = holdsLogUp(group)
        let needed = neededIndex(group.id)
        retainLog(of: group.id)
        let sealed = durableLog.lastSealedEntry(of: group.id)
        let end = group.didStore(
            upTo: index, keepsEntries: !isHoldingLogUp && !disk.isFull && !disk.reserve.isNear,
            held: isHoldingLogUp ? nil : needed,
            sealed: needed == nil ? archive?.neededIndex(of: group.id).map { max($0, sealed) } : sealed)
        if let end { durableLog.compact(group.id, upTo: end) }
    }

    /// The log is longer than it should be for the sake of entries of this group that the store could hold.
    private func holdsLogUp(_ group: RaftGroup) -> Bool {
        durableLog.lastEntryHoldingOldestSegment(of: group.id).map { $0 <= group.appliedIndex } ?? false
    }

    /// What the group has installed becomes its state store.
    func adopt(_ incoming: IncomingState, in group: RaftGroup) {
        stores[group.id]?.adopt(incoming.path, index: incoming.metadata.index) { [weak self] result in
            guard let self, node.phase != .stopped else { return }
            switch result {
            case .success:
                node.metrics.images.installed += 1
                disk.reserve.didCheckpoint(group)
            case .failure(let error): node.stop(because: .storage(error))
            }
        }
    }

    /// `completion` runs when no state store is in use any more.
    func close(completion: @escaping () -> Void) {
        var openCount = stores.count
        if openCount == 0 { return completion() }
        for (_, store) in stores {
            store.close {
                openCount -= 1
                if openCount == 0 { completion() }
            }
        }
    }
}
