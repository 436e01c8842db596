import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

struct BatchCalls {
    let workflows: Workflows

    /// The request that starts a batch job, with its list of workflows and its payloads.
    static let requestByteCountMax = 1 << 20

    func register(on router: Router) {
        router.serve(startBatchOperation)
        router.serve(stopBatchOperation)
        router.serve(describeBatchOperation)
        router.serve(listBatchOperations)
        router.serve(selectBatchRuns)
        router.serve(BatchParts(workflows: workflows).syncBatchPart)
    }

    func startBatchOperation(_ call: any ServiceCall, _ asked: Temporal.StartBatchOperationRequest) {
        start(asked, nil, for: call)
    }

    /// All calls that start a job have an empty answer.
    func start(_ given: Temporal.StartBatchOperationRequest, _ variant: BatchVariant?, for call: any ServiceCall) {
        let parsed = Result { () throws(FilterProblem) in try BoundFilter(given.visibilityQuery) }
        guard let bound = call.accept(parsed) else { return }
        // A repeated call may come with a newer preview, so the selection is no part of the fingerprint.
        var asked = given.withShortReason
        asked.visibilityQuery = bound.query
        let (name, bytes) = (asked.namespaceName, asked.encoded() + (variant?.encoded() ?? []))
        let limits = workflows.engine.namespaces.limits(of: name)
        guard call.accept(unless: asked.problem(byteCount: bytes.count)),
            variant != nil || call.accept(unless: asked.operation?.problem(limits))
        else { return }
        var request = asked
        var known: Set<[UInt8]> = []
        request.executions += request.targetExecutions.map { .init(workflowID: $0.businessID, runID: $0.runID) }
        request.executions.removeAll { !known.insert($0.encoded()).inserted }
        request.targetExecutions = []
        var start = ExecutionCommand.StartBatch(request: request, fingerprint: bytes.fingerprint, variant: variant)
        let namespace = workflows.engine.namespaces[name]
        if let range = namespace?.range, !range.isWhole { start.part = .init(hashRange: range) }
        BatchParts(workflows: workflows).checkShards(for: start, in: name, call) { [start] in
            begin(start, bound, in: name, for: call)
        }
    }

    private func begin(
        _ asked: ExecutionCommand.StartBatch, _ bound: BoundFilter, in name: String, for call: any ServiceCall
    ) {
        var start = asked
        let (request, namespace) = (asked.request, workflows.engine.namespaces[name])
        guard request.executions.isEmpty else {
            guard call.accept(unless: bound.confirmed.isEmpty ? nil : "WITHIN needs a filter before it") else { return }
            return select(for: start, in: name, for: call) { propose($0, in: name, for: call) }
        }
        // The job may have deleted the last run that had one of its attributes, which must not fail a repeated call.
        if let namespace, workflows.engine[Batches.self]?.job(request.jobID, in: namespace.number) != nil {
            return propose(start, in: name, for: call)
        }
        start.confirmed = bound.confirmed
        VisibilityCalls(workflows: workflows, kind: request.runKind).filter(ofJob: bound.query, in: name, for: call) {
            [start] _ in
            select(for: start, in: name, for: call) { propose($0, in: name, for: call) }
        }
    }

    /// Completes the command with the runs that the job has in this group.
    func select(
        for start: ExecutionCommand.StartBatch, in name: String, for call: any ServiceCall,
        completion: @escaping (ExecutionCommand.StartBatch) -> Void
    ) {
        let request = start.request
        guard request.executions.isEmpty else {
            var start = start
            start.totalCount = Int64(
                request.narrowed(to: start.part, in: name, of: workflows.engine.namespaces).executions.count)
            return completion(start)
        }
        let lists = VisibilityCalls(workflows: workflows, kind: request.runKind)
        guard let filter = lists.filter(request.visibilityQuery, call) else { return }
        let countMax = BatchSelection.runCountMax
        // The job is for the runs that exist now.
        lists.search(filter, in: name, for: call) {
            search, condition throws(StorageError) -> Result<ExecutionCommand.StartBatch, FilterProblem> in
            var start = start
            guard let problem = try start.select(condition, search, countMax: countMax) else { return .success(start) }
            guard start.part?.hashRange.isHome == false else { return .failure(problem) }
            // The job has begun at the home, whose description reports this.
            start.part?.failure = "group \(search.scope.group) has left its workflows alone: \(problem.reason)"
            start.selection = nil
            return .success(start)
        } completion: { result in
            if let start = call.accept(result) { completion(start) }
        }
    }

    private func propose(_ start: ExecutionCommand.StartBatch, in namespace: String, for call: any ServiceCall) {
        workflows.group.propose(.startBatch(start), in: namespace, by: call.principal) { result in
            if case .success(.refused(.precondition(let reason))) = result { return call.fail(.alreadyExists, reason) }
            guard call.succeeded(result) != nil else { return }
            BatchParts(workflows: workflows).respond(to: call, about: start.request.jobID, in: namespace, isStop: false)
        }
    }

    func stopBatchOperation(_ call: any ServiceCall, _ request: Temporal.StopBatchOperationRequest) {
        let missing = request.jobID.isEmpty ? "JobId" : request.reason.isEmpty ? "Reason" : nil
        guard call.accept(unless: missing.map { "\($0) is not set on request." }) else { return }
        let end = ExecutionCommand.EndBatch(
            jobID: request.jobID, problem: "stopped by '\(request.identity)': \(request.withShortReason.reason)")
        let name = request.namespaceName
        workflows.group.propose(.endBatch(end), in: name, by: call.principal) { result in
            guard call.succeeded(result) != nil else { return }
            BatchParts(workflows: workflows).respond(to: call, about: request.jobID, in: name, isStop: true)
        }
    }

    private func read(_ name: String, for call: any ServiceCall, _ body: @escaping (Batches, Namespace.Number) -> Void)
    {
        workflows.read(for: call) { engine in
            guard let namespace = engine.namespaces[name], let batches = engine[Batches.self] else {
                return call.failForUnknownNamespace(name)
            }
            body(batches, namespace.number)
        }
    }

    func describeBatchOperation(_ call: any ServiceCall, _ request: Temporal.DescribeBatchOperationRequest) {
        guard call.accept(unless: request.jobID.isEmpty ? "JobId is not set on request." : nil) else { return }
        read(request.namespaceName, for: call) { batches, namespace in
            guard let job = batches.job(request.jobID, in: namespace) else {
                return call.fail(.notFound, "there is no batch job '\(request.jobID)': list the jobs")
            }
            BatchParts(workflows: workflows).addUp(job, in: request.namespaceName) { call.respond($0.answer) }
        }
    }

    func listBatchOperations(_ call: any ServiceCall, _ request: Temporal.ListBatchOperationsRequest) {
        let token = String(decoding: request.nextPageToken, as: UTF8.self)
        guard let first = token.isEmpty ? .max : UInt64(token) else { return call.refusePageToken(of: "batch jobs") }
        let count = request.pageSize > 0 ? Int(request.pageSize) : 1_000
        read(request.namespaceName, for: call) { batches, namespace in
            let rest = batches.jobs(in: namespace).drop { $0.number.rawValue > first }
            call.respond(
                Temporal.ListBatchOperationsResponse(
                    operationInfo: rest.prefix(count).map(\.info),
                    nextPageToken: rest.dropFirst(count).first.map { Array("\($0.number)".utf8) } ?? []))
        }
    }
}

extension BatchJob {
    fileprivate var answer: Temporal.DescribeBatchOperationResponse {
        let (info, note) = (info, wait.isEmpty ? problem : "it waits: \(wait)")
        return .init(
            operationType: info.operationType, jobID: info.jobID, state: info.state, startTime: info.startTime,
            closeTime: info.closeTime, totalOperationCount: max(totalCount, doneCount),
            completeOperationCount: completedCount, failureOperationCount: failedCount,
            identity: request.operation?.identity ?? "",
            // The answer has no other field for it.
            reason: note.isEmpty ? request.reason : "\(request.reason) (\(note))", query: request.visibilityQuery,
            executions: request.executions.map {
                .init(type: request.executionType, businessID: $0.workflowID, runID: $0.runID)
            })
    }

    fileprivate var info: Temporal.BatchOperationInfo {
        .init(
            jobID: request.jobID, state: state, startTime: .init(milliseconds: startedMilliseconds),
            closeTime: state == .running ? nil : .init(milliseconds: closedMilliseconds),
            operationType: request.operation?.type ?? .unspecified)
    }
}

extension Temporal.StartBatchOperationRequest {
    var runKind: RunKind { operation?.runKind ?? .workflow }
    fileprivate var executionType: Temporal.ExecutionType { runKind == .activity ? .activity : .workflow }

    fileprivate func problem(byteCount: Int) -> String? {
        guard operation != nil else { return "Batch operation is not set on request." }
        if jobID.isEmpty || reason.isEmpty { return "\(jobID.isEmpty ? "JobId" : "Reason") is not set on request." }
        if visibilityQuery.allSatisfy(\.isWhitespace) == (executions.isEmpty && targetExecutions.isEmpty) {
            return "a batch job needs either a filter or a list of workflows"
        }
        if executions.contains(where: \.workflowID.isEmpty)
            || targetExecutions.contains(where: {
                $0.businessID.isEmpty || ![.unspecified, executionType].contains($0.type)
            })
        {
            return "each execution of the list needs the id of \(runKind == .activity ? "an activity" : "a workflow")"
        }
        guard maxOperationsPerSecond >= 0 else { return "max_operations_per_second must not be negative" }
        guard byteCount <= BatchCalls.requestByteCountMax else {
            return "the request has \(byteCount) bytes, and a batch job may have \(BatchCalls.requestByteCountMax): "
                + "use a filter, or several jobs"
        }
        return nil
    }
}
