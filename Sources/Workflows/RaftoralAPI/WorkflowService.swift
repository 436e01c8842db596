import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralRouter

/// `raftoral.WorkflowService`. It starts Swift workflows, and finds the runs of both kinds.
struct WorkflowService {
    let workflows: Workflows

    /// Runs on a page of `ListWorkflows`, unless the caller asks for another number.
    private static let pageSizeDefault: UInt32 = 100
    /// Runs on a page of `ListWorkflows`.
    private static let pageSizeMax: UInt32 = 1000

    var node: NodeContext { workflows.node }
    var runs: Runs { workflows.runs }

    func register(on router: Router) {
        router.serve(start)
        router.serve(result)
        router.serve(describe)
        router.serve(list)
        router.serve(terminate)
        router.serve(signal)
        router.serve(cancel)
        router.serve(progress)
        router.serve(query)
        router.serve(update)
    }

    /// Gives `body` the run, or the newest run of the workflow. The call fails when there is none.
    func find(
        _ workflowID: String, _ runID: RunID?, stale: Bool = false, _ call: any ServiceCall,
        _ body: @escaping (Execution) -> Void
    ) {
        guard runID != nil || !workflowID.isEmpty else {
            return call.fail(.invalidArgument, "workflow_id and run_id are both empty")
        }
        workflows.read(stale: stale, for: call) { _ in
            runs.lookUp(runID.map { .index($0.index) } ?? .workflow(id: workflowID, runID: ""), for: call) { run in
                if let run, runID ?? run.id == run.id, workflowID.isEmpty || run.request.workflowID == workflowID {
                    return body(run)
                }
                let named = runID.map { "run '\($0)' of " } ?? ""
                call.fail(.notFound, "there is no \(named)workflow '\(workflowID)'")
            }
        }
    }

    // MARK: - Start

    func start(_ call: any ServiceCall, _ request: StartWorkflowRequest) {
        guard !request.type.isEmpty else { return call.fail(.invalidArgument, "workflow_type is empty") }
        let registry = workflows.registry
        let version = request.version == 0 ? registry.highestVersion(of: request.type) : request.version
        guard let version, registry.contains(request.type, version: version) else {
            let asked = request.version == 0 ? "" : " version \(request.version)"
            return call.fail(
                .notFound,
                "workflow type '\(request.type)'\(asked) is not registered on node \(node.id); it has: "
                    + registry.types.joined(separator: ", "))
        }
        let start = Command.Start(
            workflowID: request.workflowID.isEmpty ? "wf-" + node.makeRequestID() : request.workflowID,
            type: request.type,
            version: version, input: request.input ?? Payload(data: []), owner: node.id,
            ownerIncarnation: node.incarnation,
            requestID: request.requestID, trace: call.trace)
        workflows.execute(.start(start), for: call) { result in
            guard case .started(let run, let workflowID) = result else { return nil }
            return StartWorkflowResponse(workflowID: workflowID, runID: run).encoded()
        }
    }

    // MARK: - Result and progress

    func result(_ call: any ServiceCall, _ request: GetWorkflowResultRequest) {
        find(request.workflowID, request.runID, call) { awaitResult(of: $0, call) }
    }

    private func awaitResult(of run: Execution, _ call: any ServiceCall) {
        guard !run.isRunning else {
            return runs.wait(for: run, followsChanges: false, call) { run, _ in
                if !run.isRunning { awaitResult(of: run, call) }
                return !run.isRunning
            }
        }
        // As in Temporal's SDKs, the result of a worker's run is that of the last run that continues or retries it.
        if run.function == nil, let next = run.nextRunID, !call.isCancelled {
            _ = node.clock.schedule(after: 0) {
                runs.find(.workflow(id: run.request.workflowID, runID: next), for: call) { awaitResult(of: $0, call) }
            }
            return
        }
        let end = run.outline
        call.respond(
            GetWorkflowResultResponse(
                status: run.state.status.workflowStatus, result: end?.result, failure: end?.failure ?? ""))
    }

    /// Answers once the run has reported something that the caller does not know, or has ended.
    func progress(_ call: any ServiceCall, _ request: GetWorkflowProgressRequest) {
        func answer(_ run: Execution, _: RunWaiters.Rejection?) -> Bool {
            let report = run.function?.progress
            guard !run.isRunning || report.map({ $0.index > request.afterLogIndex }) == true else { return false }
            call.respond(
                GetWorkflowProgressResponse(
                    runID: run.id, progress: report?.value, logIndex: report?.index ?? 0,
                    status: run.state.status.workflowStatus
                ))
            return true
        }
        find(request.workflowID, request.runID, call) { run in
            if !answer(run, nil) { runs.wait(for: run, followsChanges: true, call, answer: answer) }
        }
    }

    // MARK: - Describe and list

    func describe(_ call: any ServiceCall, _ request: DescribeWorkflowRequest) {
        find(request.workflowID, request.runID, stale: request.stale, call) { run in
            let whole = run.wholeFunction ?? run.outline
            call.respond(
                DescribeWorkflowResponse(
                    summary: WorkflowSummary(run), input: whole?.input, result: whole?.result,
                    failure: whole?.failure ?? "",
                    checkpoints: run.function == nil
                        ? run.pendingWork : whole?.records.map(CheckpointSummary.init) ?? [],
                    trace: whole?.trace, cancelLogIndex: whole?.cancelIndex ?? 0,
                    cancelReason: whole?.cancelReason ?? ""))
        }
    }

    func list(_ call: any ServiceCall, _ request: ListWorkflowsRequest) {
        guard request.pageSize <= Self.pageSizeMax else {
            return call.fail(.invalidArgument, "page_size is above \(Self.pageSizeMax)")
        }
        let after = RunID(request.pageToken)
        guard request.pageToken.isEmpty || after?.group == workflows.group.id else {
            return call.fail(.invalidArgument, "page_token '\(request.pageToken)' is not one that ListWorkflows gave")
        }
        let limit = Int(request.pageSize == 0 ? Self.pageSizeDefault : request.pageSize)
        var found: [WorkflowSummary] = []
        var (last, visitedCount, byteCount): (RunID?, Int, Int) = (nil, 0, 0)
        func respond(next: RunID?) {
            call.respond(ListWorkflowsResponse(workflows: found, nextPageToken: next?.description ?? ""))
        }
        workflows.read(for: call) { _ in
            runs.visit(before: after?.index, onlyInMemory: request.status == .running, for: call) { run in
                let summary = WorkflowSummary(run)
                let isAsked =
                    (request.type.isEmpty || request.type == summary.type)
                    && request.status ?? summary.status == summary.status
                // A page has to fit into a message, and the reason of a stall may be long.
                if isAsked {
                    byteCount +=
                        256 + summary.workflowID.utf8.count + summary.type.utf8.count + summary.stalled.utf8.count
                }
                let isFull =
                    found.count >= limit || visitedCount >= node.limits.workflow.listScanCountMax
                    || byteCount > node.limits.wire.messageByteCountMax
                guard !isFull || last == nil else {
                    respond(next: last)
                    return false
                }
                if isAsked { found.append(summary) }
                (last, visitedCount) = (run.id, visitedCount + 1)
                return true
            } end: {
                respond(next: nil)
            }
        }
    }
}

extension WorkflowSummary {
    /// For the run of a worker, and for an evicted run in a list, the count is that of its events.
    fileprivate init(_ run: Execution) {
        let (state, swift) = (run.state, run.state.function)
        self.init(
            workflowID: run.request.workflowID, runID: run.id, type: run.request.workflowType?.name ?? "",
            version: swift?.version ?? 0, status: state.status.workflowStatus, ownerNodeID: swift?.owner ?? .none,
            epoch: swift?.epoch ?? 0, startedMilliseconds: state.startedMilliseconds,
            endedMilliseconds: state.closedMilliseconds,
            checkpointCount: UInt32(
                clamping: run.function.map { Int64($0.recordCount) } ?? max(run.history.count, state.eventCount)),
            stalled: swift?.stalled ?? "")
    }
}

extension Execution {
    /// The run of a worker has no checkpoints. Its open activities and children stand in for them, by the ids of their events.
    fileprivate var pendingWork: [CheckpointSummary] {
        let activities = activities.map {
            CheckpointSummary(
                position: UInt32(clamping: $0.scheduledEventID), key: $0.attributes.activityType?.name ?? "",
                kind: "activity",
                attempt: UInt32(clamping: $0.attempt), recordedMilliseconds: $0.scheduledMilliseconds, isPending: true)
        }
        let children = state.children.map {
            CheckpointSummary(
                position: UInt32(clamping: $0.initiatedEventID), key: $0.execution.workflowID, kind: "child",
                attempt: 1, isPending: true)
        }
        return (activities + children).ordered { $0.position < $1.position }
    }
}

extension CheckpointSummary {
    init(_ record: HistoryEvent) {
        self.init(
            position: record.position, key: record.key, kind: record.kind.description, value: record.value,
            failure: record.failure, epoch: record.epoch, attempt: record.attempt, logIndex: record.index,
            recordedMilliseconds: record.timeMilliseconds, isPending: record.isPending)
    }
}
