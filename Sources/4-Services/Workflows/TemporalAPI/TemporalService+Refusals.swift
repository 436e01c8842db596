import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

// What callers learn about calls and requests that a node refuses.
extension TemporalService {
    /// SDKs repeat a refused poll for a minute, and a worker that shuts down waits for that.
    func refusePoll(_ call: any ServiceCall, _ refusal: RequestRefusal, _ poll: [UInt8]) {
        var (fields, namespace, workerKey) = (ProtobufFields(poll[...]), defaultNamespace, "")
        while let (number, value) = try? fields.next() {
            guard case .bytes(let text) = value, !text.isEmpty else { continue }
            // All kinds of polls have these two fields under the same numbers.
            if number == PollField.namespace { namespace = String(decoding: text, as: UTF8.self) }
            if number == PollField.workerInstanceKey { workerKey = String(decoding: text, as: UTF8.self) }
        }
        if !workflows.endsPoll(call, of: workerKey, in: namespace) { call.fail(refusal.status) }
    }

    /// Puts the reason into the history. A worker only logs it, and the task would time out without an explanation.
    func failWorkflowTask(_ call: any ServiceCall, _ refusal: RequestRefusal, completion: [UInt8], _ router: Router) {
        var request = Temporal.RespondWorkflowTaskFailedRequest(refusal, completion: completion)
        guard request.namespace.isEmpty else { return failWorkflowTask(call, refusal, request, router) }
        let (unnamed, search) = (request, refusal.ending(call))
        let proceed = { (name: String) in
            request.namespace = name
            failWorkflowTask(call, refusal, request, router)
        }
        router.findNamespace(of: unnamed, for: search, proceed)
    }

    func failFirstAttempt(_ call: any ServiceCall, _ request: Temporal.RespondWorkflowTaskFailedRequest) {
        let service = Self(workflows: workflows, namespace: request.namespaceName)
        guard let token = try? TaskToken(decoding: request.taskToken) else { return call.respond([]) }
        workflows.read(for: call) { _ in
            runs.find(.index(token.run), in: service.namespace, for: call) { run in
                // A worker that does the same again is left to its timeout, which grows.
                guard run.workflowTask.pending?.attempt == 1 || run.stall.followsFailure(engine.rules) else {
                    return call.respond([])
                }
                service.respondWorkflowTaskFailed(call, request)
            }
        }
    }
}

extension Temporal.RespondWorkflowTaskFailedRequest {
    /// - Parameter completion: a `RespondWorkflowTaskCompletedRequest`, which is read as far as it is well-formed.
    fileprivate init(_ refusal: RequestRefusal, completion: [UInt8]) {
        self.init(cause: refusal.cause, failure: Temporal.Failure.ofRefusedTask(refusal.reason).encoded())
        var fields = ProtobufFields(completion[...])
        while let (number, value) = try? fields.next() {
            guard case .bytes(let bytes) = value else { continue }
            switch number {
            case CompletionField.taskToken: taskToken = Array(bytes)
            case CompletionField.identity: identity = Self.name(bytes) ?? ""
            case CompletionField.namespace: namespace = String(decoding: bytes, as: UTF8.self)
            default: break
            }
        }
    }

    /// Nil for a text that may not be stored.
    private static func name(_ bytes: ArraySlice<UInt8>) -> String? {
        guard let text = String(validating: bytes, as: UTF8.self), !bytes.contains(0) else { return nil }
        return Validation.name(text, "Identity") == nil ? text : nil
    }
}

extension RequestRefusal {
    /// By the field of `Command` that has the fault.
    private static let commandCauses: [String: Temporal.WorkflowTaskFailedCause] = [
        "schedule_activity_task_command_attributes": .badScheduleActivityAttributes,
        "request_cancel_activity_task_command_attributes": .badRequestCancelActivityAttributes,
        "start_timer_command_attributes": .badStartTimerAttributes,
        "cancel_timer_command_attributes": .badCancelTimerAttributes,
        "record_marker_command_attributes": .badRecordMarkerAttributes,
        "complete_workflow_execution_command_attributes": .badCompleteWorkflowExecutionAttributes,
        "fail_workflow_execution_command_attributes": .badFailWorkflowExecutionAttributes,
        "cancel_workflow_execution_command_attributes": .badCancelWorkflowExecutionAttributes,
        "continue_as_new_workflow_execution_command_attributes": .badContinueAsNewAttributes,
        "start_child_workflow_execution_command_attributes": .badStartChildExecutionAttributes,
        "signal_external_workflow_execution_command_attributes": .badSignalWorkflowExecutionAttributes,
        "request_cancel_external_workflow_execution_command_attributes":
            .badRequestCancelExternalWorkflowExecutionAttributes,
        "upsert_workflow_search_attributes_command_attributes": .badSearchAttributes,
        "modify_workflow_properties_command_attributes": .badModifyWorkflowPropertiesAttributes,
        "schedule_nexus_operation_command_attributes": .badScheduleNexusOperationAttributes,
        "request_cancel_nexus_operation_command_attributes": .badRequestCancelNexusOperationAttributes,
        "protocol_message_command_attributes": .badUpdateWorkflowExecutionMessage,
    ]

    fileprivate var cause: Temporal.WorkflowTaskFailedCause {
        if isForMissingFeature { return .featureDisabled }
        if path.first == "messages" { return .badUpdateWorkflowExecutionMessage }
        return path.dropFirst().first.flatMap { Self.commandCauses[$0] } ?? .workflowWorkerUnhandledFailure
    }

    /// A call that ends with this refusal, whatever the outcome of the work that is done for it.
    func ending(_ call: any ServiceCall) -> AmendedCall { AmendedCall(call) { _, _ in .failure(status, nil) } }
}
