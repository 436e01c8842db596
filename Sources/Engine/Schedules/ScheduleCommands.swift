import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.CreateSchedule: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToSchedules(.createSchedule(self), &change)
    }
}

extension ExecutionCommand.UpdateSchedule: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToSchedules(.updateSchedule(self), &change)
    }
}

extension ExecutionCommand.PatchSchedule: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToSchedules(.patchSchedule(self), &change)
    }
}

extension ExecutionCommand.DeleteSchedule: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToSchedules(.deleteSchedule(self), &change)
    }
}

extension ExecutionCommand.AdvanceSchedule: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { workflowID.isEmpty ? .none : .workflow(id: workflowID, runID: "") }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToSchedules(.advanceSchedule(self), &change)
    }
}

extension ExecutionCommand.TimeZone: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToSchedules(.timeZone(self), &change)
    }
}
