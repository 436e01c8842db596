import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel

package enum LostShards {
    /// Gives a state that is being recovered an empty shard for each one whose creation it has lost. Nobody could create these
    /// again, because their namespaces continue in other groups. The splits that it has missed follow as entries.
    /// - Parameter owner: the group that continues from this state.
    package static func replace(
        _ records: [NamespaceRecord], of owner: GroupID, at index: LogIndex, in engine: ExecutionMachine
    ) {
        let namespaces = engine.namespaces
        var change = engine.makeChange(
            ApplyContext(group: owner, index: index, timeMilliseconds: engine.newestMilliseconds))
        for record in records.ordered(by: { $0.number < $1.number }) {
            if let shard = namespaces[held: record.number], shard.isSpread || !record.hashRange.isWhole {
                if shard.isHome { engine.doubtSettings(of: shard) }
                engine.doubtLimits(of: shard)
            }
            if record.number == 0 {
                // An empty state has the whole of `default`.
                guard engine.split == nil, namespaces.standard.isOwned, !record.hashRange.isWhole else { continue }
                engine.strays.narrow(namespaces.standard, to: record.hashRange, &change)
            } else {
                guard record.number > namespaces.highestNumber else { continue }
                // The lost entries have deleted an earlier namespace of this name.
                if let older = namespaces.held.first(where: { $0.name.isExactly(record.name) }) {
                    engine.drop([older], &change)
                }
                if let older = namespaces.stubs[record.name] { namespaces.stubs.remove(older.number) }
                namespaces.adopt(record.stub(in: owner), in: owner)
                namespaces[number: record.number]?.record.hashRange = record.hashRange
                // At its commit, a new group drops all that its split does not name.
                if engine.awaitsCommit { engine.split?.namespaces.append(record.number) }
            }
            guard let shard = namespaces[number: record.number] else { continue }
            engine.doubtSettings(of: shard)
            engine.doubtLimits(of: shard)
            if owner == .firstWorkflows { namespaces.stubs.put(record.stub(in: owner)) }
        }
    }
}
