import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// The rewind of one group can lose the start of a child that lives on in another. If its parent starts the same id and type again,
// it gets that child, as a repeated step keeps its key. Until then, the child counts as stuck.

extension ParentExecution {
    package func hasLostStart(by last: Rewind?) -> Bool {
        isForgotten || last?.hasLost(entry: sentIndex, after: rewind?.rewoundIndex ?? 0) == true
    }

    func waitOfForgottenChild(in queue: String) -> Wait? {
        isForgotten ? Wait(kind: .lost, queue: queue, cause: Wait.parent, name: execution.workflowID) : nil
    }
}

extension Deliveries {
    /// Nil unless the start repeats a lost one.
    func adoptForgotten(
        _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, by parent: ParentExecution,
        _ change: inout Change
    ) -> MessageAnswer? {
        guard change.rules.findsForgottenChildren, parent.rewind != nil,
            let begun = engine.lookUp(workflowID: child.workflowID),
            let link = begun.state.parent, link.execution.runID == parent.execution.runID,
            link.hasLostStart(by: parent.rewind),
            begun.request.workflowType.name.isExactly(child.workflowType.name)
        else { return nil }
        reached("a parent adopts a child that it has forgotten")
        engine.update(begun, &change) { run, _ in
            run.state.parent = parent
            run.state.parent?.isUnconfirmed = link.isUnconfirmed
        }
        engine.resets.link(begun, to: parent.run, initiatedBy: parent.initiatedEventID, &change)
        return MessageAnswer(outcome: .done, runID: begun.state.firstRunID)
    }
}
