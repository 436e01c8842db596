import RaftoralBase
import RaftoralRaft
import RaftoralStorage

/// What the data directory held for a group.
struct GroupRecovery {
    /// Nil: the state store is empty.
    var head: StateHead?
    var hardState = HardState()
    var entries: [Entry] = []
    /// The entries of the log that the state store has already. The archive may still lack them.
    var storedEntries: [Entry] = []
}

// What the state store and the log hold of each group.
extension NodeStarter {
    /// Gives the machine its stored state.
    func recover(_ group: GroupID, into machine: any StateMachine, _ opened: OpenedStorage) async throws(NodeError)
        -> GroupRecovery
    {
        let stored = try loadState(of: group)
        if let stored { try machine.restore(stored, of: group) }
        return try await recover(group, stored?.head, opened.recovered[group] ?? RecoveredGroup(), opened.log)
    }

    func openStore(of group: GroupID) throws(StorageError) -> StateStore {
        if let store = openedStores[group] { return store }
        let store = try StateStore(
            group, directory: dataDirectory.statePath, schema: machines.schema, disk: environment.disk,
            work: environment.work,
            limits: configuration.limits.state)
        openedStores[group] = store
        return store
    }

    /// What the state store holds. A snapshot file that is newer moves into it first.
    func loadState(of group: GroupID) throws(NodeError) -> StoredState? {
        let (directory, disk) = (dataDirectory.snapshotsPath, environment.disk)
        let store = try onStorage { () throws(StorageError) in try openStore(of: group) }
        let snapshot = try onStorage { () throws(StorageError) in
            try machines.formerSnapshots?.newest(of: group, in: directory, disk: disk)
        }
        var stored = try onStorage(store.load)
        guard let snapshot else { return stored }
        if snapshot.metadata.index > stored?.head.metadata.index ?? 0 {
            let machine = makeMachine(of: group, MembershipMachine())
            let head = try machine.restore(snapshot, of: group)
            try onStorage { () throws(StorageError) in try store.begin(with: machine.firstBatch(head)) }
            stored = try onStorage(store.load)
        }
        try onStorage { () throws(StorageError) -> Void in
            try machines.formerSnapshots?.removeAll(of: group, in: directory, disk: disk)
        }
        return stored
    }

    /// The stored state and the log after it.
    private func recover(
        _ group: GroupID, _ head: StateHead?, _ found: RecoveredGroup, _ log: DurableLog
    ) async throws(NodeError) -> GroupRecovery {
        var recovery = GroupRecovery(head: head, hardState: found.hardState)
        if configuration.injectedBugs.contains(.forgetsHardState) {
            recovery.hardState.term = found.entries.last?.term ?? head?.metadata.term ?? 0
            recovery.hardState.vote = .none
        }
        guard let metadata = head?.metadata else {
            guard found.start.index == 0 else {
                throw .cannotRestore(
                    group: group, reason: "the state store is missing or empty, and the log begins after it")
            }
            recovery.entries = found.entries
            return recovery
        }
        guard found.start.index <= metadata.index else {
            throw .cannotRestore(
                group: group,
                reason: "the newest snapshot is at index \(metadata.index), the log begins after \(found.start.index)")
        }
        // The snapshot is of committed entries, whatever the log knew of it.
        recovery.hardState.commit = max(recovery.hardState.commit, metadata.index)
        if metadata.term > recovery.hardState.term {
            recovery.hardState.term = metadata.term
            recovery.hardState.vote = .none
        }
        let atSnapshot = found.entries.first { $0.index == metadata.index }?.term
        let isInLog = found.start == LogPoint(index: metadata.index, term: metadata.term) || atSnapshot == metadata.term
        if isInLog {
            recovery.entries = Array(found.entries.drop { $0.index <= metadata.index })
            if configuration.archive != nil, group != .membership {
                recovery.storedEntries = found.entries.dropLast(recovery.entries.count)
            }
        } else {
            // A snapshot from another node was saved, and the log did not get to say that it restarts after it.
            try await log.restart(group, after: metadata, recovery.hardState)
        }
        return recovery
    }
}
