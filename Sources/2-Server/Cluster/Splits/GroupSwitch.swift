import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage

/// The replica that a node should have in place of its present one.
struct NextReplica {
    enum Origin {
        /// The leader sends an image.
        case empty
        /// The first state of an added group.
        case derived(GroupRecord)
        /// The present replica, which is exactly at the split.
        case split(founders: [NodeID])
    }

    var group: GroupID
    var origin = Origin.empty

    var isFounding: Bool { if case .empty = origin { false } else { true } }
}

/// Changes the group of a closed node in its data directory. A crash leaves the directory as it was, or with the new group.
///
/// The next set of data has group 0's applied state, which has caused the change, and its later entries, term and vote. So the node
/// keeps its promises there, and never returns to an earlier replica.
struct GroupSwitch {
    private typealias Prepared = (data: DataDirectory.NextData, head: StateHead?)

    let next: NextReplica
    let membership: RaftGroup
    let former: RaftGroup
    let starter: NodeStarter

    private var environment: Environment { starter.environment }

    /// - Parameter isCancelled: asked before the switch, which is then left out.
    func perform(as identity: NodeIdentity, unless isCancelled: () -> Bool) async throws(NodeError) {
        let directory = starter.dataDirectory
        let (data, head) = try await prepareMakingRoom(as: identity)
        if isCancelled() { throw .stopped }
        if let head {
            let source: GroupID? = if case .split = next.origin { former.id } else { nil }
            former.observer?.founds(
                next.group, node: identity.nodeID, source: source, index: head.metadata.index, term: head.metadata.term,
                digest: head.digest)
        }
        var identity = identity
        identity.groups = next.group == .spare ? [.membership] : [.membership, next.group]
        try onStorage { () throws(StorageError) in try directory.use(data, as: identity) }
    }

    /// The copy of an aborted split may have taken the space that the switch needs. No majority has counted on a learner, so it
    /// then becomes spare within its present set of data. A start after a crash removes the rest.
    private func prepareMakingRoom(as identity: NodeIdentity) async throws(NodeError) -> Prepared {
        do throws(NodeError) { return try await prepare() } catch {
            guard case .storage(let cause) = error, case .noSpace = cause, next.group == .spare, former.isAbandoned
            else { throw error }
        }
        let directory = starter.dataDirectory
        var spare = identity
        spare.groups = [.membership]
        try onStorage { () throws(StorageError) in
            // This frees what the failed attempt has written.
            _ = try directory.prepareNextData()
            try directory.saveIdentity(spare)
            try directory.dropStore(of: former.id)
        }
        return try await prepare()
    }

    private func prepare() async throws(NodeError) -> Prepared {
        let data = try onStorage { () throws(StorageError) in try starter.dataDirectory.prepareNextData() }
        var records = try carryMembership(to: data)
        let head = try found(in: data)
        if let first = head?.metadata {
            let hardState = HardState(term: first.term, vote: .none, commit: first.index)
            records += [.snapshot(next.group, first), .hardState(next.group, hardState)]
        }
        try await write(records, to: data)
        return (data, head)
    }

    /// The log in memory has all that was reported as durable, and so all that the node has acknowledged.
    private func carryMembership(to data: DataDirectory.NextData) throws(NodeError) -> [LogRecord] {
        let (log, applied) = (membership.log, membership.appliedMetadata)
        let head = StateHead(metadata: applied, digest: membership.appliedDigest)
        try store(membership.machine.firstBatch(head), of: .membership, in: data)
        var records: [LogRecord] = [.snapshot(.membership, applied)]
        if log.lastIndex > applied.index {
            guard let entries = try? log.entries(from: applied.index + 1, to: log.lastIndex + 1, byteCountMax: .max)
            else {
                invariantBroken("the log has the entries that are not applied")
            }
            records.append(.entries(.membership, entries))
        }
        var hardState = log.initialState().0
        hardState.commit = max(hardState.commit, applied.index)
        return records + [.hardState(.membership, hardState)]
    }

    /// Returns where the new replica begins; nil if it is empty.
    private func found(in data: DataDirectory.NextData) throws(NodeError) -> StateHead? {
        switch next.origin {
        case .empty: return nil
        case .derived(let record):
            let machine = starter.machines.makeWithDefaults(next.group)
            var random = SeededRandom(seed: record.seed)
            machine.begin(level: record.protocolLevel, milliseconds: record.firstMilliseconds, random: &random)
            let metadata = SnapshotMetadata(index: 1, term: 1, confState: ConfState(voters: record.founders.ordered()))
            let head = StateHead(metadata: metadata, digest: 0)
            try store(machine.firstBatch(head), of: next.group, in: data)
            return head
        case .split(let founders):
            var metadata = former.appliedMetadata
            metadata.confState = ConfState(voters: founders.ordered())
            try onStorage { () throws(StorageError) in
                try StoreMove(directory: data.statePath, disk: environment.disk)
                    .prepare(from: former.id, to: next.group, metadata)
            }
            return StateHead(metadata: metadata, digest: former.appliedDigest)
        }
    }

    private func store(_ batch: StateBatch, of group: GroupID, in data: DataDirectory.NextData) throws(NodeError) {
        try onStorage { () throws(StorageError) in
            let store = try StateStore(
                group, directory: data.statePath, schema: starter.machines.schema, disk: environment.disk,
                work: environment.work, limits: former.limits.state)
            defer { store.close() }
            try store.begin(with: batch)
        }
    }

    private func write(_ records: [LogRecord], to data: DataDirectory.NextData) async throws(NodeError) {
        let (log, _) = try onStorage { () throws(StorageError) in
            try DurableLog.open(
                directory: data.logPath, disk: environment.disk, work: environment.work, limits: former.limits.log)
        }
        let result = await withCheckedContinuation { continuation in
            log.append(records) { continuation.resume(returning: $0) }
        }
        await log.closeInOrder()
        try onStorage(result.get)
    }
}
