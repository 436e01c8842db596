// The engine updates its figures by increments. Tests and the simulator derive them again from the stored state, and compare.
extension ExecutionMachine {
    /// Describes a figure of the runs that is wrong after the last entry.
    package func runInconsistency() -> String? {
        for run in cache.unorderedRuns where run.changedIndex == changedIndex && changedIndex > 0 {
            if let problem = run.inconsistency { return "run \(run.id): \(problem)" }
        }
        // The totals also count the runs that only the store has.
        guard cache.isComplete else { return nil }
        for namespace in namespaces.held {
            var (running, slots, versions) = (0, SlotCounts(), [VersionUse: Int]())
            var lines = KeyLines()
            for run in cache.unorderedRuns where run.namespace === namespace && run.isInSums {
                if let objectID = run.call.objectID { lines.replace(nil, by: run.call.place, of: objectID) }
                if run.isStray, !namespace.hasStrays { return "run \(run.id) is outside the range of its shard" }
                if run.isRunning { running += 1 }
                for (slot, isOfRuns) in run.slot.counted { slots.add(1, to: slot, isOfRuns: isOfRuns) }
                for use in run.version.storedVersionUses { versions.add(1, to: use) }
            }
            let problem =
                difference("the running count", namespace.runningCount, running)
                ?? difference("the slot count", namespace.slotCounts, slots)
                ?? difference("the order of calls", namespace.keyLines, lines)
                ?? difference("the version count", namespace.deployments?.runCounts ?? [:], versions)
            if let problem { return "namespace '\(namespace.name)': \(problem)" }
        }
        return nil
    }
}

extension Execution {
    /// Checks the invariants of the parts, and compares the run with what a node would make of it after a restart.
    fileprivate var inconsistency: String? {
        if let broken = reduceParts(nil, Parts.BrokenInvariant()) { return "it does not hold that \(broken)" }
        let loaded = Execution(id: id, state: wholeState)
        (loaded.history, loaded.namespace) = (history, namespace)
        loaded.refreshByteCount()
        loaded.reduceParts((), Parts.Fetch())
        return difference("the size", byteCount, loaded.byteCount)
            ?? difference("the counted history", countedHistoryByteCount, history.byteCount)
            ?? difference("the deadline", knownDeadline, loaded.wakeMilliseconds)
            ?? difference("the slot", slot.charged, loaded.slot.charged)
            ?? difference("the version", version.counted, loaded.version.counted)
    }
}

private func difference<Figure: Equatable>(_ name: String, _ kept: Figure, _ derived: Figure) -> String? {
    kept == derived ? nil : "\(name) is \(kept), but the state gives \(derived)"
}

extension Execution {
    /// Whether these are different events of the history.
    func hasEach(_ eventIDs: [Int64]) -> Bool {
        Set(eventIDs).count == eventIDs.count && eventIDs.allSatisfy { $0 > 0 && $0 <= history.count }
    }
}
