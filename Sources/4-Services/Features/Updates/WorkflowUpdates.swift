import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

/// Serves the updates of both APIs. An update is part of its run.
package enum WorkflowUpdates: FeatureCalls {
    package static func start(in workflows: Workflows, _ router: Router) {
        let calls = UpdateCalls(workflows: workflows)
        calls.serve(UpdateCalls.updateWorkflowExecution, on: router)
        calls.serve(UpdateCalls.pollUpdate, on: router)
        calls.serve(UpdateCalls.executeMultiOperation, on: router).refuse = JointOperation.refuse
        WorkflowService(workflows: workflows).serve(WorkflowService.update, on: router)
    }
}

/// Proposes an update like a signal, and then waits until a worker has accepted or answered it.
struct UpdateCalls: NamespaceService {
    let workflows: Workflows
    var namespace = defaultNamespace

    /// After this time callers hear how far the update has come, and ask again.
    private static let longPoll = Nanoseconds.seconds(20)

    /// A call that arrives now waits until then. The time does not begin again when the update moves on to another run.
    private var endOfWait: Nanoseconds { node.clock.now + Self.longPoll }

    typealias Stage = Temporal.UpdateWorkflowExecutionLifecycleStage
    typealias StageAnswer = (_ run: Execution, _ stage: Stage, _ outcome: [UInt8]) -> any WireMessage

    func updateWorkflowExecution(_ call: any ServiceCall, _ asked: Temporal.UpdateWorkflowExecutionRequest) {
        guard call.accept(asked.workflowExecution), call.accept(unless: asked.problem(runLimits)),
            workflows.accept(asked.callbacks, call)
        else { return }
        let request = prepared(asked)
        if let handler = HandlerCall(call, with: request.callbacks, in: namespace, workflows) {
            return handler.begin { updateWorkflowExecution($0, asked) }
        }
        update(call, request, by: endOfWait) { run, stage, outcome in
            willAnswer(call, about: asked.updateID, of: run, stage)
            return run.response(to: request, stage, outcome, engine.rules)
        }
    }

    /// Frees an id that the caller has chosen. SDKs make a UUID for each other update and never use it again, so it stays
    /// remembered also if this answer is lost.
    private func willAnswer(_ call: any ServiceCall, about updateID: String, of run: Execution, _ stage: Stage) {
        guard stage != .admitted, !call.isCancelled, !updateID.isUUID,
            run.updates.expectsRepetition(of: updateID, engine.rules)
        else { return }
        workflows.group.propose(
            .forgetUpdate(workflowID: run.request.workflowID, updateID: updateID, run: run.id.index), in: namespace
        ) { _ in }
    }

    private func prepared(_ asked: Temporal.UpdateWorkflowExecutionRequest) -> Temporal.UpdateWorkflowExecutionRequest {
        var request = asked
        request.namespace = ""
        var meta = request.request?.meta ?? Temporal.Meta()
        // Any id but a UUID would count as chosen.
        if meta.updateID.isEmpty { meta.updateID = node.makeRunID() }
        request.request?.meta = meta
        request.request?.completionCallbacks = asked.callbacks.withLowerCaseHeaders
        return request
    }

    /// Proposes the update, and answers when it has reached the stage that the request asks for.
    /// - Parameter end: nil waits as long as the caller does.
    func update(
        _ call: any ServiceCall, _ request: Temporal.UpdateWorkflowExecutionRequest, by end: Nanoseconds?,
        _ response: @escaping StageAnswer
    ) {
        dispatcher.propose(
            .update(request: request, followsTimeGap: workflows.followsTimeGap), in: namespace, by: call.principal
        ) { result in
            guard let result = call.succeeded(result) else { return }
            findTaker(of: request.updateID, in: request.workflowExecution?.workflowID ?? "", by: result, call) { run in
                awaitUpdate(request.updateID, of: run, until: request.wantedStage, by: end, call, response) {
                    update(call, request, by: end, response)
                }
            }
        }
    }

    /// Gives `body` the run that has the update, according to the result of its entry.
    func findTaker(
        of updateID: String, in workflowID: String, by result: ExecutionResult, _ call: any ServiceCall,
        _ body: @escaping (LogIndex) -> Void
    ) {
        let (runID, loss): (String, String)
        switch result {
        case .updating(let taker): return body(taker)
        case .updatedEarlier(let id):
            runID = id
            loss = ", so it does not run again. This cluster lacks that run, and so the outcome"
        case .updatedBeforeImport(let id):
            runID = id
            loss =
                " before the workflow was imported, so it does not run again. This cluster lacks its outcome: read it in "
                + "that run's history on the source"
        default: return call.fail(CommandError.unreadable)
        }
        runs.lookUp(.workflow(id: workflowID, runID: runID), in: namespace, for: call) { run in
            if let run, run.updates.all.contains(where: { $0.updateID.isExactly(updateID) }) {
                return body(run.id.index)
            }
            call.fail(.failedPrecondition, "run \(runID) has accepted update '\(updateID)'\(loss)")
        }
    }

    func pollUpdate(_ call: any ServiceCall, _ request: Temporal.PollWorkflowExecutionUpdateRequest) {
        let updateID = request.updateRef?.updateID ?? ""
        workflows.read(request.updateRef?.workflowExecution, in: namespace, for: call) { run in
            let wanted = request.waitPolicy?.lifecycleStage ?? .unspecified
            awaitUpdate(
                updateID, of: run, until: wanted == .unspecified ? .admitted : wanted, by: endOfWait,
                call
            ) { run, stage, outcome in
                willAnswer(call, about: updateID, of: run, stage)
                return Temporal.PollWorkflowExecutionUpdateResponse(
                    outcome: outcome, stage: stage,
                    updateRef: .init(workflowExecution: run.execution, updateID: updateID),
                    propagatedNexusSerializationContext: run.updates.nexusContext(ofUpdate: updateID, engine.rules))
            } again: {
                call.fail(.notFound, "update \"\(updateID)\" not found")
            }
        }
    }

    // MARK: - Waiting

    private func awaitUpdate(
        _ updateID: String, of index: LogIndex, until wanted: Stage, by end: Nanoseconds?,
        mayStart: Bool = false, _ call: any ServiceCall, _ response: @escaping StageAnswer, again: @escaping () -> Void
    ) {
        // A node that lags may have applied a halving together with the update.
        if let run = engine.cache[index], run.isStray { return call.failAsMoved() }
        runs.find(.index(index), in: namespace, for: call) { run in
            awaitUpdate(
                updateID, of: run, until: wanted, by: end, mayStart: mayStart, call, response, again: again)
        }
    }

    /// - Parameter again: called when the run knows nothing of the update: it was rejected before anybody waited here, or the run
    ///   has ended over it and another run can take it.
    private func awaitUpdate(
        _ updateID: String, of run: Execution, until wanted: Stage, by end: Nanoseconds?,
        mayStart: Bool = false, _ call: any ServiceCall, _ response: @escaping StageAnswer, again: @escaping () -> Void
    ) {
        guard !call.isCancelled else { return }
        func answer(_ run: Execution, _ rejection: RunWaiters.Rejection?) -> Bool {
            if let rejection, rejection.updateID.isExactly(updateID) {
                guard let failure = rejection.failure else {
                    let reason = "Unable to perform workflow execution update due to unexpected workflow task failure."
                    ExecutionRejection.notReady(reason).fail(call)
                    return true
                }
                call.respond(response(run, .completed, Temporal.Outcome(value: .failure(failure)).encoded()).encoded())
                return true
            }
            let eventID = run.updates.outcomeEventID(ofUpdate: updateID, engine.rules)
            guard run.history.has(eventID) else {
                runs.withEvents(of: run, from: eventID, byteCountMax: 0, for: call) { _ = answer(run, nil) }
                return true
            }
            guard eventID == 0, run.state.status == .terminated else { return answerByStage(run) }
            findReset(ending: run, having: updateID, for: call) { next in
                guard let next else {
                    _ = answerByStage(run)
                    return
                }
                reached("an update follows a reset to its run")
                awaitUpdate(
                    updateID, of: next, until: wanted, by: end, mayStart: mayStart, call, response, again: again)
            }
            return true
        }
        func answerByStage(_ run: Execution) -> Bool {
            switch run.updates.stage(ofUpdate: updateID, engine.rules) {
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
        if answer(run, nil) { return }
        let reportStage = {
            let run = engine.run(run.id.index) ?? run
            let stage: Stage = run.updates.stage(ofUpdate: updateID, engine.rules) == .accepted ? .accepted : .admitted
            call.respond(response(run, stage, []).encoded())
        }
        let timeout = end.map { (after: $0 - min($0, node.clock.now), action: reportStage) }
        runs.wait(for: run, followsChanges: true, call, timeout: timeout, answer: answer)
    }

    /// Returns whether another run of the chain has followed this one.
    private func isContinued(_ run: Execution) -> Bool {
        let newest = engine.run(workflowID: run.request.workflowID, in: run.state.namespace)
        return newest?.id != run.id && newest?.state.firstRunID == run.state.firstRunID
    }

    /// A reset takes the unfinished updates along, also those that name the run which it ends.
    /// Its run begins in the entry that ends the other, and need not be the newest one when this node hears of that.
    func findReset(
        ending run: Execution, having updateID: String, for call: any ServiceCall,
        _ body: @escaping (Execution?) -> Void
    ) {
        runs.lookUp(.index(run.state.closedIndex), in: namespace, for: call) { next in
            guard let next, next.id != run.id, next.state.firstRunID == run.state.firstRunID else { return body(nil) }
            let isKnown =
                next.updates.outcomeEventID(ofUpdate: updateID, engine.rules) > 0
                || next.updates.stage(ofUpdate: updateID, engine.rules) != .unknown
            body(isKnown ? next : nil)
        }
    }

    // MARK: - A start with an update

    private var starts: TemporalService { TemporalService(workflows: workflows, namespace: namespace) }

    func executeMultiOperation(_ call: any ServiceCall, _ request: Temporal.ExecuteMultiOperationRequest) {
        guard request.operations.count == 2, case .startWorkflow(let start)? = request.operations[0].operation,
            case .updateWorkflow(let update)? = request.operations[1].operation
        else { return call.fail(.invalidArgument, "Operations have to be exactly [Start, Update].") }
        let updating = JointOperation.update().of(call)
        guard JointOperation.start.of(call).accept(unless: start.problemBesideUpdate(in: namespace, runLimits)),
            updating.accept(unless: update.problem(beside: start, in: namespace, runLimits)),
            workflows.accept(update.callbacks, updating)
        else { return }
        if let handler = HandlerCall(call, with: start.completionCallbacks + update.callbacks, in: namespace, workflows)
        {
            return handler.begin { executeMultiOperation($0, request) }
        }
        startAndUpdate(call, starts.prepared(start), prepared(update), by: endOfWait)
    }

    private func startAndUpdate(
        _ call: any ServiceCall, _ start: Temporal.StartWorkflowExecutionRequest,
        _ update: Temporal.UpdateWorkflowExecutionRequest, by end: Nanoseconds
    ) {
        let command = ExecutionCommand.Start(
            runID: node.makeRunID(), request: start, update: update, followsTimeGap: workflows.followsTimeGap)
        starts.begin(command, for: JointOperation.start.of(call)) { result in
            if case .success(.refused(let rejection)) = result {
                switch rejection {
                case .alreadyStarted, .alreadyEnded, .removedID, .invalid:
                    return rejection.fail(JointOperation.start.of(call))
                default: return rejection.fail(JointOperation.update().of(call))
                }
            }
            switch call.succeeded(result) {
            case .started(let run, let runID, let isNew, _)?:
                awaitBoth(call, start, update, of: run, runID: runID, isNew: isNew, by: end)
            case let repeated?:
                let updating = JointOperation.update().of(call)
                findTaker(of: update.updateID, in: start.workflowID, by: repeated, updating) { taker in
                    runs.find(.index(taker), in: namespace, for: updating) { run in
                        let isNew = run.request.requestID.isExactly(start.requestID)
                        awaitBoth(call, start, update, of: taker, runID: run.state.runID, isNew: isNew, by: end)
                    }
                }
            case nil: return
            }
        }
    }

    private func awaitBoth(
        _ call: any ServiceCall, _ start: Temporal.StartWorkflowExecutionRequest,
        _ update: Temporal.UpdateWorkflowExecutionRequest, of run: LogIndex, runID: String, isNew: Bool,
        by end: Nanoseconds
    ) {
        let updating = JointOperation.update(hasStarted: isNew).of(call)
        // A call starts one run at most: two calls must not terminate each other's runs in turn.
        awaitUpdate(update.updateID, of: run, until: update.wantedStage, by: end, mayStart: !isNew, updating) {
            run, stage, outcome in
            willAnswer(call, about: update.updateID, of: run, stage)
            let started = Temporal.StartWorkflowExecutionResponse(
                runID: runID, started: isNew, status: isNew ? .running : run.shownStatus,
                firstExecutionRunID: run.state.firstRunID, link: start.link(to: runID, run, in: namespace))
            return Temporal.ExecuteMultiOperationResponse(responses: [
                .init(response: .startWorkflow(started)),
                .init(response: .updateWorkflow(run.response(to: update, stage, outcome, engine.rules))),
            ])
        } again: {
            startAndUpdate(call, start, update, by: end)
        }
    }
}

extension Execution {
    fileprivate func response(
        to request: Temporal.UpdateWorkflowExecutionRequest, _ stage: UpdateCalls.Stage, _ outcome: [UInt8],
        _ rules: Rules
    ) -> Temporal.UpdateWorkflowExecutionResponse {
        let isRejected = self.updates.stage(ofUpdate: request.updateID, rules) == .unknown
        return .init(
            updateRef: .init(workflowExecution: execution, updateID: request.updateID), outcome: outcome, stage: stage,
            link: isRejected
                ? link(reason: "Update rejected")
                : execution.link(
                    toRequest: request.request?.requestID ?? "", .workflowExecutionUpdateAccepted, in: namespaceName),
            propagatedNexusSerializationContext: updates.nexusContext(ofUpdate: request.updateID, rules))
    }
}

extension Temporal.UpdateWorkflowExecutionRequest {
    var callbacks: [Temporal.Callback] { request?.completionCallbacks ?? [] }
    var updateID: String { request?.meta?.updateID ?? "" }

    fileprivate var wantedStage: UpdateCalls.Stage {
        let stage = waitPolicy?.lifecycleStage ?? .unspecified
        return stage == .unspecified ? .completed : stage
    }

    fileprivate func problem(_ limits: RunLimits) -> String? {
        guard let request, !request.input.isEmpty else { return "Input is not set on request." }
        let names =
            Validation.name(updateID, "UpdateId") ?? Validation.name(request.meta?.identity, "Identity")
            ?? Validation.name(request.requestID, "RequestId")
        return names ?? Validation.payload(request.input.count, within: limits) ?? Validation.callbacks(of: request)
    }

    fileprivate func problem(
        beside start: Temporal.StartWorkflowExecutionRequest, in outer: String, _ limits: RunLimits
    ) -> String? {
        if !namespace.isEmpty, !namespace.isExactly(outer) {
            return "Operation namespace did not match request's namespace."
        }
        if !firstExecutionRunID.isEmpty { return "FirstExecutionRunId is not allowed." }
        if workflowExecution?.runID.isEmpty == false { return "RunId is not allowed." }
        if workflowExecution?.workflowID.isExactly(start.workflowID) == false {
            return "WorkflowId is not consistent with previous operation(s)."
        }
        return problem(limits)
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    fileprivate func problemBesideUpdate(in outer: String, _ limits: RunLimits) -> String? {
        if !namespace.isEmpty, !namespace.isExactly(outer) {
            return "Operation namespace did not match request's namespace."
        }
        if !cronSchedule.isEmpty { return "CronSchedule is not allowed." }
        if requestEagerExecution { return "RequestEagerExecution is not supported." }
        return workflowStartDelay.milliseconds > 0
            ? "WorkflowStartDelay is not supported." : Validation.start(self, limits)
    }
}

extension String {
    /// Whether it has the form of RFC 9562, section 4.
    fileprivate var isUUID: Bool {
        utf8.count == 36 && enumerated().allSatisfy { [8, 13, 18, 23].contains($0) ? $1 == "-" : $1.isHexDigit }
    }
}
