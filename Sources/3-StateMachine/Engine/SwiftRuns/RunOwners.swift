import RaftoralModel
import RaftoralBase

/// The incarnation of a node that owns a run. A worker always has the incarnation 1, and a queue 0.
package struct RunOwner: Equatable, Sendable {
    package var node: NodeID
    package var incarnation: Incarnation

    package init(node: NodeID, incarnation: Incarnation) { (self.node, self.incarnation) = (node, incarnation) }
}

extension SwiftPart {
    /// Nil unless a function has to be executed: not before its time, not while it is parked, and not after its end.
    /// A stalled run keeps its owner, because the next one tries again. In a queue it waits for an operator.
    package var activeOwner: RunOwner? {
        guard let function = run.state.function, run.isRunning, run.state.firstTaskMilliseconds == 0,
            function.parkedEventCount != run.history.count, !function.owner.isQueue || function.stalled.isEmpty
        else { return nil }
        return RunOwner(node: function.owner, incarnation: function.ownerIncarnation)
    }

    func didDrop(in engine: ExecutionMachine) {
        if let owner = activeOwner { engine.owners.remove(run.id.index, of: owner) }
    }

    /// An event, a retry, a slot or an update that has come since the owner saw the function wait makes this void.
    func park(at eventCount: Int64) -> ExecutionResult {
        if eventCount == run.history.count, !hasRetriedStep, !holdsStepSlot, !hasDueAttempt, !run.updates.areWaiting {
            run.state.function?.parkedEventCount = eventCount
        }
        return .done
    }
}

/// The runs that need their owners, also those that are not in memory. A run is named by the log entry that began it.
struct RunOwners {
    private struct Runs {
        let incarnation: Incarnation
        var runs = ChunkedSortedSet<LogIndex>()
    }

    private var byNode: [NodeID: [Runs]] = [:]
    /// Frozen runs that a search has come across. They would fill each of its batches.
    private var frozen: [(run: LogIndex, owner: RunOwner)] = []

    /// In order.
    var nodes: [NodeID] { byNode.keys.ordered() }

    var queuedCount: Int { byNode.reduce(0) { $0 + ($1.key.isQueue ? $1.value.reduce(0) { $0 + $1.runs.count } : 0) } }

    mutating func insert(_ run: LogIndex, of owner: RunOwner) {
        if let place = place(owner) {
            byNode[owner.node]?[place].runs.insert(run)
        } else {
            let later = byNode[owner.node]?.firstIndex { $0.incarnation > owner.incarnation }
            var owned = Runs(incarnation: owner.incarnation)
            owned.runs.insert(run)
            byNode[owner.node, default: []].insert(owned, at: later ?? byNode[owner.node]?.count ?? 0)
        }
    }

    mutating func remove(_ run: LogIndex, of owner: RunOwner) {
        guard let place = place(owner) else { return }
        byNode[owner.node]?[place].runs.remove(run)
        guard byNode[owner.node]?[place].runs.isEmpty == true else { return }
        byNode[owner.node]?.remove(at: place)
        if byNode[owner.node]?.isEmpty == true { byNode[owner.node] = nil }
    }

    mutating func remove(_ run: LogIndex, of node: NodeID) {
        for owned in byNode[node] ?? [] { remove(run, of: RunOwner(node: node, incarnation: owned.incarnation)) }
    }

    mutating func freeze(_ run: LogIndex, of owner: RunOwner) { frozen.append((run, owner)) }
    mutating func dropFrozen() { frozen = [] }

    mutating func thaw() {
        for (run, owner) in frozen { insert(run, of: owner) }
        frozen = []
    }

    private func place(_ owner: RunOwner) -> Int? {
        byNode[owner.node]?.firstIndex { $0.incarnation == owner.incarnation }
    }

    /// Runs of the node, oldest first within each of its incarnations.
    func runs(of node: NodeID, limit: Int, where isAsked: (Incarnation) -> Bool) -> [LogIndex] {
        var found: [LogIndex] = []
        for owned in byNode[node] ?? [] where isAsked(owned.incarnation) {
            owned.runs.ascending { index in
                guard found.count < limit else { return false }
                found.append(index)
                return true
            }
        }
        return found
    }
}

extension ExecutionMachine {
    /// The nodes, queues and workers that have runs of functions, in order.
    public var functionOwners: [NodeID] { owners.nodes }

    /// The runs that wait for a worker.
    package var queuedFunctionCount: Int { owners.queuedCount }

    /// Nil also when the run is only in the store.
    public func function(_ id: RunID) -> WorkflowRun? {
        guard let run = run(id.index), run.id == id else { return nil }
        return run.function
    }

    /// The runs that need this node, in the incarnations that are asked for.
    public func functions(
        ownedBy node: NodeID, limit: Int = .max, where isAsked: (Incarnation) -> Bool = { _ in true }
    ) -> [RunID] {
        owners.runs(of: node, limit: limit, where: isAsked).map(runID(at:))
    }

    /// The run has gone with its namespace, is a stray, or is frozen.
    package func dropOwner(of id: RunID, _ node: NodeID) {
        owners.remove(id.index, of: node)
        guard let run = cache[id.index], isFrozen(run), let owner = run.swift.activeOwner else { return }
        owners.freeze(id.index, of: owner)
    }
}
