import RaftoralTemporalMessages

// For the recovery of a damaged store, which leaves out the runs that it cannot read.
extension Execution {
    /// Where `version_counts` has this run.
    package var storedVersionUses: [VersionUse] {
        (versionUse.version.isUnversioned ? [] : [versionUse]) + countedBusyVersions
    }

    /// The child that has borrowed the slot of this run is lost.
    package func endLostLoan() {
        state.lentIndex = 0
        offerSlot()
    }

    /// Sends this run the message that its child would have sent, had it been terminated. An entry of the new cluster delivers it.
    package func reportLoss(of child: PendingChild, in namespace: String) {
        let end = Temporal.HistoryEvent.Attributes.childWorkflowExecutionTerminatedEventAttributes(
            .init(
                namespace: namespace, workflowExecution: child.execution, workflowType: .init(name: child.workflowType),
                initiatedEventID: child.initiatedEventID))
        let event = Temporal.HistoryEvent(eventType: end.eventType, attributes: end)
        state.outbox.append(OutgoingMessage(content: .childEnd(ChildEnd(run: id.index, event: event))))
    }
}
