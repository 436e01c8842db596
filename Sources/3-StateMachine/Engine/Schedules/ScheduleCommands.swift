import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.CreateSchedule: SchedulerCommand, RunlessCommand {
    var command: ScheduleChange { .createSchedule(self) }
}

extension ExecutionCommand.UpdateSchedule: SchedulerCommand, RunlessCommand {
    var command: ScheduleChange { .updateSchedule(self) }
}

extension ExecutionCommand.PatchSchedule: SchedulerCommand, RunlessCommand {
    var command: ScheduleChange { .patchSchedule(self) }
}

extension ExecutionCommand.DeleteSchedule: SchedulerCommand, RunlessCommand {
    var command: ScheduleChange { .deleteSchedule(self) }
    var traits: CommandTraits { .freesSpace }
}

extension ExecutionCommand.AdvanceSchedule: SchedulerCommand {
    var command: ScheduleChange { .advanceSchedule(self) }
    /// A schedule asks about holds itself, and waits.
    var traits: CommandTraits { [.passesHolds, .staysAtHome] }
    var runTarget: Target { workflowID.isEmpty ? .none : .workflow(id: workflowID, runID: "") }
}

extension ExecutionCommand.ImportSchedule: SchedulerCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var command: ScheduleChange { .importSchedule(self) }
    var traits: CommandTraits { [.passesHolds, .staysAtHome] }
    var runTarget: Target {
        guard let running else { return .none }
        return .workflow(id: running.workflowID, runID: "")
    }
}

extension ExecutionCommand.TimeZone: SchedulerCommand, GroupCommand {
    var command: ScheduleChange { .timeZone(self) }
}
