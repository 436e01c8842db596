import RaftoralBase

// The memory of a group: when ended runs leave it, and what a full cluster refuses.
// docs/operating/operations.md has the same for operators.
extension ExecutionMachine {
    /// Ended runs that one entry evicts or passes over.
    private static let evictionCountMax = 256
    /// What a run may still take for signals, updates and steps while the cluster is full. They may be what ends it.
    static let overdraftByteCountMax = 64 << 10
    /// The least that a signal, update or step counts for while the cluster is full.
    private static let overdraftByteCountMin = 512

    /// What counts for `stateByteCountMax` besides the runs.
    public var otherByteCount: Int { variables.byteCount + (formerRuns?.byteCount ?? 0) }

    // MARK: - Evicting

    /// The last run to end stays, whatever its size.
    func evictEndedRuns(_ change: inout Change) {
        guard rules.recoversWhenFull else {
            while isOverEndedLimits(change.limits), let run = closed.first.flatMap({ runs[$0] }),
                run.state.outbox.isEmpty, !run.hasEndedRecently(change)
            {
                evict(at: 0, &change)
            }
            return
        }
        if change.now > earlyEvictionMilliseconds { earlyEvictionMilliseconds = 0 }
        while change.evictedCount < Self.evictionCountMax,
            let next = nextEviction(),
            next.milliseconds <= change.now
        {
            change.evictedCount += 1
            evict(at: next.place, &change)
        }
    }

    private func isOverEndedLimits(_ limits: WorkflowLimits) -> Bool {
        closed.count > 1 && (closed.count > limits.endedCountMax || closedByteCount > limits.endedByteCountMax)
    }

    /// Which ended run leaves next, and when.
    ///
    /// A run stays while a client may repeat a request to it. When memory is short, runs of workers leave before that, and starts
    /// look their ids up on disk. Raftoral's own API has no such lookup, so runs of functions stay.
    private func nextEviction() -> (place: Int, milliseconds: Int64)? {
        let isShort = closed.count > 1 && byteCount + otherByteCount > limits.stateByteCountMax
        guard isShort || isOverEndedLimits(limits) else { return nil }
        var next: (place: Int, milliseconds: Int64)?
        // A later run of the same id stays, too: else the earlier one would count as the newest.
        var staying: Set<UTF8Key> = []
        for place in 0..<min(closed.count - 1, Self.evictionCountMax) {
            guard let run = runs[closed[place]] else { continue }
            let key = UTF8Key(run.state.request.workflowID)
            // One that still has messages for other runs must not keep all later ones here.
            if run.state.outbox.isEmpty, !staying.contains(key) {
                if isShort, !run.isFunction { return (place, 0) }
                if next == nil { next = (place, run.rememberedUntil(limits) &+ 1) }
                if !isShort { break }
            }
            staying.insert(key)
        }
        return next
    }

    /// When the leader has to propose an entry, if only to tell the time: on a full cluster nothing else may come.
    public var housekeepingMilliseconds: Int64? {
        guard rules.recoversWhenFull else { return resetPieces.expiresMilliseconds }
        var next = resetPieces.expiresMilliseconds ?? .max
        // On a busy cluster other entries come first.
        let slack: Int64 = 1_000
        if let eviction = nextEviction() {
            next = min(next, eviction.milliseconds &+ slack)
        }
        if earlyEvictionMilliseconds > 0 { next = min(next, earlyEvictionMilliseconds &+ slack) }
        return next == .max ? nil : next
    }

    // MARK: - Refusing

    /// What counts for `stateByteCountMax`. Ended runs do not, because they make room.
    func usedByteCount(_ change: borrowing Change) -> Int {
        guard rules.recoversWhenFull else { return byteCount + otherByteCount }
        return byteCount - closedByteCount + otherByteCount
    }

    /// What counts against a new run: also the ended runs that cannot leave yet, as far as they exceed a quarter of the limit.
    func byteCountForStarts(_ change: borrowing Change) -> Int {
        max(usedByteCount(change), byteCount + otherByteCount - change.limits.stateByteCountMax / 4)
    }

    /// Runs in flight keep the last eighth of the memory to end in.
    func requireCapacity(replacing count: Int = 0, _ change: borrowing Change) throws(ExecutionRejection) {
        guard runningCount - count < change.limits.runningCountMax else {
            throw .exhausted("\(runningCount) workflows are running; at most \(change.limits.runningCountMax) may be")
        }
        guard byteCountForStarts(change) < change.limits.stateByteCountMax / 8 * 7 else { throw full }
    }

    private var full: ExecutionRejection {
        .exhausted("the workflows take \(byteCount) bytes: try again when some have ended")
    }

    /// For a signal or an update of this size.
    func requireSpace(for size: Int, in run: Execution, _ change: inout Change) throws(ExecutionRejection) {
        guard usedByteCount(change) < change.limits.stateByteCountMax / 8 * 8 || overdraw(size, run, &change) else {
            throw full
        }
    }

    /// Whether a run of the full cluster may take so many bytes. Each run has an allowance, so that none can keep another from ending.
    func overdraw(_ size: Int, _ run: Execution, _ change: inout Change) -> Bool {
        guard rules.recoversWhenFull, usedByteCount(change) < 2 * change.limits.stateByteCountMax else { return false }
        // The allowance is for one time of shortage, and for a minute at most.
        let isRenewed = change.now &- run.state.overdraftMilliseconds > 60_000
        let total = (isRenewed ? 0 : Int(run.state.overdraftByteCount)) + max(size, Self.overdraftByteCountMin)
        guard total <= Self.overdraftByteCountMax else { return false }
        if isRenewed { run.state.overdraftMilliseconds = change.now }
        run.state.overdraftByteCount = Int64(total)
        changes?.runs.insert(run.id.index)
        return true
    }

    /// A full cluster starts one child of each parent at a time: a parent cannot end without its children.
    func hasCapacity(forChildOf parent: Execution, _ change: borrowing Change) -> Bool {
        let (limits, used) = (change.limits, usedByteCount(change))
        if used < limits.stateByteCountMax, runningCount < limits.runningCountMax { return true }
        guard used < 2 * limits.stateByteCountMax, runningCount < 2 * limits.runningCountMax else { return false }
        // Children begin in the order of this list.
        return parent.state.children.first?.execution.runID.isEmpty ?? true
    }
}

extension Execution {
    /// Until then a client that has not got its answer may repeat a request.
    func rememberedUntil(_ limits: WorkflowLimits) -> Int64 {
        state.closedMilliseconds &+ Int64(limits.rememberedRequestMilliseconds)
    }

    func hasEndedRecently(_ change: borrowing Change) -> Bool { change.now <= rememberedUntil(change.limits) }
}
