import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel

/// The engine's one hook for Swift runs that have checkpoints but no history of events. The module Migrations keeps them until a
/// log entry converts them.
public protocol FormerRuns: AnyObject {
    var runCount: Int { get }
    var byteCount: Int { get }
    /// True until the first conversion: new Swift runs still begin in the former format.
    var takesStarts: Bool { get }
    func runningRun(workflowID: String) -> RunID?
    /// Nil: the engine applies the command.
    func apply(
        _ command: Command, _ context: ApplyContext, in engine: ExecutionMachine
    ) throws(CommandRejection) -> CommandResult?
    func evictEndedRuns(in engine: ExecutionMachine)
    /// Removes the next runs, and returns them with their histories.
    /// - Parameter runID: gives a run its id in Temporal's API.
    func convert(
        _ command: ExecutionCommand.AdoptFunctions, in engine: ExecutionMachine, runID: (RunID) -> String
    ) -> [Execution]
    /// Fills the empty engine from the data of a snapshot file.
    func restore(snapshotFile: [UInt8], in engine: ExecutionMachine) throws(MalformedBytes)
}

extension ExecutionMachine {
    func convertRuns(_ command: ExecutionCommand.AdoptFunctions, _ change: inout Change) {
        let former = formerRuns
        let runs = former?.convert(command, in: self) { change.makeRunID("\($0)") }
        for run in runs ?? [] {
            insert(run)
            if !run.isRunning { countAsClosed(run) }
            didChange(run, &change)
        }
        forgetEndedRuns(&change)
    }
}
