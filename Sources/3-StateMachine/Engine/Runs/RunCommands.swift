import RaftoralEngineMessages

extension ExecutionCommand.Start: AnyLevelCommand {
    var runTarget: Target { .workflow(id: request.workflowID, runID: "") }
    var traits: CommandTraits { [.isFrequent, .mayAwaitRoom] }
    var expectedTasks: ExpectedTasks {
        if request.requestEagerExecution { return .none }
        return .firstTask(.workflow, id: request.workflowID, queue: request.taskQueue.name)
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.starts.apply(self, &change)
    }
}

extension ExecutionCommand.Cancel: AnyLevelCommand {
    var runTarget: Target { Target(request.workflowExecution, orNewestOf: request.firstExecutionRunID) }
    var traits: CommandTraits { .isJobStep }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.find(request.workflowExecution, orNewestOf: request.firstExecutionRunID)
        guard run.isRunning else {
            run.reset.noteCancellation(afterEndIn: engine, &change)
            return .done
        }
        return engine.update(run, &change) { $0.requestCancel(request, &$1) }
    }
}

extension ExecutionCommand.Terminate: AnyLevelCommand {
    var runTarget: Target { Target(request.workflowExecution, orNewestOf: request.firstExecutionRunID) }
    var traits: CommandTraits { [.isJobStep, .freesSpace] }
    func receivers(from run: Execution) -> [RunName] { run.outbox.receiversOfEnd }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.running(request.workflowExecution, orNewestOf: request.firstExecutionRunID)
        return engine.update(run, &change) { $0.terminate(request, &$1) }
    }
}

extension ExecutionCommand.Advance: AnyLevelCommand {
    var runTarget: Target { .own(run) }
    /// Without a run, the command only brings the time by which runs expire.
    var traits: CommandTraits { run == 0 ? .freesSpace : [] }
    var expectedTasks: ExpectedTasks { .nextWorkflowTask(of: run) }
    func receivers(from run: Execution) -> [RunName] {
        let receivers =
            run.outbox.receivers(of: run.outbox.messages.lazy.compactMap(\.content)) + run.call.namesOfNextCaller
        // The budget of an entry may reach only the first ones.
        return run.outbox.passableTurns != 0 ? run.outbox.turnTakers + receivers : receivers + run.outbox.turnTakers
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        if announcesJump { engine.namespaces.jumps.noticeMilliseconds = change.now }
        guard let run = engine.lookUp(.index(run)) else { return .done }
        change.lookup = former.map { .found($0) }
        engine.update(run, &change) { run, change in
            engine.rewinds.doubtAttempts(of: run)
            if let presence {
                run.activities.excuse(presence, now: change.now)
                run.workflowTask.excuse(presence, now: change.now)
            }
            run.advance(&change)
        }
        return .done
    }
}

extension ExecutionCommand.Delete: RulesLevelCommand {
    var runTarget: Target { Target(execution) }
    /// An ended run may be in the way of an import, by its id or by a quota.
    var traits: CommandTraits { [.passesHoldsIfEnded, .isJobStep, .isStoredAtOnce, .freesSpace] }
    func receivers(from run: Execution) -> [RunName] { run.outbox.receiversOfEnd + run.call.namesOfNextCaller }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.find(self.execution)
        defer { engine.marks.leave(for: run, at: change.now) }
        return engine.update(run, &change) { run, change in
            run.call.warnCallers()
            return run.delete(&change)
        }
    }
}

extension Execution {
    /// The run is terminated first, so that its parent and its children hear of its end.
    func delete(_ change: inout Change) -> ExecutionResult {
        if isRunning { terminate(because: "Delete \(kind.noun) execution", &change) }
        state.isDeleted = true
        activities.shortenLingering(change)
        operations.removeAll()
        return .done
    }
}
