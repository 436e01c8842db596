import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.CreateSchedule: SchedulerCommand, RunlessCommand {
    var command: ExecutionCommand { .createSchedule(self) }
}

extension ExecutionCommand.UpdateSchedule: SchedulerCommand, RunlessCommand {
    var command: ExecutionCommand { .updateSchedule(self) }
}

extension ExecutionCommand.PatchSchedule: SchedulerCommand, RunlessCommand {
    var command: ExecutionCommand { .patchSchedule(self) }
}

extension ExecutionCommand.DeleteSchedule: SchedulerCommand, RunlessCommand {
    var command: ExecutionCommand { .deleteSchedule(self) }
    var freesSpace: Bool { true }
}

extension ExecutionCommand.AdvanceSchedule: SchedulerCommand {
    var command: ExecutionCommand { .advanceSchedule(self) }
    var runTarget: Target { workflowID.isEmpty ? .none : .workflow(id: workflowID, runID: "") }
}

extension ExecutionCommand.ImportSchedule: SchedulerCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var command: ExecutionCommand { .importSchedule(self) }
    var runTarget: Target {
        guard let running else { return .none }
        return .workflow(id: running.workflowID, runID: "")
    }
}

extension ExecutionCommand.TimeZone: SchedulerCommand, GroupCommand {
    var command: ExecutionCommand { .timeZone(self) }
}
