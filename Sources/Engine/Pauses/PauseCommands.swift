import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.Pause: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { Target(request.run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.running(request.run), &change) { run, change throws(ExecutionRejection) in
            try run.pause.begin(request, &change)
        }
    }
}

extension ExecutionCommand.Unpause: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { Target(request.run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.running(request.run), &change) { run, change throws(ExecutionRejection) in
            try run.pause.end(request, &change)
        }
    }
}
