import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.RaiseLevel: GroupCommand {
    static let requiredLevel = Rules.anyLevel
    var traits: CommandTraits { [.isStoredAtOnce, .freesSpace] }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let readStore = engine.rules.readsStore
        engine.rules = Rules(level: max(engine.rules.level, level))
        if engine.rules.readsStore, !readStore { engine.rememberAllRuns() }
        guard engine.rules.fillsAllFields, !clusterID.isEmpty else { return .done }
        engine.keepSeedOfDefault(beforeID: clusterID)
        engine.namespaces.setDefaultID(clusterID)
        return .done
    }
}
