import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages

// The engine's record and commands of a split, in the terms of the cluster.
extension EngineMachine {
    package var split: SplitState? {
        guard let record = engine.split else { return nil }
        let phase: SplitState.Phase =
            record.phase == .frozen ? .frozen : record.phase == .committed ? .committed : .aborted
        return SplitState(
            plan: record.plan, index: record.source?.splitIndex ?? 0, founders: record.founders, phase: phase)
    }

    package var ownedNamespaces: [NamespacePlace] {
        guard !engine.awaitsCommit else { return [] }
        return engine.namespaces.held.map {
            NamespacePlace(
                name: $0.name, number: $0.number, id: $0.record.id, hashRange: $0.range, hasStrays: $0.hasStrays,
                shardGroupIDs: $0.record.shardGroupIDs)
        }
    }

    package func obstacle(toMoving namespaces: [NamespacePlace]) -> String? {
        engine.obstacle(toMoving: namespaces.map(\.bareRecord))
    }

    package func wait(beforeMoving namespaces: [NamespacePlace]) -> String? {
        engine.wait(beforeMoving: namespaces.map(\.bareRecord))
    }

    package func replaceLostShards(_ shards: [NamespacePlace], of group: GroupID, at index: LogIndex) {
        LostShards.replace(shards.map(\.bareRecord), of: group, at: index, in: engine)
    }

    package func payload(for entry: SplitEntry) -> [UInt8] {
        let command: ExecutionCommand =
            switch entry {
            case .split(let plan, let founders, let places):
                .split(plan: plan, founders: founders, namespaces: places.map(\.bareRecord))
            case .end(let plan, let isCommitted, let places):
                .endSplit(
                    plan: plan, isCommitted: isCommitted, namespaces: places.map(\.bareRecord),
                    kept: places.compactMap(\.keptRecord))
            case .time: .advance(run: 0)
            }
        return ProposedCommand.payload(command, offers: [], in: "", by: [])
    }
}

extension NamespacePlace {
    fileprivate var keptRecord: NamespaceRecord? {
        keptHashRange.isWhole ? nil : NamespaceRecord(number: number, name: name, id: id, hashRange: keptHashRange)
    }

    fileprivate var bareRecord: NamespaceRecord {
        var record = NamespaceRecord(number: number, name: name, id: id, hashRange: hashRange)
        record.shardGroupIDs = shardGroupIDs
        return record
    }
}
