import RaftoralBase

/// Below protocol level 7: which ended runs entries can still find, and what the runs count for. This is
/// replicated state, and these runs are all in memory.
struct RememberedRuns {
    /// In order of their ends.
    fileprivate var ended: Deque<Execution> = []
    var byteCount = 0
    var endedByteCount = 0
    /// The run that began last of those that were forgotten; 0: none was.
    var newestForgotten: LogIndex = 0

    mutating func restore(_ runs: [Execution]) {
        byteCount = runs.reduce(0) { $0 + $1.byteCount }
        for run in runs.filter({ !$0.isRunning }).ordered(by: { $1.endsAfter($0) }) { didEnd(run) }
    }

    mutating func didEnd(_ run: Execution) {
        endedByteCount += run.byteCount
        var index = ended.count
        while index > 0, ended[index - 1].endsAfter(run) { index -= 1 }
        ended.insert(run, at: index)
    }
}

extension ExecutionMachine {
    /// What counts for `stateByteCountMax` besides the runs.
    public var otherByteCount: Int { variables.byteCount + (formerRuns?.byteCount ?? 0) }
    /// What the runs count for it: nothing from level 7 on.
    public var byteCount: Int { rules.readsStore ? 0 : remembered.byteCount }
    public var newestForgotten: LogIndex { remembered.newestForgotten }

    /// The last run to end stays, whatever its size.
    func forgetEndedRuns(_ change: inout Change) {
        let limits = change.limits
        while remembered.ended.count > 1,
            remembered.ended.count > limits.endedCountMax || remembered.endedByteCount > limits.endedByteCountMax,
            let run = remembered.ended.first, run.outbox.messages.isEmpty,
            change.now > run.state.closedMilliseconds &+ Int64(limits.rememberedRequestMilliseconds)
        {
            remembered.ended.removeFirst()
            run.isForgotten = true
            cache.didChange(run)
            if run.isSwiftWorkflow { functionEffects.append(.forgotten(run.id)) }
            remembered.endedByteCount -= run.byteCount
            remembered.byteCount -= run.byteCount
            remembered.newestForgotten = max(remembered.newestForgotten, run.id.index)
        }
    }

    /// From now on entries find all runs.
    func rememberAllRuns() {
        remembered = RememberedRuns()
        for run in cache.unorderedRuns { run.isForgotten = false }
    }

    /// Takes an ended run of `FormerRuns` that entries find no more, for the store.
    package func store(forgotten run: Execution) {
        let isHidden = lookUp(workflowID: run.request.workflowID) != nil
        (run.namespace, run.isForgotten, run.isCountedAsClosed) = (namespaces.standard, true, true)
        run.function?.dropRecords()
        cache.insert(run, isNewest: !isHidden)
        // The store will find it by its request, so the cache must.
        cache.nameByRequest(run)
        cache.didChange(run)
        countAsEnded(run)
    }

    // MARK: - Refusing

    /// What a command of a Swift run counts against `stateByteCountMax`.
    var usedByteCount: Int { rules.readsStore ? 0 : remembered.byteCount + otherByteCount }

    /// Runs in flight keep the last eighth of the memory to end in.
    func requireCapacity(replacing count: Int = 0, _ change: borrowing Change) throws(ExecutionRejection) {
        guard runningCount - count < change.limits.runningCountMax else {
            throw .exhausted("\(runningCount) workflows are running; at most \(change.limits.runningCountMax) may be")
        }
        try requireSpace(eighths: 7, change)
    }

    func requireSpace(eighths: Int = 8, _ change: borrowing Change) throws(ExecutionRejection) {
        guard rules.readsStore || usedByteCount < change.limits.stateByteCountMax / 8 * eighths else {
            throw .exhausted("the workflows take \(byteCount) bytes: try again when some have ended")
        }
    }
}

extension Execution {
    fileprivate func endsAfter(_ other: Execution) -> Bool {
        (state.closedIndex, id.index) > (other.state.closedIndex, other.id.index)
    }
}
