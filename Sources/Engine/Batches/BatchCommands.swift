import RaftoralBase
import RaftoralTemporalMessages

extension ExecutionCommand.StartBatch: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }

    var freesSpace: Bool {
        switch request.operation {
        case .deletionOperation?, .terminationOperation?, .deleteActivitiesOperation?, .terminateActivitiesOperation?:
            true
        default: false
        }
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToComponent(.startBatch(self), change)
    }
}

extension ExecutionCommand.BatchStep: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { subject?.runTarget ?? .none }
    func receivers(from run: Execution) -> [RunName] { subject?.receivers(from: run) ?? [] }

    func collectNeeds(
        in namespace: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs
    ) {
        subject?.collectNeeds(in: namespace, of: engine, at: milliseconds, &needs)
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
        return .done
    }
}

extension ExecutionCommand.EndBatch: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .none }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToComponent(.endBatch(self), change)
    }
}
