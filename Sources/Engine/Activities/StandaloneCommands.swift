import RaftoralBase
import RaftoralTemporalMessages

extension ExecutionCommand.StartStandaloneActivity: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .standalone(.activity, id: request.activityID, runID: "") }
    var expectedTasks: ExpectedTasks {
        guard request.startDelay.milliseconds == 0 else { return .none }
        return .firstTask(.activity, id: request.activityID, queue: request.taskQueue?.name ?? "")
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
    }
}

extension ExecutionCommand.CancelStandaloneActivity: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .standalone(.activity, id: request.activityID, runID: request.runID) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(request, &change)
    }
}

extension ExecutionCommand.TerminateStandaloneActivity: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .standalone(.activity, id: request.activityID, runID: request.runID) }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(request, &change)
    }
}

extension ExecutionCommand.DeleteStandaloneActivity: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .standalone(.activity, id: request.activityID, runID: request.runID) }
    var isStoredAtOnce: Bool { true }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(request, &change)
    }
}

extension ExecutionCommand.StartStandaloneOperation: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .standalone(.operation, id: request.operationID, runID: "") }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
    }
}

extension ExecutionCommand.CancelStandaloneOperation: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .standalone(.operation, id: request.operationID, runID: request.runID) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(request, &change)
    }
}

extension ExecutionCommand.TerminateStandaloneOperation: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .standalone(.operation, id: request.operationID, runID: request.runID) }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(request, &change)
    }
}

extension ExecutionCommand.DeleteStandaloneOperation: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .standalone(.operation, id: request.operationID, runID: request.runID) }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(request, &change)
    }
}
