import RaftoralEngineMessages

extension ExecutionCommand.Park: AnyLevelCommand {
    var runTarget: Target { .own(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.update(try engine.task(run), &change) { run, _ in run.swift.park(at: eventCount) }
    }
}

extension ExecutionCommand.ReportTrouble: AnyLevelCommand {
    var runTarget: Target { .own(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.update(try engine.task(run), &change) { run, change in run.trouble.apply(self, change) }
    }
}

extension ExecutionCommand.AdoptFunctions: AnyLevelCommand, RunlessCommand {
    var traits: CommandTraits { .isStoredAtOnce }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.convertRuns(self, &change)
        return .done
    }
}
