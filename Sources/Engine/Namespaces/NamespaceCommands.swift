import RaftoralEngineMessages

extension ExecutionCommand.RegisterNamespace: RulesLevelCommand, RunlessCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.namespaces.register(record)
        return .done
    }
}

extension ExecutionCommand.UpdateNamespace: RulesLevelCommand, RunlessCommand {
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.namespaces.update(engine.scope, self, at: change.now)
        return .done
    }
}

extension ExecutionCommand.SearchAttributes: AnyLevelCommand, RunlessCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.applyToComponent(.searchAttributes(self), change)
    }
}

extension ExecutionCommand.DeleteNamespace: AnyLevelCommand, RunlessCommand {
    var isStoredAtOnce: Bool { true }
    var freesSpace: Bool { true }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard engine.scope !== engine.namespaces.standard else {
            throw .precondition("the namespace 'default' cannot be deleted")
        }
        guard self.id == engine.scope.record.id else { throw .namespaceNotFound(engine.scope.name) }
        try engine.endpoints.requireNoTarget(in: engine.scope)
        engine.namespaces.remove(engine.scope)
        engine.scheduler?.didDelete(engine.scope)
        engine.deploymentChanges.deletedNamespaces.append(engine.scope.number)
        engine.runningCount -= engine.scope.runningCount
        let functions = engine.cache.unorderedRuns.filter {
            $0.namespace === engine.scope && $0.isSwiftWorkflow && $0.isRunning
        }
        engine.functionEffects += functions.map(\.id).ordered().map { .forgotten($0) }
        change.effects.append(.namespaceDeleted(engine.scope.number))
        return .done
    }
}
