import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The first event of a run.
struct StartEvent {
    let run: Execution

    func attributes(
        _ request: Temporal.StartWorkflowExecutionRequest, _ rules: Rules
    ) -> Temporal.WorkflowExecutionStartedEventAttributes {
        let executionTimeout = request.workflowExecutionTimeout.milliseconds
        let delay = run.state.firstTaskMilliseconds - run.state.startedMilliseconds
        let parent = run.state.parent
        var attributes = Temporal.WorkflowExecutionStartedEventAttributes(
            workflowType: request.workflowType, parentWorkflowNamespace: parent == nil ? "" : run.namespaceName,
            parentWorkflowExecution: parent?.execution, parentInitiatedEventID: parent?.initiatedEventID ?? 0,
            taskQueue: .normal(request.taskQueue.name), input: request.input,
            workflowExecutionTimeout: .init(limit: executionTimeout), workflowRunTimeout: request.effectiveRunTimeout,
            workflowTaskTimeout: .init(milliseconds: run.workflowTask.timeout), originalExecutionRunID: run.state.runID,
            identity: request.identity, firstExecutionRunID: run.state.firstRunID,
            retryPolicy: rules.recordsDetails ? request.retryPolicy?.filled : request.retryPolicy,
            attempt: run.state.attempt,
            workflowExecutionExpirationTime: executionTimeout == 0
                ? nil : .init(milliseconds: run.state.chainExpiresMilliseconds), cronSchedule: request.cronSchedule,
            firstWorkflowTaskBackoff: rules.recordsDetails ? .init(milliseconds: delay) : .init(limit: delay),
            memo: request.memo?.encoded() ?? [], searchAttributes: request.searchAttributes?.encoded() ?? [],
            header: request.header, workflowID: request.workflowID, rootWorkflowExecution: run.state.root,
            priority: request.priority, completionCallbacks: run.callbacks.all.map(\.callback),
            propagatedNexusSerializationContext: request.propagatedNexusSerializationContext)
        if parent != nil, rules.fillsAllFields { attributes.parentWorkflowNamespaceID = run.namespaceID }
        run.version.current?.record(in: &attributes)
        return attributes
    }
}
