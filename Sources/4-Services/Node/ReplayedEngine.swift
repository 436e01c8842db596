import RaftoralArchive
import RaftoralBase
import RaftoralEngine
import RaftoralWorkflows

extension EngineMachine: ReplayedMachine {
    // A replay executes no Swift run, so each of them may leave.
    package func evict() { engine.evict { _ in true } }

    package var proposers: [NodeID] { engine.proposals.stored.map(\.0) }
    package var highestGroup: GroupID {
        engine.namespaces.stubs.all.flatMap { $0.shardGroupIDs + [$0.groupID] }.max() ?? .firstWorkflows
    }
}
