import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.ConfigureQueue: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.queueConfiguration.apply(self, &change)
        return .done
    }
}

extension ExecutionCommand.EndCount: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.queueConfiguration.apply(self, &change)
        return .done
    }
}

extension ExecutionCommand.Admit: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .own(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.task(run), &change) { run, change throws(ExecutionRejection) in
            onlyCounts ? run.slot.countForLimit(engine.rules) : try run.slot.admit(&change)
        }
    }
}
