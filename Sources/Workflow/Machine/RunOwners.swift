import RaftoralBase

/// The life of a node that owns a run.
package struct RunOwner: Equatable, Sendable {
    package var node: NodeID
    package var incarnation: Incarnation

    package init(node: NodeID, incarnation: Incarnation) {
        self.node = node
        self.incarnation = incarnation
    }
}

extension WorkflowRun {
    /// Nil once it is over.
    package var life: RunOwner? { status.isEnded ? nil : RunOwner(node: owner, incarnation: ownerIncarnation) }
}

/// The runs that are not over, by their owners. A run is named by the log entry that began it.
package struct RunOwners {
    private struct Life {
        let incarnation: Incarnation
        var runs = ChunkedSortedSet<LogIndex>()
    }

    private var byNode: [NodeID: [Life]] = [:]

    package init() {}

    /// In order.
    package var nodes: [NodeID] { byNode.keys.ordered() }

    package mutating func insert(_ run: LogIndex, of owner: RunOwner) {
        if let place = place(owner) {
            byNode[owner.node]?[place].runs.insert(run)
        } else {
            let later = byNode[owner.node]?.firstIndex { $0.incarnation > owner.incarnation }
            var life = Life(incarnation: owner.incarnation)
            life.runs.insert(run)
            byNode[owner.node, default: []].insert(life, at: later ?? byNode[owner.node]?.count ?? 0)
        }
    }

    package mutating func remove(_ run: LogIndex, of owner: RunOwner) {
        guard let place = place(owner) else { return }
        byNode[owner.node]?[place].runs.remove(run)
        guard byNode[owner.node]?[place].runs.isEmpty == true else { return }
        byNode[owner.node]?.remove(at: place)
        if byNode[owner.node]?.isEmpty == true { byNode[owner.node] = nil }
    }

    private func place(_ owner: RunOwner) -> Int? {
        byNode[owner.node]?.firstIndex { $0.incarnation == owner.incarnation }
    }

    /// Runs of the node, oldest first within each of its lives, but for those of the life `incarnation`.
    package func runs(of node: NodeID, except incarnation: Incarnation? = nil, limit: Int = .max) -> [LogIndex] {
        var found: [LogIndex] = []
        for life in byNode[node] ?? [] where life.incarnation != incarnation {
            life.runs.ascending { index in
                guard found.count < limit else { return false }
                found.append(index)
                return true
            }
        }
        return found
    }

    package func count(of node: NodeID, except incarnation: Incarnation? = nil) -> Int {
        (byNode[node] ?? []).reduce(0) { $0 + ($1.incarnation == incarnation ? 0 : $1.runs.count) }
    }
}
