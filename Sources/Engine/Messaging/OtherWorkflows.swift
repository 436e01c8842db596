import RaftoralTemporalMessages

// Signals and requests to cancel that a workflow sends to others.
extension Execution {
    /// Undelivered messages of one run to others.
    static let outgoingCountMax = 2_000

    func problem(in signal: Temporal.SignalExternalWorkflowExecutionCommandAttributes, openCount: Int)
        -> CommandProblem?
    {
        guard signal.execution?.workflowID.isEmpty == false, !signal.signalName.isEmpty else {
            return CommandProblem(
                cause: .badSignalWorkflowExecutionAttributes, reason: "the signal has no name or no workflow id")
        }
        guard openCount < Self.outgoingCountMax else {
            return CommandProblem(
                cause: .pendingSignalsLimitExceeded, reason: "\(openCount) messages to other workflows wait")
        }
        return nil
    }

    func problem(in cancel: Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes, openCount: Int)
        -> CommandProblem?
    {
        guard !cancel.workflowID.isEmpty else {
            return CommandProblem(
                cause: .badRequestCancelExternalWorkflowExecutionAttributes,
                reason: "the request to cancel has no workflow id")
        }
        guard openCount < Self.outgoingCountMax else {
            return CommandProblem(
                cause: .pendingRequestCancelLimitExceeded,
                reason: "\(openCount) messages to other workflows wait")
        }
        return nil
    }

    func signalOther(
        _ signal: Temporal.SignalExternalWorkflowExecutionCommandAttributes, _ completedID: Int64,
        _ metadata: [UInt8], _ change: borrowing Change
    ) {
        let initiatedID = append(
            .signalExternalWorkflowExecutionInitiatedEventAttributes(
                Temporal.SignalExternalWorkflowExecutionInitiatedEventAttributes(
                    workflowTaskCompletedEventID: completedID, namespace: namespace,
                    workflowExecution: signal.execution, signalName: signal.signalName, input: signal.input,
                    control: signal.control, childWorkflowOnly: signal.childWorkflowOnly, header: signal.header)),
            change, userMetadata: metadata)
        send(
            OutgoingMessage(initiatedEventID: initiatedID, content: .signal(signal)))
    }

    func cancelOther(
        _ cancel: Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes, _ completedID: Int64,
        _ metadata: [UInt8], _ change: borrowing Change
    ) {
        let initiatedID = append(
            .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(
                Temporal.RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(
                    workflowTaskCompletedEventID: completedID, namespace: namespace,
                    workflowExecution: cancel.execution, control: cancel.control,
                    childWorkflowOnly: cancel.childWorkflowOnly, reason: cancel.reason)),
            change, userMetadata: metadata)
        send(
            OutgoingMessage(initiatedEventID: initiatedID, content: .cancel(cancel)))
    }
}

extension Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes {
    var execution: Temporal.WorkflowExecution { Temporal.WorkflowExecution(workflowID: workflowID, runID: runID) }
}

extension OutgoingMessage {
    var byteCount: Int { 200 + payloadByteCount }

    private var payloadByteCount: Int {
        switch content {
        case .startChild(let child): child.input.count + child.header.count
        case .signal(let signal): signal.input.count + signal.header.count
        case .childEnd(let end): end.event.attributes?.payloadByteCount ?? 0
        case .completion(let completion): completion.outcome?.content.count ?? 0
        case .cancel, .parentClosed, .loan, .adoption, nil: 0
        }
    }
}
