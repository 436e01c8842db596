import RaftoralBase
import RaftoralTemporalMessages

extension ExecutionCommand.PutEndpoint: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.endpoints.apply(self, engine.namespaces, at: change.now)
        return .done
    }
}

extension ExecutionCommand.DeleteEndpoint: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.endpoints.apply(self)
        return .done
    }
}

extension ExecutionCommand.EndNexusAttempt: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .own(run) }
    var expectedTasks: ExpectedTasks { .nextWorkflowTask(of: run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
        return .done
    }
}

extension ExecutionCommand.CompleteOperation: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { OperationReference(uncheckedToken: token).map { .caller($0.name) } ?? .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
        return .done
    }
}

extension ExecutionCommand.ResendCallbacks: EngineCommand {
    static let requiredLevel = Version.correctionsLevel
    var runTarget: Target { .task(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
    }
}
