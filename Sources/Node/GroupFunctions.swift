import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralTemporalMessages
import RaftoralWorkflow

// Runs of functions, whichever machine of the group keeps them. Those that began before a cluster was upgraded are with the old one
// until they have been handed over.
extension WorkflowGroupMachine: FunctionRuns {
    func run(_ id: RunID) -> WorkflowRun? { executions.function(id) ?? machine.run(id) }

    /// With all records.
    func wholeRun(_ id: RunID) -> WorkflowRun? {
        id.group == executions.group ? executions.run(id.index)?.wholeFunction ?? machine.run(id) : nil
    }

    func newestRun(workflowID: String) -> WorkflowRun? {
        executions.run(workflowID: workflowID)?.function ?? machine.newestRun(workflowID: workflowID)
    }

    func runs(ownedBy node: NodeID, limit: Int) -> [WorkflowRun] {
        let found = executions.functions(ownedBy: node, limit: limit)
        return found + machine.runs(ownedBy: node, limit: limit - found.count)
    }

    func runs(ownedBy node: NodeID, except incarnation: Incarnation, limit: Int) -> [WorkflowRun] {
        let found = executions.functions(ownedBy: node, except: incarnation, limit: limit)
        return found + machine.runs(ownedBy: node, except: incarnation, limit: limit - found.count)
    }

    /// The nodes that own runs which are not over, in order.
    var owners: [NodeID] { Set(executions.functionOwners + machine.owners).ordered() }

    var replicatedLimits: WorkflowLimits? { machine.replicatedLimits }

    func variable(_ key: String) -> Variable? { machine.variable(key) }

    // MARK: - Commands

    /// Nil: the command is for the other machine.
    func applyToFunctions(_ command: Command, _ context: ApplyContext) -> (result: AppliedResult, effects: [Effect])? {
        guard executions.keeps(command) else { return nil }
        var (context, effects) = (context, [Effect]())
        if let answer = machine.admit(&context, &effects) { return (.workflow(answer), effects) }
        let (result, more) = executions.apply(
            command, context, machine.limits, otherByteCount: machine.stateByteCount, otherRun: runningElsewhere)
        let asked = take(more)
        return (.workflow(result), effects.isEmpty ? asked : effects + asked)
    }

    /// As many runs as the command says go over from the old machine.
    func adopt(_ command: ExecutionCommand.AdoptFunctions, _ context: ApplyContext) -> [Effect] {
        wantsStoring = !executions.keepsFunctions
        let given = machine.handOver(limit: Int(clamping: command.count))
        return take(executions.adopt(given, context, machine.limits, otherByteCount: machine.stateByteCount))
    }
}
