import RaftoralTemporalMessages

/// The endpoint by which workflows call the cluster itself. No registered endpoint can have its name, and it has no id.
package enum SystemEndpoint {
    package static let name = "__temporal_system"
    package static let service = "temporal.api.workflowservice.v1.WorkflowService"
    package static let operation = "SignalWithStartWorkflowExecution"
    /// As `PendingOperation.endpointKey`.
    package static let key = "/" + name

    /// Nil: it has the operation.
    static func problem(in asked: Temporal.ScheduleNexusOperationCommandAttributes) -> String? {
        guard asked.service != service || asked.operation != operation else { return nil }
        return "operation \"\(asked.operation)\" not found: \(name) has only \(operation) of \(service)"
    }
}
