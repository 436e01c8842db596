import RaftoralBase
import RaftoralTemporalMessages

// A paused run gets no workflow task and no attempt of an activity. Its stored status stays `running`, so all that holds for an
// open run holds for it. Tasks that workers have already may end as usual.
extension Execution {
    /// The last pauses of a run, whose calls are recognised when they are repeated.
    private static let rememberedPauseCountMax = 8

    package var isPaused: Bool { state.pauses.last?.isOver == false && isRunning }

    /// Nil: it is not paused.
    package var currentPause: WorkflowPause? { isPaused ? state.pauses.last : nil }

    /// As Temporal's API has it.
    package var shownStatus: Temporal.WorkflowExecutionStatus { isPaused ? .paused : state.status }

    func pause(
        _ request: Temporal.PauseWorkflowExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        try requireWorker()
        if state.pauses.contains(where: { Self.repeats(request.requestID, $0.requestID) }) { return .done }
        guard !isPaused else { throw .precondition("workflow is already paused.") }
        if state.pauses.count == Self.rememberedPauseCountMax { state.pauses.removeFirst() }
        state.pauses.append(
            WorkflowPause(
                milliseconds: change.now, identity: request.identity, reason: request.reason,
                requestID: request.requestID))
        // It would take a slot of its limit without using it.
        endWait()
        withholdWorkflowTask(&change)
        for eventID in activities.map(\.scheduledEventID) where !change.injectedBugs.ignoresPauses {
            guard let place = activities.place(ofEvent: eventID) else { continue }
            withdraw(activities[place])
            activities.modify(place) { $0.isHeld = true }
        }
        // Behind a task that is out the event is buffered. So that task cannot end the run, or continue it as new.
        let event = Temporal.WorkflowExecutionPausedEventAttributes(
            identity: request.identity, reason: request.reason, requestID: request.requestID)
        record([.workflowExecutionPausedEventAttributes(event)], needsWorker: false, &change)
        return .done
    }

    func unpause(
        _ request: Temporal.UnpauseWorkflowExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        try requireWorker()
        if state.pauses.contains(where: { Self.repeats(request.requestID, $0.unpauseRequestID) }) { return .done }
        guard let pause = currentPause else { throw .precondition("workflow is not paused.") }
        state.pauses[state.pauses.count - 1] = WorkflowPause(
            requestID: pause.requestID, isOver: true, unpauseRequestID: request.requestID)
        let event = Temporal.WorkflowExecutionUnpausedEventAttributes(
            identity: request.identity, reason: request.reason, requestID: request.requestID)
        record([.workflowExecutionUnpausedEventAttributes(event)], &change)
        for eventID in activities.map(\.scheduledEventID) { release(activity: eventID, &change) }
        return .done
    }

    /// Ends the workflow task of a paused run, unless a worker has it.
    func withholdWorkflowTask(_ change: inout Change) {
        guard let task = state.workflowTask, task.startedIndex == 0 else { return }
        if !task.isTransient {
            let failed = Temporal.WorkflowTaskFailedEventAttributes(
                scheduledEventID: task.scheduledEventID, cause: .workflowPauseRequestedBeforeTaskStarted,
                identity: ExecutionMachine.identity)
            append(.workflowTaskFailedEventAttributes(failed), change)
        }
        (state.workflowTask, state.nextAttempt) = (nil, 1)
        change.effects.append(.workflowTaskWithdrawn(id.index))
    }

    /// The pause does not count for the schedule-to-start timeout. It does for schedule-to-close, which may have run out.
    private func release(activity eventID: Int64, _ change: inout Change) {
        guard let place = activities.place(ofEvent: eventID) else { return }
        activities.modify(place) { [now = change.now] in
            $0.isHeld = false
            if $0.startedIndex == 0 { $0.attemptMilliseconds = max($0.attemptMilliseconds, now) }
        }
        if !advance(activityAt: place, &change), activities[place].isWaiting {
            change.effects.append(.activityQueued(id.index, scheduledEventID: eventID))
        }
    }

    private func requireWorker() throws(ExecutionRejection) {
        guard isFunction else { return }
        throw .precondition(
            "workflow '\(state.request.workflowID)' is a Swift workflow, and only workflows of workers can be paused: "
                + "let its code wait for a signal instead")
    }

    private static func repeats(_ requestID: String, _ earlier: String) -> Bool {
        !requestID.isEmpty && requestID.isExactly(earlier)
    }
}

extension Temporal.PauseWorkflowExecutionRequest {
    package var run: Temporal.WorkflowExecution { Temporal.WorkflowExecution(workflowID: workflowID, runID: runID) }
}

extension Temporal.UnpauseWorkflowExecutionRequest {
    package var run: Temporal.WorkflowExecution { Temporal.WorkflowExecution(workflowID: workflowID, runID: runID) }
}
