import RaftoralEngine
import RaftoralRouter
import RaftoralTemporalMessages

// Answers say which event a call has led to. Callers put these links into their own histories.
extension Temporal.WorkflowExecution {
    /// To the first event of the run.
    func startLink(in namespace: String) -> Temporal.Link {
        link(.eventRef(.init(eventID: 1, eventType: .workflowExecutionStarted)), in: namespace)
    }

    /// To the event of a request, which may have no id yet.
    package func link(toRequest requestID: String, _ type: Temporal.EventType, in namespace: String) -> Temporal.Link {
        link(.requestIDRef(.init(requestID: requestID, eventType: type)), in: namespace)
    }
}

extension Execution {
    func queryResponse(_ result: [UInt8], for call: any ServiceCall) -> Temporal.QueryWorkflowResponse {
        // The command line has no use for the link, and would print it beside the result.
        .init(queryResult: result, link: call.clientName == "temporal-cli" ? nil : link(reason: "Query processed"))
    }

    func queryRejection(_ status: Temporal.WorkflowExecutionStatus) -> Temporal.QueryWorkflowResponse {
        .init(queryRejected: .init(status: status), link: link(reason: "Query rejected"))
    }

    /// For a call that has left no event.
    package func link(reason: String) -> Temporal.Link {
        .init(
            variant: .workflow(
                .init(namespace: namespaceName, workflowID: request.workflowID, runID: state.runID, reason: reason)))
    }
}
