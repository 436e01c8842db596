import RaftoralBase
import RaftoralTemporalMessages

extension ExecutionCommand.RegisterNamespace: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.namespaces.register(record)
        return .done
    }
}

extension ExecutionCommand.UpdateNamespace: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.namespaces.update(engine.scope, self, at: change.now)
        return .done
    }
}

extension ExecutionCommand.DeleteNamespace: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .none }
    var isStoredAtOnce: Bool { true }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
        return .done
    }
}

extension ExecutionCommand.SearchAttributes: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToComponent(.searchAttributes(self), change)
    }
}
