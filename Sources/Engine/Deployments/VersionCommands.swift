import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.RunOptions: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { Target(request.workflowExecution, orNewestOf: firstRunID) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.running(request.workflowExecution, orNewestOf: firstRunID)
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.version.changeOptions(request, in: engine.scope, &change)
        }
    }
}
