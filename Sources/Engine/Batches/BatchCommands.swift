import RaftoralBase
import RaftoralEngineMessages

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

extension ExecutionCommand.EndBatch: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .none }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToComponent(.endBatch(self), change)
    }
}
