import RaftoralEngineMessages

extension ExecutionCommand.PutEndpoint: RulesLevelCommand, GroupCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.endpoints.apply(self, at: change.now)
        return .done
    }
}

extension ExecutionCommand.DeleteEndpoint: AnyLevelCommand, GroupCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.endpoints.apply(self)
        return .done
    }
}

extension ExecutionCommand.EndNexusAttempt: AnyLevelCommand {
    var runTarget: Target { .own(run) }
    var expectedTasks: ExpectedTasks { .nextWorkflowTask(of: run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard callbackNumber == 0 else {
            engine.endCallbackAttempt(self, &change)
            return .done
        }
        let run: Execution
        if let ended = engine.lookUp(.index(self.run)), !ended.isRunning, !ended.state.operations.isEmpty {
            run = ended
        } else {
            run = try engine.task(self.run)
        }
        guard let index = run.operations.operationIndex(ofEvent: scheduledEventID) else { throw .operationNotFound }
        engine.update(run, &change) { run, change in
            run.operations.step(at: index, &change) { $0.take(self, at: $1) }
            run.operations.advanceBackground(to: change.now)
        }
        return .done
    }
}

extension ExecutionCommand.CompleteOperation: AnyLevelCommand {
    var runTarget: Target { OperationReference(uncheckedToken: token).map { .caller($0.name) } ?? .none }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard let reference = engine.endpoints.reference(in: self.token) else {
            throw .invalid("the callback token is not one that this cluster gave")
        }
        guard [.completed, .failed, .canceled].contains(self.outcome.kind) else {
            throw .invalid("a completion must say that the operation has succeeded, has failed or is canceled")
        }
        guard engine.mayOwn(reference) else { throw .moved }
        guard engine.complete(reference, with: self.outcome, deliveryID: deliveryID, &change) else {
            throw .operationNotFound
        }
        return .done
    }
}
