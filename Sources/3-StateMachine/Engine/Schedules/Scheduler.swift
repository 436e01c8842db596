import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The replicated state of schedules. It starts and ends runs within its own entries, and hears what becomes of them.
package protocol Scheduler: AnyObject {
    /// - Parameter perform: applies a start, a cancellation or a termination of the workflow that the command names.
    func apply(
        _ command: ScheduleChange, _ entry: ScheduleEntry, in engine: ExecutionMachine,
        perform: (ExecutionCommand) -> ExecutionResult
    ) throws(ExecutionRejection)
    /// The run has ended, and no other one continues it.
    func didEnd(_ run: Execution, at milliseconds: Int64)
    /// A reset has made the run, or an import has released it.
    func didResume(_ run: Execution, at milliseconds: Int64)
    /// One of the two has happened in another shard.
    func didHear(_ report: ScheduleReport, in namespace: Namespace.Number, at milliseconds: Int64)
    func didDelete(_ namespace: Namespace)
    /// Why the schedule is paused. Nil: it is active, or does not exist.
    func pauseNotes(ofSchedule id: String, in namespace: Namespace.Number) -> String?
    /// No present schedule acts until its release. A rewind has gone back to this time.
    func hold(since milliseconds: Int64)
    /// - Parameter skipped: the schedules that were held skip their times up to this one.
    func release(skippingThrough skipped: Int64, at milliseconds: Int64)
}

package enum ScheduleChange {
    case createSchedule(ExecutionCommand.CreateSchedule)
    case updateSchedule(ExecutionCommand.UpdateSchedule)
    case patchSchedule(ExecutionCommand.PatchSchedule)
    case deleteSchedule(ExecutionCommand.DeleteSchedule)
    case advanceSchedule(ExecutionCommand.AdvanceSchedule)
    case importSchedule(ExecutionCommand.ImportSchedule)
    case timeZone(ExecutionCommand.TimeZone)
}

package struct ScheduleEntry {
    package let index: LogIndex
    package let milliseconds: Int64
    package let namespace: Namespace
}

/// A command that the `Scheduler` applies.
protocol SchedulerCommand: RulesLevelCommand {
    var command: ScheduleChange { get }
}

extension SchedulerCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard let scheduler = engine.scheduler else { throw .invalid("no feature of this program applies the command") }
        let entry = ScheduleEntry(index: change.index, milliseconds: change.now, namespace: engine.scope)
        try scheduler.apply(command, entry, in: engine) { inner in
            do throws(ExecutionRejection) { return try engine.perform(inner, &change) } catch { return .refused(error) }
        }
        engine.changedIndex = change.index
        return .done
    }
}

extension ExecutionMachine {
    /// For the workflow that the entry names.
    package func isRunning(_ chain: ScheduledRun) -> Bool {
        lookUp(workflowID: chain.workflowID).map { $0.isRunning && $0.state.firstRunID == chain.firstRunID } ?? false
    }

    package func workflowIDByteCountMax(isSwiftWorkflow: Bool) -> Int {
        isSwiftWorkflow ? limits.identifierByteCountMax : Validation.nameByteCountMax
    }

    /// Why the attributes cannot be those of a run in the namespace of the entry.
    package func problem(in attributes: Temporal.SearchAttributes?) -> String? { attributes?.problem(searchAttributes) }
}
