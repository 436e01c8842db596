import RaftoralBase
import RaftoralEngine
import RaftoralProtobuf
import RaftoralRouter
import RaftoralRuntime
import RaftoralTemporalMessages
import RaftoralTransport

// What callers hear of a refusal. SDKs choose their type of error, and whether to repeat the call, by the status and the details.
extension ExecutionRejection {
    package func fail(_ call: any ServiceCall) { call.fail(failure.status, details: failure.details) }

    var failure: (status: GRPCStatus, details: StatusDetails?) {
        switch self {
        case .notFound(let reason): (GRPCStatus(.notFound, reason), nil)
        case .invalid(let reason): (GRPCStatus(.invalidArgument, reason), nil)
        case .namespaceNotFound(let name):
            (GRPCStatus(.notFound, "Namespace \(name) is not found."), .namespaceNotFound(name))
        case .namespaceExists(let name):
            (
                GRPCStatus(.alreadyExists, "Namespace \"\(name)\" already exists"),
                StatusDetails("temporal.api.errordetails.v1.NamespaceAlreadyExistsFailure", [])
            )
        case .endpointExists(let name):
            (GRPCStatus(.alreadyExists, "a Nexus endpoint has the name '\(name)' already: choose another one"), nil)
        case .namespaceDeprecated(let name):
            (
                GRPCStatus(
                    .failedPrecondition, "Namespace has invalid state: Deprecated. '\(name)' starts no more workflows."),
                StatusDetails(
                    "temporal.api.errordetails.v1.NamespaceInvalidStateFailure",
                    Temporal.NamespaceInvalidStateFailure(namespace: name, state: .deprecated).encoded())
            )
        // SDKs know this case by the details of a workflow that has started already.
        case .scheduleExists(let id): Self.exists("schedule \"\(id)\" is already registered", .init())
        case .standaloneExists(let kind, let runID, let requestID):
            (
                GRPCStatus(
                    .alreadyExists,
                    "\(kind.noun) execution already started: run \(runID) has this id. Choose another id, or other id policies"
                ),
                // The two messages have the same fields.
                StatusDetails(
                    "temporal.api.errordetails.v1.\(kind == .activity ? "Activity" : "NexusOperation")ExecutionAlreadyStartedFailure",
                    Temporal.ActivityExecutionAlreadyStartedFailure(startRequestID: requestID, runID: runID).encoded())
            )
        case .outdated:
            (GRPCStatus(.unavailable, "the cluster has changed while the request was on its way: try again"), nil)
        case .exhausted(let reason): Self.exhausted(reason, .concurrentLimit)
        case .closing:
            Self.exhausted("workflow operation can not be applied because workflow is closing", .busyWorkflow)
        case .precondition(let reason): (GRPCStatus(.failedPrecondition, reason), nil)
        case .exists(let reason): (GRPCStatus(.alreadyExists, reason), nil)
        case .notReady(let reason):
            (
                GRPCStatus(.failedPrecondition, reason),
                StatusDetails("temporal.api.errordetails.v1.WorkflowNotReadyFailure", [])
            )
        case .alreadyStarted(let workflowID, let runID, let requestID, let firstRunID):
            Self.exists(
                "Workflow execution is already running. WorkflowId: \(workflowID), RunId: \(runID).",
                .init(startRequestID: requestID, runID: runID, firstExecutionRunID: firstRunID ?? runID))
        case .alreadyEnded(let workflowID, let runID, let requestID, let firstRunID):
            Self.exists(
                "Workflow execution already finished. WorkflowId: \(workflowID), RunId: \(runID). "
                    + "The workflow id reuse policy of this start forbids another run.",
                .init(startRequestID: requestID, runID: runID, firstExecutionRunID: firstRunID ?? runID))
        }
    }

    private static func exhausted(_ reason: String, _ cause: Temporal.ResourceExhaustedCause) -> (
        GRPCStatus, StatusDetails?
    ) {
        let failure = Temporal.ResourceExhaustedFailure(cause: cause, scope: .namespace)
        return (
            GRPCStatus(.resourceExhausted, reason),
            StatusDetails("temporal.api.errordetails.v1.ResourceExhaustedFailure", failure.encoded())
        )
    }

    private static func exists(
        _ reason: String, _ details: Temporal.WorkflowExecutionAlreadyStartedFailure
    ) -> (GRPCStatus, StatusDetails?) {
        (
            GRPCStatus(.alreadyExists, reason),
            StatusDetails("temporal.api.errordetails.v1.WorkflowExecutionAlreadyStartedFailure", details.encoded())
        )
    }
}

extension ServiceCall {
    package func respond(
        to result: Result<ExecutionResult, CommandError>, with response: (ExecutionResult) -> (any WireMessage)?
    ) {
        guard let result = succeeded(result) else { return }
        guard let message = response(result) else { return fail(.internalError, "unexpected \(result)") }
        respond(message.encoded())
    }

    /// Nil: the call has failed.
    package func succeeded(_ result: Result<ExecutionResult, CommandError>) -> ExecutionResult? {
        switch result {
        case .success(.refused(let rejection)): rejection.fail(self)
        case .success(.duplicate): fail(.unavailable, "the answer was lost: try again")
        case .success(let result): return result
        // Workers look for these words, and report the task as failed instead of repeating it.
        case .failure(.tooLarge(let reason)):
            fail(.resourceExhausted, "grpc: received message larger than max: \(reason)")
        case .failure(let error): fail(error)
        }
        return nil
    }
}
