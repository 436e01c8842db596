import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.RaiseLevel: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .none }
    var isStoredAtOnce: Bool { true }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let readStore = engine.rules.readsStore
        engine.rules = Rules(level: max(engine.rules.level, level))
        if engine.rules.readsStore, !readStore { engine.rememberAllRuns() }
        if engine.rules.fillsAllFields, !clusterID.isEmpty {
            engine.namespaces.standard.record.id = clusterID
            engine.namespaces.changed.insert(engine.namespaces.standard.number)
        }
        return .done
    }
}
