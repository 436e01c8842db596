import RaftoralEngineMessages
import RaftoralTemporalMessages

// A repair is a reset that gives some steps another try, and keeps the outcomes of all others that were open at its point.
extension Repair {
    /// The plan of the repair holds only as long as the workflow has done nothing more, and nobody has cancelled or terminated it.
    func requireUnchanged(_ base: Execution, newest: Execution?) throws(ExecutionRejection) {
        if base.isRunning, base.state.function?.stalled.isEmpty == true { throw .outdated }
        guard newest === base, base.workflowTask.previousStartedEventID == previousStartedEventID,
            base.isRunning || !wasRunning, base.state.isCancelRequested == wasCancelRequested
        else {
            throw .outdated
        }
    }

    /// The handler of a Nexus operation would answer the old request id with the old outcome.
    func renewOperations(in restored: inout ExecutionState, _ change: borrowing Change) {
        for eventID in retriedEventIDs {
            let requestID = change.makeRunID("\(restored.runID) operation \(eventID)")
            restored.renewOperation(eventID, requestID: requestID)
        }
    }
}

extension EventAttributes {
    /// If the event reports the start or the end of a step, the id of the event that began the step.
    package var reportedStep: Int64? {
        if case .activityTaskStartedEventAttributes(let start) = self { return start.scheduledEventID }
        return endedActivity ?? endedChild ?? answeredMessage ?? answeredOperation
    }

    /// A child that is retried keeps its start, because the new run takes it over.
    func isOutcome(ofAny steps: Set<Int64>) -> Bool {
        eventType != .childWorkflowExecutionStarted && reportedStep.map(steps.contains) == true
    }
}
