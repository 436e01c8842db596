import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.LimitNamespace: RunlessCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try Validation.refuse(for: NamespaceLimit.problem(in: limits))
        let namespace = engine.scope
        for (name, value) in limits { namespace.record.limits[name] = value == 0 ? nil : value }
        if !namespace.isSpread {
            namespace.record.reportedByteCount = storedByteCount
        } else if let quota = limits[NamespaceLimit.running.rawValue],
            namespace.runningCountMax == 0 || quota < namespace.runningCountMax
        {
            namespace.record.quotaEdition = change.index.rawValue
        }
        engine.namespaces.changed.insert(namespace.number)
        if !limits.isEmpty { engine.namespaces.didSetLimits(of: namespace) }
        if !limits.isEmpty { engine.didChangeSettings(of: namespace, change) }
        return .done
    }
}

extension Namespace {
    /// Nodes delete expired runs at different times. So entries go by the size that the log has reported, never by `storedByteCount`.
    package var isFull: Bool { storedByteCountMax > 0 && record.reportedByteCount >= storedByteCountMax }

    /// This node's figure is on the other side of the quota than the reported one. `Allot` reports that of all shards.
    package var needsReport: Bool {
        !isSpread && storedByteCountMax > 0 && (storedByteCount >= storedByteCountMax) != isFull
    }

    /// The quota that refuses a new run.
    /// - Parameter isReplacement: a running run ends for the new one.
    package func reachedQuota(isReplacement: Bool = false) -> NamespaceLimit? {
        if isFull { return .storedBytes }
        guard runningCountMax > 0, !isReplacement else { return nil }
        guard isSpread else { return runningCount >= runningCountMax ? .running : nil }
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
        if runningCountMax > 0, isSpread, !isReplacement, !isFull {
            let quota = SharedLimit(quotaOf: self)
            do { try ask(for: quota, hasRoom: runningCount < ceiling(of: quota).count) } catch {
                return ExecutionRejection.awaitedRoom
            }
        }
        return reachedQuota(isReplacement: isReplacement).map(explanation).map { "\($0.cause) \($0.remedy)" }
    }

    /// Children and successors never ask, because running workflows have to finish.
    func requireQuota(isReplacement: Bool = false) throws(ExecutionRejection) {
        if let reason = refusalOfStart(isReplacement: isReplacement) { throw .exhausted(reason) }
    }
}

extension ExecutionMachine {
    /// Takes the size of the histories that a batch has deleted.
    package func didFree(_ byteCounts: [Namespace.Number: Int64]) {
        guard !injectedBugs.keepsDeletedBytes else { return }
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
