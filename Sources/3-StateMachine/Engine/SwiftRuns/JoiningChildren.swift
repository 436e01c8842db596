import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// The child of a Swift run joins the run of its id, unless the code asks for reuse. If the id stands for another request, the run
// stalls and forgets the call. So its next owner finds the position free, as after a refused command, and other code can fill it.
extension SwiftPart {
    /// Whether this child gets the header that lets it join. The calls of objects join by their own rules.
    func joins(_ child: Command.Delegation) -> Bool {
        run.state.function?.storesAttempts == true && (child.options?.idReuse ?? .unspecified) == .unspecified
            && !(run.namespace?.hasObjects == true && ObjectID.isCall(child.workflowID, type: child.type))
    }

    /// Whether the event says that a child could not join, because its id stands for another request.
    package func isRefusedJoin(_ failed: Temporal.StartChildWorkflowExecutionFailedEventAttributes) -> Bool {
        run.isSwiftWorkflow && failed.cause == .workflowAlreadyExists && mayJoin(failed.initiatedEventID)
    }

    private func mayJoin(_ initiatedEventID: Int64) -> Bool {
        guard case .startChildWorkflowExecutionInitiatedEventAttributes(let child)? = run.history[initiatedEventID]
        else { return false }
        return JoinHeader(in: child.header) == .allowed
    }

    /// The index among the open children of the one that has this record, if it was allowed to join. Its id begins with the key.
    func indexOfJoiningChild(_ record: HistoryEvent) -> Int? {
        run.children.open.firstIndex {
            $0.execution.workflowID.utf8.starts(with: record.key.utf8) && mayJoin($0.initiatedEventID)
                && position(ofWork: $0.initiatedEventID) == record.position
        }
    }

    /// Follows the event of a refusal that has just entered the history.
    func stallIfRefused(_ failed: Temporal.StartChildWorkflowExecutionFailedEventAttributes, _ change: borrowing Change)
    {
        guard isRefusedJoin(failed), let function = run.function, function.stalled.isEmpty else { return }
        stall(
            "\(StallCause.refusedCall.rawValue): the child \"\(failed.workflowID.shortened(to: 200))\" has not started, "
                + "because its id stands for another request: give the child another id, or an `idReuse` in its options. "
                + "The id of a run that was deleted, or has expired without completing, stays taken, too. "
                + "A child gets the outcome of another workflow only if their types and their stored inputs are equal, "
                + "which a codec or a `Set` may prevent",
            change)
        // A cancellation that has come while the start was on its way has found no stall to end.
        let askedIndex = UInt64(clamping: run.history.event(failed.initiatedEventID)?.taskID ?? 0)
        if function.cancelIndex.rawValue > askedIndex { retryRefusal(change.rules) }
    }
}
