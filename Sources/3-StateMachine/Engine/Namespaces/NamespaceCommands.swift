import RaftoralBase
import RaftoralEngineMessages

extension ExecutionCommand.RegisterNamespace: RulesLevelCommand, GroupCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard engine.group == .firstWorkflows else { throw .invalid("only group 1 registers namespaces") }
        guard shardGroupIDs.count != 1, shardGroupIDs.isPlacement
        else { throw .invalid("a namespace is spread over 2 to \(HashRange.shardCountMax) different groups") }
        if let closed = (shardGroupIDs + [groupID]).first(where: engine.namespaces.stubs.closedGroups.contains) {
            throw .precondition(
                "group \(closed) is being removed: name another, and finish 'raftoral group remove \(closed)'")
        }
        var record = record
        record.objectSupport = engine.rules.hasObjects ? .enabled : .undecided
        try engine.namespaces.register(record, in: groupID == 0 ? shardGroupIDs : [groupID], above: highestKnown)
        return .done
    }
}

extension ExecutionCommand.UpdateNamespace: RulesLevelCommand, RunlessCommand {
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        // A late command must not hit the next namespace of that name.
        if !id.isEmpty, id != engine.scope.record.id {
            throw .namespaceNotFound(engine.scope.name)
        }
        try engine.namespaces.update(engine.scope, self, at: change.now)
        engine.didChangeSettings(of: engine.scope, change)
        return .done
    }
}

extension ExecutionCommand.SearchAttributes: AnyLevelCommand, RunlessCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let result = try engine.applyToComponent(.searchAttributes(self), change)
        engine.didChangeSettings(of: engine.scope, change)
        return result
    }
}

extension ExecutionCommand.DeleteNamespace: AnyLevelCommand, RunlessCommand {
    var traits: CommandTraits { [.isStoredAtOnce, .freesSpace] }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard engine.scope !== engine.namespaces.standard else { throw .undeletableDefault }
        guard self.id == engine.scope.record.id else { throw .namespaceNotFound(engine.scope.name) }
        try engine.endpoints.requireNoTarget(in: engine.scope.name)
        // A split has halved the namespace since the call found it whole. Its deletion has to begin with the stub.
        if let stub = engine.namespaces.stubs[number: engine.scope.number], stub.stubTask != .deletion { throw .moved }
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
        answers.removeAll { numbers.contains($0.namespace) }
        let functions = cache.unorderedRuns.filter {
            $0.isSwiftWorkflow && $0.isRunning && numbers.contains($0.state.namespace)
        }
        functionEffects += functions.map(\.id).ordered().map { .forgotten($0) }
    }
}
