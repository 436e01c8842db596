import RaftoralBase
import RaftoralEngineMessages

// A halving leaves each side with the runs of the other. Nothing finds these strays, so they never change again.
extension ExecutionCommand.DropStrays: RunlessCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var traits: CommandTraits { .freesSpace }

    func collectNeeds(in _: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs) {
        for run in countedRuns { engine.need(.index(run), at: milliseconds, &needs) }
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let namespace = engine.scope
        guard namespace.hasStrays, namespace.number == number, namespace.range == hashRange else { throw .outdated }
        for index in countedRuns { engine.strays.subtract(index) }
        engine.droppedRows.runs += (countedRuns + otherRuns).map {
            ($0, namespace.name, namespace.range, namespace.hasObjects)
        }
        engine.changedIndex = change.index
        if isLast {
            namespace.record.hasStrays = false
            engine.namespaces.changed.insert(namespace.number)
        }
        for queue in namespace.record.queues where queue.isLimited && (isLast || !countedRuns.isEmpty) {
            change.effects.append(.queueChanged(namespace.number, queue.kind, queue.name))
        }
        return .done
    }
}

/// What the next batch of the state store has to delete after a halving.
package struct DroppedRows: Sendable {
    /// Each comes with the name and the range by which the store checks that it is a stray.
    package var runs: [(index: LogIndex, namespace: String, owned: HashRange, hasObjects: Bool)] = []
    /// The namespaces whose recent ends the other side continues to count.
    package var recentEnds: [Namespace.Number] = []
}

/// Narrows the range of a shard, refuses the runs outside it, and takes them out of the replicated sums.
struct Strays {
    let engine: ExecutionMachine

    /// Whether the command names a run of another shard. An index or a run id alone cannot tell, and finds no stray.
    func isForOtherShard(_ command: ExecutionCommand) -> Bool {
        engine.scope.isSpread && !command.traits.contains(.staysAtHome) && isInOtherShard(command.runTarget)
    }

    func isInOtherShard(_ target: Target) -> Bool {
        guard !engine.injectedBugs.contains(.findsStrays) else { return false }
        return switch target {
        case .workflow(let id, _), .standalone(_, let id, _): !id.isEmpty && !engine.scope.owns(id: id)
        case .task(_, let hash): hash != 0 && !engine.scope.owns(hash)
        case .none, .own, .caller: false
        }
    }

    func narrow(_ namespace: Namespace, to range: HashRange, _ change: inout Change) {
        let former = namespace.range
        (namespace.record.hashRange, namespace.record.hasStrays) = (range, true)
        namespace.record.reportedByteCount -= namespace.record.reportedByteCount / 2
        engine.namespaces.changed.insert(namespace.number)
        engine.changedIndex = change.index
        if range.first != former.first {
            engine.droppedRows.recentEnds.append(namespace.number)
            // The counts of an import are the sums over all shards.
            namespace.record.journal?.clearCounts()
        }
        if engine.injectedBugs.contains(.dropsAnswersInSplit) {
            engine.answers.removeAll { $0.namespace == namespace.number }
        }
        let functions = engine.cache.unorderedRuns.filter {
            $0.isSwiftWorkflow && $0.isRunning && $0.namespace === namespace && $0.isStray
        }
        engine.functionEffects += functions.map(\.id).ordered().map { .forgotten($0) }
        for component in engine.components { component.didNarrow(namespace, from: former, in: engine) }
    }

    /// Two leaders may name the same run. It stays in memory until the store has deleted it, so every replica subtracts it once.
    fileprivate func subtract(_ index: LogIndex) {
        guard let run = engine.cache[index] else {
            return invariant(engine.cache.isAbsent(.index(index)), "what an entry drops is among its needs")
        }
        guard run.namespace === engine.scope, run.isStray, run.isInSums else { return }
        if run.isRunning {
            engine.runningCount -= 1
            engine.scope.runningCount -= 1
        }
        run.reduceParts((), Parts.Drop(engine: engine))
        run.isDropped = true
        engine.cache.didChange(run)
    }
}

extension Execution {
    /// A halving has given the run to another group.
    package var isStray: Bool { namespace.map { !$0.owns(workflowHash) } ?? false }

    /// Whether replicated sums count the run. No replica deletes such a run by itself.
    package var isInSums: Bool { (isRunning || state.keepsSlots || !version.countedBusyVersions.isEmpty) && !isDropped }
}

extension ExecutionMachine {
    var strays: Strays { Strays(engine: self) }

    package func takeDroppedRows() -> DroppedRows {
        defer { droppedRows = DroppedRows() }
        return droppedRows
    }

    /// For work that has found the run, and has waited since. A snapshot may have replaced its namespace meanwhile.
    package func mayHaveMoved(_ run: Execution) -> Bool {
        mayHaveMoved(run.state.namespace, hash: run.workflowHash)
    }

    package func mayHaveMoved(_ number: Namespace.Number, hash: @autoclosure () -> UInt64) -> Bool {
        split != nil && namespaces[number: number]?.owns(hash()) != true
    }
}
