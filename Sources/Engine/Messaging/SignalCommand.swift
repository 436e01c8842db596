import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.Signal: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { Target(request.workflowExecution) }
    var expectedTasks: ExpectedTasks { .workflowTask(of: request.workflowExecution) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let found = try engine.find(request.workflowExecution)
        if found.signals.knows(request.requestID, engine.rules), !found.isRunning { return .done }
        let run = try engine.running(request.workflowExecution)
        try engine.requireSpace(change)
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.signals.receive(request, &change)
        }
    }
}
