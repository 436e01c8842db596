import RaftoralBase
import RaftoralModel

/// The incarnation of a node that owns a run.
struct RunOwner: Equatable, Sendable {
    var node: NodeID
    var incarnation: Incarnation
}

extension WorkflowRun {
    /// Nil once it is over.
    var currentOwner: RunOwner? { status.isEnded ? nil : RunOwner(node: owner, incarnation: ownerIncarnation) }
}

/// The runs that are not over, by their owners. A run is named by the log entry that began it.
struct RunOwners {
    private struct Runs {
        let incarnation: Incarnation
        var runs = ChunkedSortedSet<LogIndex>()
    }

    private var byNode: [NodeID: [Runs]] = [:]

    /// In order.
    var nodes: [NodeID] { byNode.keys.ordered() }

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

    private func place(_ owner: RunOwner) -> Int? {
        byNode[owner.node]?.firstIndex { $0.incarnation == owner.incarnation }
    }

    /// Runs of the node, oldest first within each of its incarnations, except those of `incarnation`.
    func runs(of node: NodeID, except incarnation: Incarnation? = nil, limit: Int = .max) -> [LogIndex] {
        var found: [LogIndex] = []
        for owned in byNode[node] ?? [] where owned.incarnation != incarnation {
            owned.runs.ascending { index in
                guard found.count < limit else { return false }
                found.append(index)
                return true
            }
        }
        return found
    }
}
