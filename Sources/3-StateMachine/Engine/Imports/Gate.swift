import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Namespace {
    /// While this holds, a workflow that does not run here may run on the other side of a move.
    package var isClosed: Bool { record.journal.map { $0.isClosing || $0.gateState != .open } ?? false }

    /// Whether the namespace is closed for a workflow id that has no running run.
    /// - Parameter kind: that of its newest run, or else of the run that would begin.
    package func isClosed(for kind: WorkflowKind?) -> Bool {
        guard isClosed, let journal = record.journal else { return false }
        guard let kind else { return true }
        // Running Swift workflows never move.
        if kind.queue == Execution.functionQueue, !journal.isClosing { return false }
        return journal.gate?.openTypes.contains { $0.isExactly(kind.type) } != true
    }

    /// Types that have moved start children of any type, as they did before this import.
    var isClosedToMessages: Bool { isClosed && record.journal?.gate?.openTypes.isEmpty != false }

    package func closedRefusal(of workflowID: String) -> String {
        if record.journal?.isClosing == true {
            return "namespace '\(name)' is being imported, and workflow '\(workflowID)' does not run here yet: "
                + "try again after the import"
        }
        let cause =
            record.journal?.gateState == .importing ? "its import was undone" : "it has moved to another cluster"
        return "namespace '\(name)' is closed for workflow '\(workflowID)', because \(cause): call the other side. "
            + "'raftoral import --open' opens it here"
    }
}

/// What decides whether a workflow passes the gate.
package struct WorkflowKind {
    let type: String
    let queue: String
}

extension Temporal.StartWorkflowExecutionRequest {
    package var workflowKind: WorkflowKind { WorkflowKind(type: workflowType.name, queue: taskQueue.name) }
}

extension ImportJournal {
    var isClosing: Bool { closesNamespace && holdsRuns }
    var gateState: GateState { gate?.state ?? .open }
    package var gateRevision: Int64 { gate?.revision ?? 0 }
}

extension ExecutionCommand.SetGate: EngineCommand, RunlessCommand {
    static var requiredLevel: UInt32 { Version.guaranteesLevel }
    var traits: CommandTraits { .freesSpace }

    func apply(in engine: ExecutionMachine, _: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard engine.scope.isHome else { throw .moved }
        guard var gate = gate, gate.revision < 1 << 53 else { throw .invalid("the gate needs the next revision") }
        var journal = engine.imports.journal ?? ImportJournal()
        if !setsClasses { gate.closedClasses = journal.gate?.closedClasses ?? [] }
        guard gate.revision > journal.gateRevision || gate == journal.gate else {
            throw .precondition(
                "another command has closed or opened namespace '\(engine.scope.name)': repeat this one")
        }
        journal.gate = gate
        return try engine.imports.save(journal)
    }
}
