import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.Update: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { Target(request.workflowExecution) }
    var expectedTasks: ExpectedTasks { .workflowTask(of: request.workflowExecution) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.find(request.workflowExecution, chain: request.firstExecutionRunID)
        if !run.updates.knows(request.request?.meta?.updateID ?? "", engine.rules) { try engine.requireSpace(change) }
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.updates.admit(request, &change)
            return .updating(run.id.index)
        }
    }
}
