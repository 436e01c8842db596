import RaftoralBase
import RaftoralEngineMessages

/// A run on its way to a store.
package struct StoredExecution: Sendable {
    package var index: LogIndex
    package var state: ExecutionState
    /// The events that were added since the last batch.
    package var events: EventLog.Piece
    package var historyByteCount: Int
    /// The checkpoints of a Swift run, or the events of another run.
    package var checkpointCount: Int64
    /// The hash that the run's task tokens carry.
    package var workflowHash: UInt64
    /// Below level 7: entries can find it.
    package var isRemembered: Bool
    /// The signal or update that a Swift run waits for.
    package var awaitedMessage: String?
}

/// What a store knows of all its runs together.
package struct StoredTotals {
    package var runningCounts: [Namespace.Number: Int] = [:]
    package var byteCounts: [Namespace.Number: Int64] = [:]
    package var endedCounts: [WorkflowStatus: Int] = [:]
    package var oldestEnds: [Namespace.Number: Int64?] = [:]
    package var owners: [(run: LogIndex, owner: RunOwner)] = []
    package var slots: [(namespace: Namespace.Number, slot: Slot, isOfRuns: Bool, count: Int)] = []
    package var hasObjects = false
    package var hasMarks = false
    package var firstDeadline: ExecutionMachine.Deadline?

    package init() {}
}

// Between the cache and the state store. None of this changes the replicated state: it happens at other times on each node.
extension ExecutionMachine {
    /// The changed runs that wait for a batch, beside the limit of the cache. Large runs count in full once they keep the cache
    /// above that limit. This is asked for each entry, so it is one call that copies no limits.
    package var unstored: (count: Int, byteCount: Int, cacheByteCountMax: Int) {
        let isOverfull = cache.changedCount > 1 && cache.byteCount > limits.cacheByteCountMax
        return (
            cache.changedCount + droppedRows.runs.count, isOverfull ? cache.pinnedByteCount : cache.changedByteCount,
            limits.cacheByteCountMax
        )
    }

    // MARK: - Writing

    /// The marks of ids that belong into the next batch. Read them before `takeChangedRuns`.
    package var unwrittenMarks: [StoredIDMark] { cache.unwrittenMarks }

    /// Runs that have changed since the last time, with their new events. They stay in memory until `didStore`.
    package func takeChangedRuns() -> [StoredExecution] {
        cache.takeBatch().map { $0.takeUnstored(isRemembered: !rules.readsStore && !$0.isForgotten) }
    }

    /// Nil for those that were deleted.
    package func takeChangedNamespaces() -> [(number: Namespace.Number, record: NamespaceRecord?)] {
        defer { namespaces.changed = [] }
        return namespaces.changed.ordered().map { ($0, namespaces[held: $0]?.record) }
    }

    /// Nil for those that were removed.
    package func takeChangedStubs() -> [(number: Namespace.Number, record: NamespaceRecord?)] {
        defer { namespaces.stubs.changed = [] }
        return namespaces.stubs.changed.ordered().map { ($0, namespaces.stubs[number: $0]) }
    }

    /// - Parameter deletedCounts: of the ended runs that the batch has deleted.
    package func didStore(deletedCounts: [WorkflowStatus: Int] = [:]) {
        endedCounts.merge(deletedCounts.mapValues { -$0 }, uniquingKeysWith: +)
        for run in cache.didStore() where rules.readsStore && dropStoredEvents(of: run) {
            cache.isComplete = false
            run.cached.isChanged ? cache.didChange(run) : cache.measure(run)
        }
    }

    private func dropStoredEvents(of run: Execution) -> Bool {
        // A Swift run has its values in its checkpoints.
        let byteCountMax = limits.cachedHistoryByteCountMax / (run.isSwiftWorkflow ? 32 : 1)
        guard run.history.byteCount > byteCountMax else { return false }
        var first = min(run.storedEventCount, run.history.count - 1) + 1
        // The events of the next workflow task stay, unless they are more than a page.
        let unseen = run.workflowTask.previousStartedEventID + 1
        let count = run.history.count
        if run.isRunning, !run.isSwiftWorkflow, unseen < first,
            run.history.pageEnd(from: unseen, countMax: .max >> 1, byteCountMax: 16 * byteCountMax) == count
        {
            first = unseen
        }
        let needed = run.neededEventIDs
        guard run.history.isWorthDropping(before: first, except: needed) else { return false }
        run.history.drop(before: first, except: needed)
        return true
    }

    /// What a store keeps of the machine besides its runs, variables and namespaces.
    package var storedState: MachineState {
        MachineState(
            level: rules.level, highestNamespace: namespaces.highestNumber, newestForgotten: remembered.newestForgotten,
            rewoundIndex: rewoundIndex, split: split, origins: origins, watermarkMilliseconds: answers.watermark,
            lacksDefault: namespaces.standard.isDeleted, logMilliseconds: answers.aheadMilliseconds,
            closedGroupIDs: namespaces.stubs.closedGroups, doubtedIndex: doubtedIndex,
            stoppedMilliseconds: stoppedMilliseconds, catalog: catalog.all, jumps: namespaces.jumps.all,
            jumpNoticeMilliseconds: namespaces.jumps.noticeMilliseconds, skippedCount: skippedIndexCount,
            restoredIndex: restoredIndex, releasedIndex: releasedIndex, workers: workers.stored)
    }

    // MARK: - Loading

    package func restore(
        _ stored: MachineState, namespaces records: [NamespaceRecord] = [], resetPieces: [StoredResetPiece] = []
    ) {
        rules = Rules(level: stored.level)
        (rewoundIndex, answers.aheadMilliseconds) = (stored.rewoundIndex, stored.logMilliseconds)
        (doubtedIndex, stoppedMilliseconds) = (stored.doubtedIndex, stored.stoppedMilliseconds)
        skippedIndexCount = stored.skippedCount
        (restoredIndex, releasedIndex) = (stored.restoredIndex, stored.releasedIndex)
        catalog = CodeCatalog(all: stored.catalog)
        workers = WorkerRegistry(stored.workers)
        answers.watermark = stored.watermarkMilliseconds
        remembered.newestForgotten = stored.newestForgotten
        namespaces.restore(records, highestNumber: stored.highestNamespace, hasDefault: !stored.lacksDefault)
        namespaces.jumps = TimeJumps(all: stored.jumps, noticeMilliseconds: stored.jumpNoticeMilliseconds)
        namespaces.stubs.closedGroups = stored.closedGroupIDs
        (split, origins) = (stored.split, stored.origins)
        splits.freeze()
        self.resetPieces = ResetPieces(all: resetPieces)
    }

    /// - Parameter runs: below level 7, those that entries can find.
    package func restore(_ totals: StoredTotals, remembering runs: [Execution]) {
        cache.isComplete =
            totals.runningCounts.isEmpty && totals.endedCounts.isEmpty && !totals.hasObjects && !totals.hasMarks
        for (number, count) in totals.runningCounts {
            guard let namespace = namespaces[held: number] else { continue }
            namespace.runningCount = count
            runningCount += count
        }
        for (number, count) in totals.byteCounts { namespaces[held: number]?.storedByteCount = count }
        (endedCounts, firstUncachedDeadline) = (totals.endedCounts, totals.firstDeadline)
        namespaces.didPurge(leaving: totals.oldestEnds)
        for (number, slot, isOfRuns, count) in totals.slots {
            namespaces[held: number]?.slotCounts.add(count, to: slot, isOfRuns: isOfRuns)
        }
        for (run, owner) in totals.owners { owners.insert(run, of: owner) }
        for run in runs { take(run, isNewest: true) }
        remembered.restore(runs)
    }

    // MARK: - Fetching

    /// Takes what the store has answered. Where the cache knows better by now, that stays.
    /// - Parameter marks: of the answered names that have one.
    package func take(
        fetched runs: [Execution], answers: [(name: RunName, run: LogIndex?)], marks: [RunName: IDMark] = [:]
    ) {
        for run in runs where cache[run.id.index] == nil {
            run.isForgotten = !rules.readsStore
            take(run, isNewest: run.isRunning)
            if rules.readsStore, dropStoredEvents(of: run) { cache.measure(run) }
        }
        for (name, run) in answers {
            cache.learn(name, is: run)
            if name.mayHaveMark { cache.learn(mark: marks[name] ?? .absent, for: name) }
        }
    }

    package func take(fetched events: [EventLog.Piece], of index: LogIndex) {
        guard let run = cache[index] else { return }
        run.history.insert(events)
        run.cached.isChanged ? cache.didChange(run) : cache.measure(run)
    }

    private func take(_ run: Execution, isNewest: Bool) {
        run.namespace = namespaces[held: run.state.namespace]
        run.reduceParts((), Parts.Fetch())
        cache.insert(
            run, isNewest: isNewest, isGone: rules.readsStore && !exists(run, at: newestMilliseconds) && !isFrozen(run))
        noteDeadline(of: run)
    }

    /// Brings the cache within its limits, as far as the store has the runs.
    /// - Parameter release: false keeps a running Swift run, because this node executes it.
    package func evict(release: (RunID) -> Bool) {
        // Variables cannot leave, and must not push out all runs.
        let byteCountMax = max(limits.cacheByteCountMax - variables.byteCount, limits.cacheByteCountMax / 4)
        cache.evict(byteCountMax: byteCountMax, countMax: limits.cachedRunCountMax) { run in
            guard rules.readsStore || run.isForgotten, !run.isSwiftWorkflow || !run.isRunning || release(run.id) else {
                return false
            }
            if let due = run.knownDeadline, exists(run, at: newestMilliseconds) {
                noteUncached(Deadline(milliseconds: due, run: run.id.index))
            }
            return true
        }
    }

    package func noteUncached(_ deadline: Deadline) {
        firstUncachedDeadline = min(deadline, firstUncachedDeadline ?? deadline)
    }
}

extension Execution {
    /// A run as a store has it, without events.
    package convenience init(of state: ExecutionState, id: RunID, eventCount: Int64, historyByteCount: Int) {
        self.init(id: id, state: state)
        history = EventLog(count: eventCount, byteCount: historyByteCount)
        (storedEventCount, countedHistoryByteCount) = (eventCount, historyByteCount)
    }

    /// A run with its whole history. Throws when no run can be so.
    package convenience init(of state: ExecutionState, id: RunID, history bytes: [UInt8], isStored: Bool = true)
        throws(ImpossibleContent)
    {
        guard let piece = EventLog.Piece(firstID: 1, bytes) else {
            throw ImpossibleContent("the history of run \(id) is malformed")
        }
        self.init(of: state, id: id, eventCount: piece.lastID, historyByteCount: bytes.count)
        try load([piece])
        if !isStored { (storedEventCount, countedHistoryByteCount) = (0, 0) }
    }

    /// Gives a run that comes from a store its events: at least those that it needs, and all if it is a Swift run.
    package func load(_ events: [EventLog.Piece]) throws(ImpossibleContent) {
        let count = history.count
        guard events.allSatisfy({ $0.lastID <= count }) else {
            throw ImpossibleContent("run \(id) has too many events")
        }
        history.insert(events)
        guard count > 0, isSwiftWorkflow ? history.isWhole : neededEventIDs.allSatisfy(history.has) else {
            throw ImpossibleContent("the history of run \(id) is not whole")
        }
        swift.followHistory()
        if !isRunning { function?.dropRecords() }
        isCountedAsClosed = !isRunning
        refreshByteCount()
    }

    /// The old events that entries and the answers to workers read. They stay in memory as long as the run does.
    package var neededEventIDs: [Int64] { reduceParts([1, history.count], Parts.NeededEvents()) }

    /// Runs `body` with these events added to the history.
    package func with<Value>(_ events: [EventLog.Piece], _ body: () -> Value) -> Value {
        let copy = history
        history.insert(events)
        defer { history = copy }
        return body()
    }

    /// The next batch deletes the stored events, and reports their size.
    func replaceHistory(by new: EventLog) {
        namespace?.storedByteCount -= Int64(history.suffix(from: storedEventCount + 1).bytes.count)
        (history, storedEventCount, countedHistoryByteCount) = (new, 0, 0)
    }

    package func takeUnstored(isRemembered: Bool = false) -> StoredExecution {
        defer { storedEventCount = history.count }
        return StoredExecution(
            index: id.index, state: wholeState, events: history.suffix(from: storedEventCount + 1),
            historyByteCount: history.byteCount,
            checkpointCount: function.map { Int64($0.recordCount) } ?? history.count,
            workflowHash: isRunning ? workflowHash : 0, isRemembered: isRemembered,
            awaitedMessage: isRunning ? function?.awaitedMessage : nil)
    }
}
