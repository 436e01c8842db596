import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralModel
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages

/// `temporal.api.workflowservice.v1.WorkflowService`: what clients ask. The calls of workers stand in TemporalService+Workers, those
/// about the server itself in TemporalService+Server.
///
/// Commands go through the log, and reads wait until this node has everything that was acknowledged before. The router has checked
/// the namespace, and has brought the calls that need the leader to it.
package struct TemporalService: NamespaceService {
    package let workflows: Workflows
    package let namespace: String

    package init(workflows: Workflows, namespace: String = defaultNamespace) {
        (self.workflows, self.namespace) = (workflows, namespace)
    }

    // MARK: - Starting

    func startWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.StartWorkflowExecutionRequest) {
        guard call.accept(unless: Validation.start(request, runLimits)) else { return }
        if !request.completionCallbacks.isEmpty, startsAsHandler(call, request) { return }
        let request = prepared(request)
        execute(.init(runID: node.makeRunID(), request: request), for: call) { result in
            guard case .started(let index, let runID, let isNew, let task) = result else { return nil }
            if let task, call.isCancelled { dispatcher.returns.requeue(workflowTask: task) }
            let run = engine.run(index)
            return Temporal.StartWorkflowExecutionResponse(
                runID: runID,
                eagerWorkflowTask: task.flatMap { run?.workflowTask.answer($0, hasCache: false) },
                started: isNew, status: run?.shownStatus ?? .unspecified,
                firstExecutionRunID: run?.state.firstRunID ?? runID, link: request.link(to: runID, run, in: namespace))
        }
    }

    @inline(never)
    private func startsAsHandler(_ call: any ServiceCall, _ request: Temporal.StartWorkflowExecutionRequest) -> Bool {
        guard let handler = HandlerCall(call, with: request.completionCallbacks, in: namespace, workflows) else {
            return false
        }
        handler.begin { startWorkflowExecution($0, request) }
        return true
    }

    func signalWithStart(_ call: any ServiceCall, _ request: Temporal.SignalWithStartWorkflowExecutionRequest) {
        guard call.accept(unless: Validation.start(request.start, runLimits)) else { return }
        let start = prepared(request.start)
        guard call.accept(unless: Validation.signal(request.signal, runLimits)) else { return }
        guard request.workflowIDConflictPolicy != .fail else {
            return call.fail(
                .invalidArgument,
                "Invalid WorkflowIDConflictPolicy: WORKFLOW_ID_CONFLICT_POLICY_FAIL is not supported for this operation."
            )
        }
        execute(.init(runID: node.makeRunID(), request: start, signal: request.signal), for: call) { result in
            guard case .started(let index, let runID, let isNew, _) = result else { return nil }
            return Temporal.SignalWithStartWorkflowExecutionResponse(
                runID: runID, started: isNew,
                firstExecutionRunID: engine.run(index)?.state.firstRunID ?? runID,
                signalLink: Temporal.WorkflowExecution(workflowID: request.workflowID, runID: runID)
                    .link(toRequest: request.requestID, .workflowExecutionSignaled, in: namespace))
        }
    }

    private func execute(
        _ start: ExecutionCommand.Start, for call: any ServiceCall,
        response: @escaping (ExecutionResult) -> (any WireMessage)?
    ) {
        begin(start, for: call) { call.respond(to: $0, with: response) }
    }

    /// Proposes the start, once the group knows the time zone of its cron schedule.
    package func begin(
        _ start: ExecutionCommand.Start, for call: any ServiceCall,
        completion: @escaping (Result<ExecutionResult, CommandError>) -> Void
    ) {
        guard workflows.accept(start.request.completionCallbacks, call) else { return }
        if let zone = CronSchedule.zoneName(in: start.request.cronSchedule), engine.zones[zone] == nil {
            return workflows.zones.load(zone, for: call) { problem in
                guard call.accept(unless: problem.map { "Invalid CronSchedule: \($0)" }) else { return }
                begin(start, for: call, completion: completion)
            }
        }
        guard start.request.taskQueue?.name == Execution.functionQueue else {
            return dispatcher.propose(.start(start), in: namespace, by: call.principal, completion: completion)
        }
        if let declarers = workflows.declarers,
            declarers.delaysStart(
                of: start.request.workflowType.name, in: namespace,
                again: { begin(start, for: call, completion: completion) })
        {
            return
        }
        addFunction(to: start, for: call) {
            dispatcher.propose(.start($0), in: namespace, by: call.principal, completion: completion)
        }
    }

    package func prepared(_ request: Temporal.StartWorkflowExecutionRequest) -> Temporal.StartWorkflowExecutionRequest {
        var request = request
        if request.requestID.isEmpty { request.requestID = node.makeRequestID() }
        if !request.completionCallbacks.isEmpty {
            request.completionCallbacks = request.completionCallbacks.withLowerCaseHeaders
        }
        if let timeout = workflows.defaultExecutionTimeout, request.workflowExecutionTimeout.milliseconds == 0 {
            request.workflowExecutionTimeout = timeout
        }
        request.shortenDurations()
        return request
    }

    // MARK: - Signals and ends

    func signalWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.SignalWorkflowExecutionRequest) {
        guard call.accept(request.workflowExecution) else { return }
        guard call.accept(unless: Validation.signal(request, runLimits)) else { return }
        execute(.signal(request: request), for: call) { _ in
            var execution = request.workflowExecution ?? .init()
            if execution.runID.isEmpty {
                execution.runID = engine.run(workflowID: execution.workflowID, in: namespaceNumber)?.state.runID ?? ""
            }
            return Temporal.SignalWorkflowExecutionResponse(
                link: execution.link(toRequest: request.requestID, .workflowExecutionSignaled, in: namespace))
        }
    }

    func requestCancel(_ call: any ServiceCall, _ request: Temporal.RequestCancelWorkflowExecutionRequest) {
        guard call.accept(request.workflowExecution) else { return }
        execute(.cancel(request: request), for: call)
    }

    func terminateWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.TerminateWorkflowExecutionRequest) {
        guard call.accept(request.workflowExecution) else { return }
        var request = request
        if request.reason.isEmpty { request.reason = "terminated by user via frontend" }
        execute(.terminate(request: request), for: call)
    }

    func deleteWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.DeleteWorkflowExecutionRequest) {
        guard call.accept(request.workflowExecution) else { return }
        execute(.delete(execution: request.workflowExecution), for: call)
    }

    // MARK: - Queries

    func queryWorkflow(_ call: any ServiceCall, _ request: Temporal.QueryWorkflowRequest) {
        guard call.accept(request.execution) else { return }
        guard let query = request.query else { return call.fail(.invalidArgument, "Query is not set on request.") }
        guard !query.queryType.isEmpty else { return call.fail(.invalidArgument, "QueryType is not set on request.") }
        let size = query.queryArgs.count + query.header.count
        guard
            call.accept(
                unless: Validation.name(query.queryType, "QueryType") ?? Validation.payload(size, within: runLimits))
        else {
            return
        }
        workflows.read(request.execution, in: namespace, for: call) { run in
            if run.isRejected(by: request.queryRejectCondition) {
                return call.respond(run.queryRejection(run.state.status))
            }
            if let function = run.function { return answer(call, query, of: function, run) }
            let problem = ValueDepth.problem(
                in: query.queryArgs[...], of: "query", if: run.limitsValueDepth(engine.rules))
            guard call.accept(unless: problem) else { return }
            guard dispatcher.isLeading else { return call.sendToLeader() }
            dispatcher.queries.ask(call, query, of: run)
        }
    }

    /// A Swift workflow answers with what it has published.
    private func answer(
        _ call: any ServiceCall, _ query: Temporal.WorkflowQuery, of function: WorkflowRun, _ run: Execution
    ) {
        let value = function.published(query.queryType)
        guard value != nil || query.queryType == WorkflowRun.progressKey else {
            let reason = "the Swift workflow has published no '\(query.queryType)': check the name, or ask later"
            return call.failQuery(reason, Temporal.Failure(message: reason, source: "Swift").encoded())
        }
        call.respond(run.queryResponse((value ?? .null).list, for: call))
    }
}

extension Execution {
    fileprivate func isRejected(by condition: Temporal.QueryRejectCondition) -> Bool {
        switch condition {
        case .notOpen: !isRunning
        case .notCompletedCleanly: !isRunning && state.status != .completed
        default: false
        }
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    /// Returns a link to what this request has left in the run.
    package func link(to runID: String, _ run: Execution?, in namespace: String) -> Temporal.Link {
        let execution = Temporal.WorkflowExecution(workflowID: workflowID, runID: runID)
        guard run?.hasAttached(requestID) == true else { return execution.startLink(in: namespace) }
        return execution.link(toRequest: requestID, .workflowExecutionOptionsUpdated, in: namespace)
    }
}

extension Temporal.SignalWithStartWorkflowExecutionRequest {
    fileprivate var start: Temporal.StartWorkflowExecutionRequest {
        .init(
            namespace: namespace, workflowID: workflowID, workflowType: workflowType, taskQueue: taskQueue,
            input: input, workflowExecutionTimeout: workflowExecutionTimeout, workflowRunTimeout: workflowRunTimeout,
            workflowTaskTimeout: workflowTaskTimeout, identity: identity, requestID: requestID,
            workflowIDReusePolicy: workflowIDReusePolicy, retryPolicy: retryPolicy, cronSchedule: cronSchedule,
            memo: memo, searchAttributes: searchAttributes, header: header, workflowStartDelay: workflowStartDelay,
            workflowIDConflictPolicy: workflowIDConflictPolicy, userMetadata: userMetadata, priority: priority,
            links: links, versioningOverride: versioningOverride)
    }

    fileprivate var signal: Temporal.SignalWorkflowExecutionRequest {
        .init(
            signalName: signalName, input: signalInput, identity: identity, requestID: requestID, header: header,
            links: links)
    }
}

extension ServiceCall {
    /// For a call about one run. False: it has failed.
    package func accept(_ execution: Temporal.WorkflowExecution?) -> Bool {
        let isNamed = execution.map { !$0.workflowID.isEmpty || !$0.runID.isEmpty } ?? false
        return accept(unless: isNamed ? nil : "WorkflowId is not set on request.")
    }
}

extension Workflows {
    /// Returns why this node would not send one of the callbacks, or nil if it would send all.
    package func problem(in callbacks: [Temporal.Callback]) -> String? {
        for callback in callbacks { if let problem = callback.problem(under: node.allowedURLs) { return problem } }
        return nil
    }

    /// Fails the call and returns false if the cluster would not send the callbacks.
    package func accept(_ callbacks: [Temporal.Callback], _ call: any ServiceCall) -> Bool {
        call.accept(unless: problem(in: callbacks))
    }
}

extension NodeContext {
    package func makeRunID() -> String { UUIDText.make(milliseconds: clock.wallMilliseconds, &random) }
}
