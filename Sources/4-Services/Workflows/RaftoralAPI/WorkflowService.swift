import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

/// `raftoral.WorkflowService`. It starts Swift workflows, and finds the runs of both kinds.
package struct WorkflowService: NamespaceService {
    package let workflows: Workflows
    package let namespace: String

    package init(workflows: Workflows, namespace: String = defaultNamespace) {
        (self.workflows, self.namespace) = (workflows, namespace)
    }

    func register(on router: Router) {
        serve(Self.start(_:_:), on: router)
        serve(Self.result, on: router)
        serve(Self.describe, on: router)
        serve(Self.delete, on: router)
        serve(Self.terminate, on: router)
        serve(Self.signal, on: router)
        serve(Self.cancel, on: router)
        serve(Self.progress, on: router)
        serve(Self.query, on: router)
    }

    /// Gives `body` the run, or the newest run of the workflow. The call fails when there is none.
    func find(
        _ request: any RunRequest, stale: Bool = false, includesExported: Bool = false, _ call: any ServiceCall,
        _ body: @escaping (Execution) -> Void
    ) {
        let (workflowID, runID) = (request.workflowID, request.runID)
        let uuid = request.runUUID.isEmpty ? "" : request.runUUID.lowercased()
        guard request.namesRun || !workflowID.isEmpty else {
            return call.fail(.invalidArgument, "workflow_id and run_id are both empty")
        }
        workflows.read(stale: stale, for: call) { _ in
            func answer(_ run: Execution?) {
                if let run, runID ?? run.id == run.id, uuid.isEmpty || uuid == run.state.runID,
                    workflowID.isEmpty || run.request.workflowID == workflowID
                {
                    return body(run)
                }
                let named = uuid.isEmpty ? runID.map { "run '\($0)' of " } ?? "" : "run '\(uuid.prefix(64))' of "
                call.fail(.notFound, "there is no \(named)workflow '\(workflowID)'")
            }
            runs.lookUp(
                runID.map { .index($0.index) } ?? .workflow(id: workflowID, runID: uuid), in: namespace, for: call
            ) { run in
                guard run == nil, includesExported, let space = engine.namespaces[namespace], space.exportsRuns,
                    let exported = runs.exported
                else { return answer(run) }
                exported.find(.init(workflowID: workflowID, runID: uuid), in: space, for: call, answer)
            }
        }
    }

    // MARK: - Start

    func start(_ call: any ServiceCall, _ request: StartWorkflowRequest) {
        guard !request.type.isEmpty else { return call.fail(.invalidArgument, "workflow_type is empty") }
        let asked = request.version == 0 ? nil : request.version
        workflows.lookUpCode(of: request.type, version: asked, in: namespace, for: call) {
            start(call, request, version: asked)
        }
    }

    private func start(_ call: any ServiceCall, _ request: StartWorkflowRequest, version asked: UInt32?) {
        let hosts = workflows.hosts
        let version = asked ?? hosts.highestVersion(of: request.type, in: namespace)
        guard let version, let owner = hosts.firstOwner(of: request.type, version: version, in: namespace) else {
            let message = hosts.refusal(of: request.type, version: asked, in: namespace)
            return call.fail(GRPCStatus(.notFound, message), details: .reason(.unknownType))
        }
        if workflows.declarers?.delaysStart(of: request.type, in: namespace, again: { self.start(call, request) })
            == true
        {
            return
        }
        if let options = request.options, !accept(options, call) { return }
        var options = request.options
        // At such a level, reuse is the default, and some nodes know no other word for it.
        if options?.idReuse == .allow, !engine.rules.runsIDsOnce { options?.idReuse = .unspecified }
        let start = Command.Start(
            workflowID: workflows.workflowID(of: request),
            type: request.type,
            version: version, input: request.input ?? Payload(data: []), owner: owner.node,
            ownerIncarnation: owner.incarnation,
            requestID: request.requestID, trace: call.trace, namespace: namespace == defaultNamespace ? "" : namespace,
            options: options, seed: node.random.next(), principal: call.principal)
        begin(start, for: call, RoomWait())
    }

    private func begin(_ start: Command.Start, for call: any ServiceCall, _ wait: RoomWait) {
        workflows.group.propose(.start(start)) { outcome in
            if case .success(.refused(.quotaReached(ExecutionRejection.awaitedRoom))) = outcome,
                wait.repeats(on: node, { begin(start, for: call, $0) })
            {
                return
            }
            switch outcome {
            case .success(.started(let run, let workflowID)):
                call.respond(StartWorkflowResponse(workflowID: workflowID, runID: run, runUUID: uuid(of: run) ?? ""))
            case .success(.refused(.moved)): call.failAsMoved()
            case .success(let result): refuse(start, with: result, call)
            case .failure(let failure): call.fail(failure)
            }
        }
    }

    /// The runs that an entry has read stay in memory until its caller has the answer.
    private func uuid(of run: RunID) -> String? { engine.run(run.index)?.state.runID }

    private func refuse(_ start: Command.Start, with result: CommandResult, _ call: any ServiceCall) {
        switch result {
        case .refused(.alreadyExists(let run)), .refused(.alreadyEnded(let run)):
            let message = result.status.message + (uuid(of: run).map { " (its UUID is \($0))" } ?? "")
            guard engine.rules.runsIDsOnce, (start.options?.idReuse ?? .unspecified) == .unspecified else {
                return call.fail(.alreadyExists, message)
            }
            let remedy = ". It was started with another type or input: look at that run, or choose another id"
            call.fail(GRPCStatus(.alreadyExists, message + remedy), details: .reason(.idInUse))
        case .refused(.removedID): call.fail(result.status, details: .reason(.idInUse))
        default: call.fail(result.status.code, result.status.message)
        }
    }

    /// False: the call has failed.
    private func accept(_ options: RunOptions, _ call: any ServiceCall) -> Bool {
        accept([options.fairnessKey] + options.memo.keys + options.searchAttributes.keys, nil, call)
    }

    // MARK: - Result and progress

    func result(_ call: any ServiceCall, _ request: GetWorkflowResultRequest) {
        find(request, call) { awaitResult(of: $0, call) }
    }

    private func awaitResult(of run: Execution, _ call: any ServiceCall) {
        guard !run.isRunning else {
            return runs.wait(for: run, followsChanges: false, call) { run, _ in
                if !run.isRunning { awaitResult(of: run, call) }
                return !run.isRunning
            }
        }
        // As in Temporal's SDKs, the result of a worker's run is that of the last run that continues or retries it.
        if run.function == nil, let next = run.nextRunID {
            return find(next, beside: run, call) { awaitResult(of: $0, call) }
        }
        if run.swift.hasContinued { return follow(run, call) { awaitResult(of: $0, call) } }
        let end = run.outline
        call.respond(
            GetWorkflowResultResponse(
                status: run.state.status.workflowStatus, result: end?.result, failure: end?.failure ?? ""))
    }

    /// Answers once the run has reported something that the caller does not know, or has ended.
    func progress(_ call: any ServiceCall, _ request: GetWorkflowProgressRequest) {
        find(request, call) { awaitProgress(of: $0, after: request.afterLogIndex, call) }
    }

    private func awaitProgress(of named: Execution, after known: LogIndex, _ call: any ServiceCall) {
        func hasNews(_ run: Execution) -> Bool { run.function?.progress.map { $0.index > known } == true }
        func answer(_ run: Execution, _: RunWaiters.Rejection?) -> Bool {
            if run.swift.hasContinued, !hasNews(run) {
                awaitProgress(of: run, after: known, call)
                return true
            }
            guard !run.isRunning || hasNews(run) else { return false }
            let report = run.function?.progress
            call.respond(
                GetWorkflowProgressResponse(
                    runID: run.id, progress: report?.value, logIndex: report?.index ?? 0,
                    status: run.swift.hasContinued ? .running : run.state.status.workflowStatus,
                    runUUID: run.state.runID))
            return true
        }
        follow(named, call) { run in
            findPrevious(of: run, if: run.function?.progress == nil, call) { previous, run in
                if let previous, hasNews(previous), answer(previous, nil) { return }
                if !answer(run, nil) { runs.wait(for: run, followsChanges: true, call, answer: answer) }
            }
        }
    }

    // MARK: - Describe

    func describe(_ call: any ServiceCall, _ request: DescribeWorkflowRequest) {
        find(request, stale: request.stale, includesExported: true, call) { run in
            func respond(_ whole: DescribeWorkflowResponse) {
                guard request.pageByteCount > 0, run.isSwiftWorkflow else { return call.respond(whole) }
                guard let page = whole.page(for: request) else {
                    return call.fail(.invalidArgument, "page_token is none of a description: begin without one")
                }
                call.respond(page)
            }
            // An ended Swift run has its checkpoints only in its history.
            if run.isSwiftWorkflow, !run.isRunning {
                return runs.withHistory(of: run, for: call) { respond(run.ownDescription) }
            }
            var answer = run.ownDescription
            if answer.nextIdempotencyKey.isEmpty, let key = workflows.ownership.runtime.keyOfRunningStep(of: run.id) {
                answer.nextIdempotencyKey = key
            }
            respond(answer)
        }
    }
}

extension WorkflowSummary {
    /// - Parameter checkpointCount: for the run of a worker, its events.
    package init(_ run: Execution, checkpointCount: Int64) {
        let (state, swift) = (run.state, run.state.function)
        self.init(
            workflowID: run.request.workflowID, runID: run.id, type: run.request.workflowType.name,
            version: swift?.version ?? 0, status: state.status.workflowStatus, ownerNodeID: swift?.owner ?? .none,
            epoch: swift?.epoch ?? 0, startedMilliseconds: state.startedMilliseconds,
            endedMilliseconds: state.closedMilliseconds, checkpointCount: UInt32(clamping: checkpointCount),
            stalled: run.slot.awaitedLimit.map { "waits for \($0)" } ?? run.swift.stallReason,
            isContinued: state.status == .continuedAsNew, runUUID: state.runID,
            taskQueue: swift == nil ? run.request.taskQueue.name : "", runTitle: run.title)
    }
}

extension Execution {
    fileprivate var ownDescription: DescribeWorkflowResponse {
        let whole = wholeFunction ?? outline
        var description = DescribeWorkflowResponse(
            summary: WorkflowSummary(self, checkpointCount: function.map { Int64($0.recordCount) } ?? history.count),
            input: whole?.input, result: whole?.result, failure: whole?.failure ?? "",
            checkpoints: function == nil ? pendingWork : whole?.checkpoints ?? [],
            trace: whole?.trace,
            cancelLogIndex: whole?.cancelIndex ?? 0, cancelReason: whole?.cancelReason ?? "", memo: memo,
            searchAttributes: describedAttributes, furtherArguments: furtherArguments,
            nextIdempotencyKey: function == nil ? "" : whole?.nextIdempotencyKey ?? "", isExported: isExported,
            namesCalls: whole?.namesCalls == true, openSteps: whole?.openCheckpoints ?? [],
            isRepaired: whole?.isRepaired == true, followsContract: whole?.followsContract == true,
            eventCount: UInt64(clamping: isRunning ? lastingEventCount : state.eventCount),
            resetRunUUID: state.resetRunID, storesAttempts: whole?.storesAttempts == true)
        description.scheduledMilliseconds = whole?.scheduledMilliseconds ?? 0
        if description.followsContract { description.objects = whole?.objects }
        return description
    }

    /// With the names of its cancelled steps that may have acted, and of the operations that it has skipped.
    private var describedAttributes: [String: Payload] {
        var all = searchAttributes
        let lists = [
            ("RaftoralAbandonedSteps", state.reportedSteps.filter { $0.skippedOperation == nil }),
            ("RaftoralSkippedOperations", state.reportedSteps.compactMap(\.skippedOperation)),
        ]
        for (key, names) in lists where !names.isEmpty {
            all[key] = Payload(data: Temporal.Payload(text: names.joined(separator: ", "), type: "Text").data)
        }
        return all
    }

    /// The run of a worker has no checkpoints. Its open activities and children stand in for them, by the ids of their events.
    fileprivate var pendingWork: [CheckpointSummary] {
        let activities = activities.open.map {
            CheckpointSummary(
                position: UInt32(clamping: $0.scheduledEventID), key: $0.attributes.activityType.name, kind: "activity",
                attempt: UInt32(clamping: $0.attempt), recordedMilliseconds: $0.scheduledMilliseconds, isPending: true)
        }
        let children = children.open.map {
            CheckpointSummary(
                position: UInt32(clamping: $0.initiatedEventID), key: $0.execution.workflowID, kind: "child",
                attempt: 1, isPending: true)
        }
        return (activities + children).ordered { $0.position < $1.position }
    }
}

extension WorkflowRun {
    fileprivate var checkpoints: [CheckpointSummary] { records.map { CheckpointSummary($0, StepKeys(self)) } }

    fileprivate var openCheckpoints: [CheckpointSummary] {
        openSteps.ordered { $0.key < $1.key }.map { position, step in
            CheckpointSummary(
                position: position, key: step.name, kind: HistoryEventKind.step.description,
                failure: step.failure?.message ?? pauses[position]?.failure ?? "", epoch: epoch,
                attempt: max(step.attempt, pauses[position]?.attemptCount ?? 0), logIndex: step.index, isPending: true,
                idempotencyKey: StepKeys(self)[position, number: step.call.keyNumber], id: step.call.id,
                marks: step.call.text, retryMilliseconds: status == .running ? step.failure?.dueMilliseconds ?? 0 : 0)
        }
    }

    /// A step that is executing, or whose run was ended meanwhile, has no record, and may have had its effect all the same.
    fileprivate var nextIdempotencyKey: String {
        guard status != .completed else { return "" }
        if namesCalls { return openCheckpoints.first?.idempotencyKey ?? "" }
        let gap = records.indices.first { records[$0].position != $0 } ?? records.count
        return StepKeys(self)[UInt32(clamping: gap)]
    }
}

extension CheckpointSummary {
    fileprivate init(_ record: HistoryEvent, _ keys: StepKeys) {
        self.init(
            position: record.position, key: record.key, kind: record.kind.description, value: record.value,
            failure: record.failure, epoch: record.epoch, attempt: record.attempt, logIndex: record.index,
            recordedMilliseconds: record.timeMilliseconds, isPending: record.isPending,
            idempotencyKey: record.kind == .step ? keys[record] : "", id: record.call.id, marks: record.call.text,
            durationMilliseconds: record.durationMilliseconds)
    }
}
