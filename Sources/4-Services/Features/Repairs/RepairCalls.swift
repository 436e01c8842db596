import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// `raftoral.RepairService`.
struct RepairCalls {
    /// Runs that the preview of a batch repair examines.
    static let previewedRunCountMax = 200
    /// The preview of a batch repair ends with the run whose history exceeds this sum.
    private static let previewedByteCountMax = 32 << 20

    let workflows: Workflows

    func register(on router: Router) {
        router.serve(planRepair)
        router.serve(repairRun)
        router.serve(planBatchRepair)
        router.serve(startBatchRepair)
        router.serve(startBatchPause)
        router.serve(examineRelative)
        router.serve(resetRelative)
    }

    func planRepair(_ call: any ServiceCall, _ request: PlanRepairRequest) {
        guard call.accept(unless: request.options.problem) else { return }
        var session = session(in: request.namespaceName, for: call, request.options)
        (session.options.dropsSignals, session.options.dropsUpdates) = (request.dropsSignals, request.dropsUpdates)
        session.plan(request.workflowID, run: request.run, eventID: request.eventID) { outcome in
            guard case .planned(let repair) = outcome else { return call.failForUnknownWorkflow(request.workflowID) }
            call.respond(repair.plan)
        }
    }

    func repairRun(_ call: any ServiceCall, _ request: RepairRunRequest) {
        let texts = [request.reason, request.identity, request.requestID]
        guard call.accept(unless: Self.problem(in: texts) ?? request.options.problem) else { return }
        let reset = Temporal.ResetWorkflowExecutionRequest(
            reason: request.reason,
            requestID: request.requestID.isEmpty ? workflows.node.makeRequestID() : request.requestID,
            identity: request.identity)
        var session = session(in: request.namespaceName, for: call, request.options)
        session.request = reset
        session.plan(request.workflowID, run: request.run) { [session] outcome in
            switch outcome {
            case nil: call.failForUnknownWorkflow(request.workflowID)
            case .repeated(let runID): call.respond(RepairRunResponse(runID: runID))
            case .planned(let repair):
                guard let last = repair.resets.last else { return call.fail(.failedPrecondition, repair.plan.refusal) }
                guard request.confirmed.map(repair.plan.isCovered) != false else {
                    return call.fail(
                        .failedPrecondition,
                        "workflow '\(request.workflowID)' was not reset, because it would now do more than its preview said: preview it again"
                    )
                }
                session.reset(children: repair.resets.dropLast(), by: call.principal) { session in
                    session.reset(last, by: call.principal) {
                        call.respond(RepairRunResponse(runID: $0, plan: repair.plan))
                    }
                }
            }
        }
    }

    func examineRelative(_ call: any ServiceCall, _ question: ExamineRelativeRequest) {
        var session = session(in: question.namespaceName, for: call, question.options)
        session.request = (try? .init(stored: question.resetRequest)) ?? .init()
        session.inquire { planner, _ throws(StorageError) -> ExamineRelativeResponse? in
            planner.relatives.owns(question.workflowID) ? try planner.answer(question) : nil
        } completion: { answer in
            if let answer { call.respond(answer) } else { call.failAsMoved() }
        }
    }

    func resetRelative(_ call: any ServiceCall, _ request: ResetRelativeRequest) {
        guard let reset = ExecutionCommand.Reset(command: request.command) else {
            return call.fail(.invalidArgument, "the request has no reset")
        }
        session(in: request.namespaceName, for: call).reset(reset, by: request.principal) { _ in
            call.respond(ResetRelativeResponse())
        }
    }

    private func session(in namespace: String, for call: any ServiceCall, _ options: RepairOptions = .init())
        -> RepairSession
    {
        RepairSession(workflows: workflows, namespace: namespace, call: call, options: options)
    }

    private static func problem(in texts: [String]) -> String? {
        texts.allSatisfy { $0.utf8.count <= Validation.nameByteCountMax }
            ? nil
            : "the reason, the identity and the id may each have \(Validation.nameByteCountMax) bytes: shorten them"
    }

    // MARK: - Batch jobs

    func planBatchRepair(_ call: any ServiceCall, _ request: PlanBatchRepairRequest) {
        let lists = VisibilityCalls(workflows: workflows)
        guard call.accept(unless: request.options.problem) else { return }
        lists.search(forJob: request.query, in: request.namespaceName, for: call) {
            search, condition throws(StorageError) in
            try Self.preview(search, condition.withoutSuccessors, request.options)
        } completion: { preview in
            complete(preview, session(in: request.namespaceName, for: call, request.options))
        }
    }

    /// Plans again for each run that needs other shards, and then answers with the sums.
    private func complete(_ preview: PlanBatchRepairResponse, _ session: RepairSession) {
        var response = preview
        if let place = preview.plans.firstIndex(where: { $0.obstacle == RemoteRelatives.obstacle }) {
            let open = response.plans.remove(at: place)
            return session.plan(open.workflowID, run: open.runID) { outcome in
                if case .planned(let repair) = outcome { response.plans.insert(repair.plan, at: place) }
                complete(response, session)
            }
        }
        session.call.respond(PlanBatchRepairResponse.merge([preview]))
    }

    private static func preview(_ search: RunSearch, _ condition: Condition, _ options: RepairOptions)
        throws(StorageError)
        -> PlanBatchRepairResponse
    {
        var (runs, byteCount): ([Execution], Int) = ([], 0)
        _ = try search.list(condition, after: nil, expectedCount: previewedRunCountMax) { run, _ in
            runs.append(run)
            byteCount += run.history.byteCount
            return runs.count < previewedRunCountMax && byteCount < previewedByteCountMax
        }
        var response = PlanBatchRepairResponse(count: UInt64(clamping: try search.count(condition).values.reduce(0, +)))
        var readByteCount = 0
        for run in runs where readByteCount < previewedByteCountMax {
            var planner = RepairPlanner(search, options)
            response.plans.append(try planner.plan(run).plan)
            readByteCount += planner.byteCount
        }
        return response
    }

    func startBatchRepair(_ call: any ServiceCall, _ request: StartBatchRepairRequest) {
        let texts = [request.identity, request.jobID]
        guard call.accept(unless: Self.problem(in: texts) ?? request.options.problem) else { return }
        let job = Temporal.StartBatchOperationRequest(
            namespace: request.namespaceName, visibilityQuery: request.query, jobID: request.jobID,
            reason: request.reason,
            maxOperationsPerSecond: Float(request.runsPerSecond),
            operation: .resetOperation(.init(identity: request.identity)))
        let variant = BatchVariant(
            repairs: true, allowsRepeats: request.allowsRepeats, decidesAgain: request.decidesAgain,
            steps: request.steps)
        BatchCalls(workflows: workflows).start(job, variant, for: call)
    }

    func startBatchPause(_ call: any ServiceCall, _ request: StartBatchPauseRequest) {
        guard call.accept(unless: Self.problem(in: [request.identity, request.jobID])) else { return }
        let job = Temporal.StartBatchOperationRequest(
            namespace: request.namespaceName, visibilityQuery: request.query, jobID: request.jobID,
            reason: request.reason,
            maxOperationsPerSecond: Float(request.runsPerSecond),
            operation: .updateActivityOptionsOperation(
                .init(
                    identity: request.identity,
                    activity: request.activityType.isEmpty ? .matchAll(true) : .type(request.activityType))))
        BatchCalls(workflows: workflows).start(job, BatchVariant(pauses: true), for: call)
    }
}

extension RepairPlan {
    var refusal: String { "workflow '\(workflowID)' was not reset. \(obstacle)" }
}

extension ServiceCall {
    fileprivate func failForUnknownWorkflow(_ id: String) {
        fail(.notFound, "workflow not found for ID: \(id.prefix(255))")
    }
}
