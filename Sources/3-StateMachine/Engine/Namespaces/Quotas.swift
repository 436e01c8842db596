import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.LimitNamespace: RunlessCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try Validation.refuse(for: NamespaceLimit.problem(in: limits))
        let namespace = engine.scope
        namespace.prepare(for: self, change)
        for (name, value) in limits { namespace.record.limits[name] = value == 0 ? nil : value }
        engine.namespaces.changed.insert(namespace.number)
        if !limits.isEmpty { engine.namespaces.didSetLimits(of: namespace) }
        if !limits.isEmpty { engine.didChangeSettings(of: namespace, change) }
        return .done
    }
}

extension Namespace {
    /// Nodes delete expired runs at different times. So entries go by the size that the log has reported, never by `storedByteCount`.
    package var isOutOfBytes: Bool { storedByteCountMax > 0 && record.reportedByteCount >= byteCeiling }

    /// The histories of all shards together have reached the quota.
    package var isFull: Bool { isOutOfBytes && ceiling(of: SharedLimit(bytesOf: self)).isReached }

    /// The size of its histories from which on this group refuses starts, if the namespace has a quota of bytes.
    package var byteCeiling: Int64 { ceiling(of: SharedLimit(bytesOf: self)).count }

    /// What counts for the quota on this node. Nothing tells the size of strays, so they are taken for half of what there was.
    package var ownByteCount: Int64 {
        hasStrays ? min(storedByteCount, max((storedByteCount + 1) / 2, record.reportedByteCount)) : storedByteCount
    }

    /// This node's figure is on the other side of the ceiling than the reported one.
    package var needsReport: Bool { storedByteCountMax > 0 && (ownByteCount >= byteCeiling) != isOutOfBytes }

    /// The quota that refuses a new run.
    /// - Parameter isReplacement: a running run ends for the new one.
    package func reachedQuota(isReplacement: Bool = false) -> NamespaceLimit? {
        if isFull { return .storedBytes }
        guard runningCountMax > 0, !isReplacement else { return nil }
        let ceiling = ceiling(of: SharedLimit(quotaOf: self))
        return runningCount >= ceiling.count && ceiling.isReached ? .running : nil
    }

    package func explanation(of quota: NamespaceLimit) -> (cause: String, remedy: String) {
        let (noun, action, flag) =
            quota == .running
            ? ("running workflows", "Wait until some have ended", "--max-running")
            : ("of stored histories", "Delete workflows, shorten the retention", "--max-stored-bytes")
        return (
            "Namespace '\(name)' has reached its quota of \(quota.text(record[quota])) \(noun), and refuses starts.",
            "\(action), or have an admin raise the quota with 'raftoral namespace update \(flag)'."
        )
    }

    func refusalOfStart(isReplacement: Bool = false) -> String? {
        do { try askForQuotas(isReplacement: isReplacement) } catch { return ExecutionRejection.awaitedRoom }
        return reachedQuota(isReplacement: isReplacement).map(explanation).map { "\($0.cause) \($0.remedy)" }
    }

    private func askForQuotas(isReplacement: Bool) throws(ExecutionRejection) {
        if awaitsLimits { throw .awaitsRoom }
        if storedByteCountMax > 0 { try ask(for: SharedLimit(bytesOf: self), hasRoom: !isOutOfBytes) }
        guard runningCountMax > 0, !isReplacement, !isFull else { return }
        let quota = SharedLimit(quotaOf: self)
        try ask(for: quota, hasRoom: runningCount < ceiling(of: quota).count)
    }

    /// Children and successors never ask, because running workflows have to finish.
    func requireQuota(isReplacement: Bool = false) throws(ExecutionRejection) {
        if let reason = refusalOfStart(isReplacement: isReplacement) { throw .exhausted(reason) }
    }
}

extension ExecutionMachine {
    /// Takes the size of the histories that a batch has deleted.
    package func didFree(_ byteCounts: [Namespace.Number: Int64]) {
        guard !injectedBugs.contains(.keepsDeletedBytes) else { return }
        for (number, byteCount) in byteCounts { namespaces[held: number]?.storedByteCount -= byteCount }
    }

    /// For the simulator: the size of the histories that the store has if this node's figures are right. It is nil during a batch.
    package var expectedStoredByteCounts: [Namespace.Number: Int64]? {
        guard !cache.isWriting else { return nil }
        var counts = Dictionary(uniqueKeysWithValues: namespaces.held.map { ($0.number, $0.storedByteCount) })
        for run in cache.unorderedRuns where run.cached.isChanged {
            counts[run.state.namespace]? -= Int64(run.history.suffix(from: run.storedEventCount + 1).bytes.count)
        }
        return counts
    }
}
