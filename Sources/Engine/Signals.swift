import RaftoralTemporalMessages

// What comes from outside: signals, and the two ways to end a run.
extension Execution {
    static let signalCountMax = 10_000
    /// An ended run and its successor keep the request ids of its last signals: one of them may have ended it before its
    /// sender got the answer.
    static let endedSignalCountMax = 16

    /// Each request id counts once.
    func signal(
        _ request: Temporal.SignalWorkflowExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let isRemembered = !request.requestID.isEmpty && !change.injectedBugs.forgetsSignals
        if isRemembered {
            if state.signalRequestIDs.contains(request.requestID) { return .done }
            guard state.signalRequestIDs.count < Self.signalCountMax else {
                throw .invalid("the workflow has got \(Self.signalCountMax) signals, which is all that it may get")
            }
        }
        if isFunction, history.bytes.count + request.input.count > change.limits.historyByteCountPerRunMax {
            throw .invalid("the workflow's history has \(history.bytes.count) bytes, and no space for the signal")
        }
        if isRemembered { state.signalRequestIDs.append(request.requestID) }
        record([.workflowExecutionSignaledEventAttributes(request.attributes)], &change)
        return .done
    }

    /// A second request changes nothing.
    func requestCancel(
        _ request: Temporal.RequestCancelWorkflowExecutionRequest, _ change: inout Change,
        from other: Temporal.WorkflowExecution? = nil, initiatedEventID: Int64 = 0
    ) -> ExecutionResult {
        guard !state.isCancelRequested else { return .done }
        state.isCancelRequested = true
        // A Swift workflow that has not begun has nothing to undo.
        if isFunction, state.firstTaskMilliseconds > change.now {
            close(.canceled, .workflowExecutionCanceledEventAttributes(.init()), change)
            return .done
        }
        endBackoff(change)
        record(
            [
                .workflowExecutionCancelRequestedEventAttributes(
                    Temporal.WorkflowExecutionCancelRequestedEventAttributes(
                        cause: request.reason, externalInitiatedEventID: initiatedEventID,
                        externalWorkflowExecution: other,
                        identity: request.identity))
            ], &change)
        return .done
    }

    func terminate(
        _ request: Temporal.TerminateWorkflowExecutionRequest, _ change: inout Change
    ) -> ExecutionResult {
        closeForcibly(
            .terminated,
            .workflowExecutionTerminatedEventAttributes(
                Temporal.WorkflowExecutionTerminatedEventAttributes(
                    reason: request.reason, details: request.details, identity: request.identity)),
            &change)
        return .done
    }
}

extension Temporal.SignalWorkflowExecutionRequest {
    var attributes: Temporal.WorkflowExecutionSignaledEventAttributes {
        Temporal.WorkflowExecutionSignaledEventAttributes(
            signalName: signalName, input: input, identity: identity, header: header, requestID: requestID)
    }
}
