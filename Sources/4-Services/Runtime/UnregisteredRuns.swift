import RaftoralBase
import RaftoralModel

/// The runs that a node owns without having their code, by that code and their namespace.
package struct UnregisteredRuns {
    private var groups: [(type: String, version: UInt32, namespace: UInt32, runs: ChunkedSortedSet<RunID>)] = []

    package func contains(_ id: RunID) -> Bool { groups.contains { $0.runs.contains(id) } }

    package func runs(
        limit: Int = .max, where isAsked: (_ type: String, _ version: UInt32, _ namespace: UInt32) -> Bool
    ) -> [RunID] {
        var found: [RunID] = []
        for group in groups where isAsked(group.type, group.version, group.namespace) {
            group.runs.ascending { id in
                if found.count < limit { found.append(id) }
                return found.count < limit
            }
        }
        return found
    }

    mutating func insert(_ run: WorkflowRun, in namespace: UInt32) {
        let index =
            groups.firstIndex { $0.type == run.type && $0.version == run.version && $0.namespace == namespace }
            ?? groups.count
        if index == groups.count { groups.append((run.type, run.version, namespace, ChunkedSortedSet())) }
        groups[index].runs.insert(run.id)
    }

    mutating func remove(_ id: RunID) {
        guard let index = groups.firstIndex(where: { $0.runs.contains(id) }) else { return }
        groups[index].runs.remove(id)
        if groups[index].runs.isEmpty { groups.remove(at: index) }
    }
}
