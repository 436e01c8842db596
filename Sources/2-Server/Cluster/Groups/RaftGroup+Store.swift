import RaftoralBase
import RaftoralRaft
import RaftoralStorage

// What the group's state store gets, and what of the log it makes unnecessary.
extension RaftGroup {
    var appliedMetadata: SnapshotMetadata {
        SnapshotMetadata(index: appliedIndex, term: appliedTerm, confState: configuration)
    }

    private var storeEntryCount: UInt64 {
        let count = limits.node.storeEntryCount
        // A pause is the time to store what the next list or start would wait for.
        if quietTickCount > 2 * limits.raft.heartbeatTicks { return min(count, limits.node.idleStoreEntryCount) }
        return storedIndex < recoveredEnd ? min(count, limits.node.replayedStoreEntryCount) : count
    }

    var wantsStoring: Bool {
        appliedIndex - storedIndex >= storeEntryCount
            || unstoredByteCount >= limits.node.storeByteCount || machine.wantsStoring
    }

    /// What changed since the batch before is held in memory until the next one is taken: no more may come.
    var isAheadOfStore: Bool {
        appliedIndex - storedIndex >= limits.node.unstoredEntryCountMax
            || unstoredByteCount >= limits.node.unstoredByteCountMax
    }

    /// What is left until commands are refused, or entries wait, is for the workflows that run already. The next batch ends this.
    var isNearStoreLimit: Bool {
        wantsStoring
            && (appliedIndex - storedIndex >= limits.node.unstoredEntryCountMax / 2
                || unstoredByteCount >= limits.node.unstoredByteCountMax / 2 || machine.isNearlyFull)
    }

    /// The machine waits for its store, and the log in memory must not grow meanwhile.
    var isBehindLog: Bool {
        !unapplied.isEmpty
            && (log.lastIndex.rawValue >= appliedIndex.rawValue + limits.node.unstoredEntryCountMax
                || unappliedByteCount >= limits.node.unstoredByteCountMax)
    }

    /// Each entry asks, and a comparison with nil would copy the error.
    var isDamaged: Bool { if case .some = damage { true } else { false } }

    var damageReason: String { "node \(core.id) is replacing its damaged state store of group \(id)" }

    /// Applying continues.
    func takeMark() -> VerifyMark? {
        if mark != nil { applyEnd = LogIndex(.max) }
        return mark.take()
    }

    /// What brings the state store from the last batch up to the applied index.
    func takeBatch() -> StateBatch {
        storedIndex = appliedIndex
        unstoredByteCount = 0
        var batch = StateBatch(head: StateHead(metadata: appliedMetadata, digest: appliedDigest))
        machine.fill(&batch)
        return batch
    }

    /// The state store reaches to `index`: the log before it may go, but for what slow followers may still need
    /// (`keepsEntries`), and for what comes after an image that somebody is fetching (`held`). As long as somebody needs
    /// older entries, what is not yet in a full segment (`sealed`) stays, for it can be read from nowhere else. Returns the
    /// index up to which it went.
    func didStore(upTo index: LogIndex, keepsEntries: Bool, held: LogIndex?, sealed: LogIndex? = nil) -> LogIndex? {
        // A snapshot may have been installed meanwhile, and the log begins after it.
        guard index >= log.firstIndex else { return nil }
        let kept = keepsEntries ? limits.node.keptEntryCount : 0
        var end = log.compactionEnd(before: index, countMax: kept, byteCountMax: limits.node.keptByteCount)
        if let held, held < end {
            let heldCount = min(index - held, limits.node.imageHeldEntryCountMax)
            end = min(
                end,
                log.compactionEnd(
                    before: index, countMax: heldCount, byteCountMax: limits.node.imageHeldByteCountMax))
        }
        if let sealed { end = min(end, sealed) }
        guard end >= log.firstIndex, (try? log.compact(to: end)) != nil else { return nil }
        return end
    }
}
