import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

// Updates: proposed like a signal, and then waited for until a worker has accepted or answered them.
extension TemporalService {
    /// After this time callers hear how far the update has come, and ask again.
    private static let longPoll = Nanoseconds.seconds(20)

    typealias Stage = Temporal.UpdateWorkflowExecutionLifecycleStage
    private typealias StageAnswer = (_ run: Execution, _ stage: Stage, _ outcome: [UInt8]) -> any WireMessage

    func updateWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.UpdateWorkflowExecutionRequest) {
        guard check(request.namespace, call), let request = checked(request, call) else { return }
        update(call, request)
    }

    /// Nil: the call has failed.
    private func checked(
        _ asked: Temporal.UpdateWorkflowExecutionRequest, _ call: any ServiceCall
    ) -> Temporal.UpdateWorkflowExecutionRequest? {
        var request = asked
        request.namespace = ""
        guard var update = request.request, !update.input.isEmpty else {
            call.fail(.invalidArgument, "Input is not set on request.")
            return nil
        }
        var meta = update.meta ?? Temporal.Meta()
        if meta.updateID.isEmpty { meta.updateID = node.makeRequestID() }
        let names =
            Validation.name(meta.updateID, "UpdateId") ?? Validation.name(meta.identity, "Identity")
            ?? Validation.name(update.requestID, "RequestId")
        guard accept(unless: names ?? Validation.payload(update.input.count), call) else { return nil }
        update.meta = meta
        request.request = update
        return request
    }

    private func update(_ call: any ServiceCall, _ request: Temporal.UpdateWorkflowExecutionRequest) {
        let updateID = request.updateID
        node.propose(ExecutionCommand.update(.init(request: request)), to: group) { result in
            guard let result = succeeded(result, call), case .updating(let run) = result else { return }
            awaitUpdate(updateID, of: run, until: request.wantedStage, call) { run, stage, outcome in
                run.response(updateID, stage, outcome)
            } again: {
                update(call, request)
            }
        }
    }

    func pollWorkflowExecutionUpdate(
        _ call: any ServiceCall, _ request: Temporal.PollWorkflowExecutionUpdateRequest
    ) {
        guard check(request.namespace, call) else { return }
        let updateID = request.updateRef?.updateID ?? ""
        read(for: call) { machine in
            find(request.updateRef?.workflowExecution, machine, call) { run in
                let wanted = request.waitPolicy?.lifecycleStage ?? .unspecified
                awaitUpdate(
                    updateID, of: run.id.index, orForgotten: run, until: wanted == .unspecified ? .admitted : wanted,
                    call
                ) { run, stage, outcome in
                    Temporal.PollWorkflowExecutionUpdateResponse(
                        outcome: outcome, stage: stage,
                        updateRef: Temporal.UpdateRef(workflowExecution: run.execution, updateID: updateID))
                } again: {
                    call.fail(.notFound, "update \"\(updateID)\" not found")
                }
            }
        }
    }

    /// Has the run answer an update, and waits as long as it takes.
    func awaitOutcome(
        _ call: any ServiceCall, of request: Temporal.UpdateWorkflowExecutionRequest,
        _ answer: @escaping (UpdateOutcome) -> any WireMessage
    ) {
        let updateID = request.updateID
        node.propose(ExecutionCommand.update(.init(request: request)), to: group) { result in
            guard let result = succeeded(result, call), case .updating(let run) = result else { return }
            awaitUpdate(updateID, of: run, until: .completed, within: nil, call) { _, _, outcome in
                answer(UpdateOutcome(outcome))
            } again: {
                awaitOutcome(call, of: request, answer)
            }
        }
    }

    // MARK: - Waiting

    /// - Parameter again: called when the run knows nothing of the update: it was rejected before anybody waited here, or the run
    ///   has ended over it and another run can take it.
    private func awaitUpdate(
        _ updateID: String, of index: LogIndex, orForgotten forgotten: Execution? = nil, until wanted: Stage,
        within duration: Nanoseconds? = Self.longPoll, mayStart: Bool = false, _ call: any ServiceCall,
        _ response: @escaping StageAnswer, again: @escaping () -> Void
    ) {
        guard !call.isCancelled else { return }
        var timer: (any ScheduledTimer)?
        func answer(_ rejection: RunWaiters.Rejection?) -> Bool {
            guard let run = group.executions?.run(index) ?? forgotten else {
                call.fail(.notFound, "the run ended and is not remembered any more")
                return true
            }
            if let rejection, rejection.updateID == updateID {
                let outcome = Temporal.Outcome(value: .failure(rejection.failure)).encoded()
                call.respond(response(run, .completed, outcome).encoded())
                return true
            }
            switch run.stage(ofUpdate: updateID) {
            case .completed(let outcome): call.respond(response(run, .completed, outcome).encoded())
            case .accepted where wanted != .completed: call.respond(response(run, .accepted, []).encoded())
            case .admitted where wanted == .admitted: call.respond(response(run, .admitted, []).encoded())
            case .unseen where !mayStart && !isContinued(run):
                call.fail(.notFound, "workflow update was aborted by closing workflow")
            case .unseen, .unknown: again()
            case .accepted, .admitted: return false
            }
            return true
        }
        if answer(nil) { return }
        guard node.runWaiters.count < node.limits.node.pendingResultCountMax else {
            return call.fail(.resourceExhausted, "too many calls wait for workflows: try again later")
        }
        let key = node.runWaiters.add(index) { rejection in
            guard answer(rejection) else { return false }
            timer?.cancel()
            return true
        }
        timer = duration.map { duration in
            node.environment.clock.schedule(after: duration) { [weak node, group] in
                node?.runWaiters.remove(key, index)
                guard let run = group.executions?.run(index) else { return }
                let stage: Stage = run.stage(ofUpdate: updateID) == .accepted ? .accepted : .admitted
                call.respond(response(run, stage, []).encoded())
            }
        }
        call.onCancel = { [weak node] in
            timer?.cancel()
            node?.runWaiters.remove(key, index)
        }
    }

    /// Whether another run of its chain has followed it.
    private func isContinued(_ run: Execution) -> Bool {
        let newest = group.executions?.run(workflowID: run.request.workflowID)
        return newest !== run && newest?.state.firstRunID == run.state.firstRunID
    }

    // MARK: - A start with an update

    func executeMultiOperation(_ call: any ServiceCall, _ request: Temporal.ExecuteMultiOperationRequest) {
        guard check(request.namespace, call) else { return }
        guard request.operations.count == 2, case .startWorkflow(let start)? = request.operations[0].operation,
            case .updateWorkflow(let update)? = request.operations[1].operation
        else { return call.fail(.invalidArgument, "Operations have to be [Start, Update].") }
        guard let start = checked(start, call), let update = checked(update, call) else { return }
        guard start.cronSchedule.isEmpty, start.workflowStartDelay.milliseconds == 0 else {
            return call.fail(
                .invalidArgument,
                start.cronSchedule.isEmpty ? "WorkflowStartDelay is not supported." : "CronSchedule is not allowed.")
        }
        startAndUpdate(call, start, update)
    }

    private func startAndUpdate(
        _ call: any ServiceCall, _ start: Temporal.StartWorkflowExecutionRequest,
        _ update: Temporal.UpdateWorkflowExecutionRequest
    ) {
        let command = ExecutionCommand.Start(runID: node.makeRunID(), request: start, update: update)
        propose(command, for: call) { result in
            if case .success(.refused(let rejection)) = result { return rejection.failOperations(call) }
            guard let result = succeeded(result, call), case .started(let run, let runID, let isNew, _) = result else {
                return
            }
            // A call starts one run at most: two calls must not terminate each other's runs in turn.
            awaitUpdate(update.updateID, of: run, until: update.wantedStage, mayStart: !isNew, call) {
                run, stage, outcome in
                let started = Temporal.StartWorkflowExecutionResponse(
                    runID: runID, started: isNew, status: isNew ? .running : run.state.status,
                    firstExecutionRunID: run.state.firstRunID)
                return Temporal.ExecuteMultiOperationResponse(responses: [
                    .init(response: .startWorkflow(started)),
                    .init(response: .updateWorkflow(run.response(update.updateID, stage, outcome))),
                ])
            } again: {
                startAndUpdate(call, start, update)
            }
        }
    }
}

extension Execution {
    fileprivate func response(
        _ updateID: String, _ stage: TemporalService.Stage, _ outcome: [UInt8]
    ) -> Temporal.UpdateWorkflowExecutionResponse {
        Temporal.UpdateWorkflowExecutionResponse(
            updateRef: Temporal.UpdateRef(workflowExecution: execution, updateID: updateID), outcome: outcome,
            stage: stage)
    }
}

extension Temporal.UpdateWorkflowExecutionRequest {
    fileprivate var updateID: String { request?.meta?.updateID ?? "" }

    fileprivate var wantedStage: TemporalService.Stage {
        let stage = waitPolicy?.lifecycleStage ?? .unspecified
        return stage == .unspecified ? .accepted : stage
    }
}

extension ExecutionRejection {
    /// Says of each of the two operations what became of it.
    fileprivate func failOperations(_ call: any ServiceCall) {
        let (status, details) = failure
        typealias Status = Temporal.MultiOperationExecutionFailure.OperationStatus
        let reason = Status(
            code: Int32(status.code.rawValue), message: status.message,
            details: (details.flatMap { try? Temporal.AnyValue(decoding: $0.encoded) }).map { [$0] } ?? [])
        let aborted = Status(
            code: Int32(GRPCCode.aborted.rawValue), message: "Operation was aborted.",
            details: [
                Temporal.AnyValue(typeUrl: "type.googleapis.com/temporal.api.failure.v1.MultiOperationExecutionAborted")
            ])
        let isOfStart = if case .alreadyStarted = self { true } else { false }
        let both = Temporal.MultiOperationExecutionFailure(
            statuses: isOfStart ? [reason, aborted] : [aborted, reason])
        call.fail(
            GRPCStatus(status.code, "Update-with-Start could not be executed."),
            details: StatusDetails("temporal.api.errordetails.v1.MultiOperationExecutionFailure", both.encoded()))
    }
}
