import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.ExpireRuns: RunlessCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let namespace = engine.scope
        // The leader has chosen the runs by settings that may have changed, and an earlier leader's entry may come late.
        guard var cold = namespace.record.coldStorage, cold.isOn, cold.marker == marker, cold.generation == generation,
            (milliseconds, lastRun) > (namespace.record.expiredMilliseconds, cold.lastRun)
        else { return .done }
        cold.lastRun = lastRun
        namespace.record.coldBox = .coldStorage(cold)
        namespace.record.expiredMilliseconds = milliseconds
        engine.namespaces.changed.insert(namespace.number)
        engine.namespaces.schedulePurge()
        return .done
    }
}

extension NamespaceRecord {
    package var coldStorage: ColdStorage? { if case .coldStorage(let cold) = coldBox { cold } else { nil } }

    /// - Parameter wanted: nil if only the retention changes.
    mutating func changeColdStorage(to wanted: ColdStorage?) throws(ExecutionRejection) {
        guard var cold = wanted ?? coldStorage else { return }
        // A namespace that has taken the name of a deleted one must not get its folder.
        guard cold.marker == coldStorage?.marker ?? cold.marker, number == 0 || cold.folder.hasSuffix(id) else {
            throw .precondition("another call has just changed namespace '\(name)': try again")
        }
        (cold.generation, cold.lastRun) = ((coldStorage?.generation ?? 0) &+ 1, 0)
        coldBox = .coldStorage(cold)
    }
}

extension Namespace {
    /// The leader may export the runs that ended before this time.
    package func exportLimit(at milliseconds: Int64) -> Int64 {
        let retention = record.retentionMilliseconds
        return max(record.expiredMilliseconds, retention > 0 ? jumps.time(retention, before: milliseconds) : 0)
    }

    /// For how many milliseconds the oldest run that may await its export has been past the retention.
    package func exportLag(at milliseconds: Int64) -> Int64 {
        guard let oldest = oldestEndMilliseconds else { return 0 }
        return max(0, exportLimit(at: milliseconds) &- max(oldest, record.expiredMilliseconds))
    }

    /// The time by which a run is retained that arrives ended. It never lies among the times that the export may have passed.
    func retainedEnd(ofImported closedMilliseconds: Int64, at milliseconds: Int64) -> Int64 {
        exportsRuns ? max(closedMilliseconds, exportLimit(at: milliseconds) &+ 1) : closedMilliseconds
    }
}

extension Execution {
    /// An ended run on its way to or from cold storage. It belongs to no machine.
    package convenience init(exported state: ExecutionState, id: RunID, history: [UInt8], in record: NamespaceRecord)
        throws(ImpossibleContent)
    {
        try self.init(of: state, id: id, history: history)
        guard !isRunning, kind == .workflow else { throw ImpossibleContent("run \(id) is no ended workflow") }
        (namespace, isExported) = (Namespace(record), true)
        // This undoes `retainedEnd`.
        if let end = self.history.event(self.history.count)?.eventTime {
            self.state.closedMilliseconds = min(state.closedMilliseconds, end.milliseconds)
        }
    }
}
