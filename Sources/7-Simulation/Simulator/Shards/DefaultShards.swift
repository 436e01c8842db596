import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralEngine
import RaftoralModel
@_spi(Simulation) import RaftoralNode

/// One node for each shard of the default namespace, in which the checks look up the runs of the workloads.
struct DefaultShards {
    private var shards: [(range: HashRange, node: Node)] = []

    /// Returns nil unless these machines own all hashes.
    init?(_ members: [SimulatedMember]) {
        let nodes = members.compactMap(\.node)
        var covered = 0.0
        for node in nodes where !shards.contains(where: { $0.node.workflows.group.id == node.workflows.group.id }) {
            guard let range = node.workflows.engine.namespaces[defaultNamespace]?.range else { continue }
            shards.append((range, node))
            covered += range.fraction
        }
        guard abs(covered - 1) < 1e-6 else { return nil }
    }

    subscript(workflowID: String) -> Node {
        let hash = StableHash.workflow(workflowID, in: defaultNamespace)
        return (shards.first { $0.range.contains(hash) } ?? shards[0]).node
    }

    func run(_ id: RunID) -> WorkflowRun? {
        for shard in shards { if let run = shard.node.observedRun(id) { return run } }
        return nil
    }
}

extension [GroupID: Backup] {
    /// The index up to which the node's group was restored.
    func lastIndex(on node: Node) -> LogIndex { self[node.workflows.group.id]?.index ?? 0 }
}
