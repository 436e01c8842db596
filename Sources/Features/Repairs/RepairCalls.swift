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

    private enum Outcome: Sendable {
        case planned(PlannedRepair)
        case repeated(runID: String)
    }

    let workflows: Workflows

    func register(on router: Router) {
        router.serve(planRepair)
        router.serve(repairRun)
        router.serve(planBatchRepair)
        router.serve(startBatchRepair)
        router.serve(startBatchPause)
    }

    func planRepair(_ call: any ServiceCall, _ request: PlanRepairRequest) {
        read(request.workflowID, run: request.run, in: request.namespaceName, for: call) {
            run, reader throws(StorageError) -> RepairPlan in
            var planner = RepairPlanner(reader, allowsRepeats: request.allowsRepeats)
            return try planner.plan(run, eventID: request.eventID).plan
        } completion: {
            call.respond($0)
        }
    }

    func repairRun(_ call: any ServiceCall, _ request: RepairRunRequest) {
        guard call.accept(unless: Self.problem(in: [request.reason, request.identity, request.requestID])) else {
            return
        }
        let reset = Temporal.ResetWorkflowExecutionRequest(
            reason: request.reason,
            requestID: request.requestID.isEmpty ? workflows.node.makeRequestID() : request.requestID,
            identity: request.identity)
        read(request.workflowID, run: request.run, in: request.namespaceName, for: call) {
            run, reader throws(StorageError) -> Outcome in
            var planner = RepairPlanner(reader, allowsRepeats: request.allowsRepeats, request: reset)
            if let result = try planner.result(for: run) { return .repeated(runID: result.state.runID) }
            return .planned(try planner.plan(run))
        } completion: { outcome in
            switch outcome {
            case .repeated(let runID): call.respond(RepairRunResponse(runID: runID))
            case .planned(let repair): propose(repair.resets[...], repair.plan, in: request.namespaceName, for: call)
            }
        }
    }

    /// If the call ends between two resets, the next one finds those children repaired, and continues with the rest.
    private func propose(
        _ resets: ArraySlice<ExecutionCommand.Reset>, _ plan: RepairPlan, in namespace: String,
        for call: any ServiceCall
    ) {
        guard let next = resets.first else { return call.fail(.failedPrecondition, plan.refusal) }
        ResetProposal(next.request, repair: next.repair, in: namespace, for: call, workflows) { reset in
            workflows.dispatcher.propose(.reset(reset), in: namespace, by: call.principal) { result in
                if resets.count > 1, case .success(.started) = result {
                    return propose(resets.dropFirst(), plan, in: namespace, for: call)
                }
                call.respond(to: result) { result in
                    guard case .started(_, let runID, _, _) = result else { return nil }
                    return RepairRunResponse(runID: runID, plan: plan)
                }
            }
        }.begin()
    }

    private func read<Output: Sendable>(
        _ workflowID: String, run id: String, in name: String, for call: any ServiceCall,
        _ query: @escaping @Sendable (Execution, RunReader) throws(StorageError) -> Output,
        completion: @escaping (Output) -> Void
    ) {
        VisibilityCalls(workflows: workflows).search(FilterSyntax(), in: name, for: call) {
            search, _ throws(StorageError) -> Output? in
            let reader = RunReader(search.database, group: search.scope.group)
            guard let run = try reader.workflow(workflowID, run: id, in: search.scope.namespace.namespace),
                run.state.listedEndMilliseconds >= search.scope.expiryMilliseconds
            else { return nil }
            return try query(run, reader)
        } completion: { output in
            guard let output else {
                return call.fail(.notFound, "workflow not found for ID: \(workflowID.prefix(255))")
            }
            completion(output)
        }
    }

    private static func problem(in texts: [String]) -> String? {
        texts.allSatisfy { $0.utf8.count <= Validation.nameByteCountMax }
            ? nil
            : "the reason, the identity and the id may each have \(Validation.nameByteCountMax) bytes: shorten them"
    }

    // MARK: - Batch jobs

    func planBatchRepair(_ call: any ServiceCall, _ request: PlanBatchRepairRequest) {
        let lists = VisibilityCalls(workflows: workflows)
        guard let filter = lists.filter(request.query, call) else { return }
        lists.search(filter, in: request.namespaceName, for: call) { search, condition throws(StorageError) in
            try Self.preview(search, condition.withoutSuccessors, allowsRepeats: request.allowsRepeats).encoded()
        }
    }

    private static func preview(_ search: RunSearch, _ condition: Condition, allowsRepeats: Bool) throws(StorageError)
        -> PlanBatchRepairResponse
    {
        var (runs, byteCount): ([Execution], Int) = ([], 0)
        _ = try search.list(condition, after: nil, expectedCount: previewedRunCountMax) { run, _ in
            runs.append(run)
            byteCount += run.history.byteCount
            return runs.count < previewedRunCountMax && byteCount < previewedByteCountMax
        }
        var response = PlanBatchRepairResponse(count: UInt64(clamping: try search.count(condition).values.reduce(0, +)))
        var (sum, readByteCount) = (RepairPlan(), 0)
        for run in runs where readByteCount < previewedByteCountMax {
            var planner = RepairPlanner(
                RunReader(search.database, group: search.scope.group), allowsRepeats: allowsRepeats)
            let plan = try planner.plan(run).plan
            readByteCount += planner.byteCount
            response.plans.append(plan)
            guard plan.obstacle.isEmpty else { continue }
            response.repairableCount += 1
            sum.include(plan)
        }
        (response.repeatedSteps, response.warnings) = (sum.repeatedSteps, sum.warnings)
        return response
    }

    func startBatchRepair(_ call: any ServiceCall, _ request: StartBatchRepairRequest) {
        guard call.accept(unless: Self.problem(in: [request.reason, request.identity, request.jobID])) else { return }
        let job = Temporal.StartBatchOperationRequest(
            namespace: request.namespaceName, visibilityQuery: request.query, jobID: request.jobID,
            reason: request.reason,
            maxOperationsPerSecond: Float(request.runsPerSecond),
            operation: .resetOperation(.init(identity: request.identity)))
        BatchCalls(workflows: workflows).start(
            job, BatchVariant(repairs: true, allowsRepeats: request.allowsRepeats), for: call)
    }

    func startBatchPause(_ call: any ServiceCall, _ request: StartBatchPauseRequest) {
        guard call.accept(unless: Self.problem(in: [request.reason, request.identity, request.jobID])) else { return }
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
