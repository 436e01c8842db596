import RaftoralBase
import RaftoralTemporalMessages

extension ExecutionCommand.Start: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .workflow(id: request.workflowID, runID: "") }
    var expectedTasks: ExpectedTasks {
        if request.requestEagerExecution { return .none }
        return .firstTask(.workflow, id: request.workflowID, queue: request.taskQueue?.name ?? "")
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
    }
}

extension ExecutionCommand.Cancel: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { Target(request.workflowExecution, orNewestOf: request.firstExecutionRunID) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.find(request.workflowExecution, orNewestOf: request.firstExecutionRunID)
        guard run.isRunning else { return .done }
        return engine.update(run, &change) { $0.requestCancel(request, &$1) }
    }
}

extension ExecutionCommand.Terminate: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { Target(request.workflowExecution, orNewestOf: request.firstExecutionRunID) }
    var freesSpace: Bool { true }
    func receivers(from run: Execution) -> [RunName] { run.receiversOfEnd }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.running(request.workflowExecution, orNewestOf: request.firstExecutionRunID)
        return engine.update(run, &change) { $0.terminate(request, &$1) }
    }
}

extension ExecutionCommand.Delete: EngineCommand {
    static let requiredLevel = Version.rulesLevel
    var runTarget: Target { Target(execution) }
    var isStoredAtOnce: Bool { true }
    var freesSpace: Bool { true }
    func receivers(from run: Execution) -> [RunName] { run.receiversOfEnd }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.apply(self, &change)
        return .done
    }
}

extension ExecutionCommand.Advance: EngineCommand {
    static let requiredLevel = Rules.anyLevel
    var runTarget: Target { .own(run) }
    /// Without a run, the command only brings the time by which runs expire.
    var freesSpace: Bool { run == 0 }
    var expectedTasks: ExpectedTasks { .nextWorkflowTask(of: run) }
    func receivers(from run: Execution) -> [RunName] { run.receivers(of: run.state.outbox.lazy.compactMap(\.content)) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard let run = engine.lookUp(.index(run)) else { return .done }
        change.former = former
        return engine.update(run, &change) { $0.advance(&$1) }
    }
}
