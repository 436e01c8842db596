import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.RegisterNamespace: RulesLevelCommand, GroupCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard engine.group == .firstWorkflows else { throw .invalid("only group 1 registers namespaces") }
        try engine.namespaces.register(record, in: groupID, above: highestKnown)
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
        guard engine.scope !== engine.namespaces.standard else { throw .undeletableDefault }
        guard self.id == engine.scope.record.id else { throw .namespaceNotFound(engine.scope.name) }
        try engine.endpoints.requireNoTarget(in: engine.scope.name)
        engine.drop([engine.scope], &change)
        return .done
    }
}

extension ExecutionMachine {
    /// Removes namespaces that were deleted or have moved. The batches of the store delete their runs little by little.
    func drop(_ dropped: [Namespace], _ change: inout Change) {
        let numbers = Set(dropped.map(\.number))
        for namespace in dropped where !namespace.isDeleted {
            namespaces.remove(namespace)
            scheduler?.didDelete(namespace)
            deploymentChanges.deletedNamespaces.append(namespace.number)
            runningCount -= namespace.runningCount
            change.effects.append(.namespaceDeleted(namespace.number))
        }
        namespaces.schedulePurge()
        let functions = cache.unorderedRuns.filter {
            $0.isSwiftWorkflow && $0.isRunning && numbers.contains($0.state.namespace)
        }
        functionEffects += functions.map(\.id).ordered().map { .forgotten($0) }
    }
}
