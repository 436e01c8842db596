import RaftoralBase
import RaftoralEngine
import RaftoralModel
import RaftoralProtobuf
import RaftoralRouter
import RaftoralRuntime
import RaftoralTemporalMessages
import RaftoralTransport

// What callers hear of a refusal. SDKs choose their type of error, and whether to repeat the call, by the status and the details.
extension ExecutionRejection {
    package func fail(_ call: any ServiceCall) { call.fail(status, details: details) }

    var status: GRPCStatus {
        switch self {
        case .notFound(let reason): .init(.notFound, reason)
        case .invalid(let reason): .init(.invalidArgument, reason)
        case .exhausted(let reason), .backlogFull(let reason): .init(.resourceExhausted, reason)
        case .precondition(let reason), .notReady(let reason): .init(.failedPrecondition, reason)
        case .exists(let reason): .init(.alreadyExists, reason)
        case .unavailable(let reason): .init(.unavailable, reason)
        case .moved: .moved
        case .outdated: .init(.unavailable, "the cluster has changed while the request was on its way: try again")
        case .closing: .init(.resourceExhausted, "workflow operation can not be applied because workflow is closing")
        case .namespaceNotFound(let name): .init(.notFound, "Namespace \(name) is not found.")
        case .namespaceExists(let name): .init(.alreadyExists, "Namespace \"\(name)\" already exists")
        case .namespaceDeprecated(let name):
            .init(.failedPrecondition, "Namespace has invalid state: Deprecated. '\(name)' starts no more workflows.")
        case .endpointExists(let name):
            .init(.alreadyExists, "a Nexus endpoint has the name '\(name)' already: choose another one")
        case .scheduleExists(let id): .init(.alreadyExists, "schedule \"\(id)\" is already registered")
        case .standaloneExists(let kind, let runID, _):
            .init(
                .alreadyExists,
                "\(kind.noun) execution already started: run \(runID) has this id. Choose another id, or other id policies"
            )
        case .otherStart(let workflowID, let runID, _, _):
            .init(
                .alreadyExists,
                "the id '\(workflowID)' is in use by run \(runID), which was started with another function, method, queue "
                    + "or input: look at that run, or choose another id")
        case .removedID(let id): CommandRejection.removedID(id).status
        case .idInUse(let kind, let id, let runID, let eventID):
            .init(
                .alreadyExists,
                "the id '\(id)' is in use by \(kind == .signal ? "a signal" : "an update") with another name or input"
                    + "\(eventID > 0 ? ", event \(eventID)" : "") of run \(runID): look at that run, or choose another id"
            )
        case .alreadyStarted(let workflowID, let runID, _, _):
            .init(.alreadyExists, "Workflow execution is already running. WorkflowId: \(workflowID), RunId: \(runID).")
        case .alreadyEnded(let workflowID, let runID, _, _):
            .init(
                .alreadyExists,
                "Workflow execution already finished. WorkflowId: \(workflowID), RunId: \(runID). "
                    + "The workflow id reuse policy of this start forbids another run.")
        }
    }

    private var details: StatusDetails? {
        switch self {
        case .notFound, .invalid, .precondition, .exists, .outdated, .unavailable, .endpointExists, .moved: nil
        case .exhausted: .init(Temporal.ResourceExhaustedFailure(cause: .concurrentLimit, scope: .namespace))
        case .backlogFull: Self.exhausted("").details?.adding(.reason(.backlogFull))
        case .idInUse(_, _, let runID, let eventID):
            .reason(
                .idInUse, [(SDKName.firstRunKey, runID)] + (eventID > 0 ? [(SDKName.firstEventKey, "\(eventID)")] : []))
        case .otherStart(_, let runID, let requestID, let first):
            StatusDetails(
                Temporal.WorkflowExecutionAlreadyStartedFailure(
                    startRequestID: requestID, runID: runID, firstExecutionRunID: first)
            ).adding(.reason(.idInUse, [(SDKName.firstRunKey, first), (SDKName.firstEventKey, "1")]))
        case .removedID: StatusDetails(Temporal.WorkflowExecutionAlreadyStartedFailure()).adding(.reason(.idInUse))
        case .closing: .init(Temporal.ResourceExhaustedFailure(cause: .busyWorkflow, scope: .namespace))
        case .notReady: .init("temporal.api.errordetails.v1.WorkflowNotReadyFailure", [])
        case .namespaceNotFound(let name): .namespaceNotFound(name)
        case .namespaceExists: .init("temporal.api.errordetails.v1.NamespaceAlreadyExistsFailure", [])
        case .namespaceDeprecated(let name):
            .init(Temporal.NamespaceInvalidStateFailure(namespace: name, state: .deprecated))
        // SDKs know this case by the details of a workflow that has started already.
        case .scheduleExists: .init(Temporal.WorkflowExecutionAlreadyStartedFailure())
        case .standaloneExists(let kind, let runID, let requestID):
            // The two messages have the same fields.
            StatusDetails(
                "temporal.api.errordetails.v1.\(kind == .activity ? "Activity" : "NexusOperation")ExecutionAlreadyStartedFailure",
                Temporal.ActivityExecutionAlreadyStartedFailure(startRequestID: requestID, runID: runID).encoded())
        case .alreadyStarted(_, let runID, let requestID, let first),
            .alreadyEnded(_, let runID, let requestID, let first):
            .init(
                Temporal.WorkflowExecutionAlreadyStartedFailure(
                    startRequestID: requestID, runID: runID, firstExecutionRunID: first ?? runID))
        }
    }
}

extension StatusDetails {
    package init<Failure: ProtobufMessage>(_ failure: Failure) {
        self.init("\(Failure.protobufName)", failure.encoded())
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
