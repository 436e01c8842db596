import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflow

/// `temporal.api.workflowservice.v1.WorkflowService`: what clients ask. The calls of workers stand in TemporalService+Workers, those
/// about the server itself in TemporalService+Server.
///
/// Any node answers: commands go through the log, reads wait until this node has everything that was acknowledged before, and
/// what only the leader knows is asked there.
struct TemporalService: TemporalWorkflowServiceHandler {
    let node: Node
    let group: RaftGroup

    /// The one namespace that there is.
    static let namespace = "default"

    /// False: the call has failed.
    func require(level: UInt32, _ call: any ServiceCall) -> Bool {
        if node.membership.state.protocolLevel >= level { return true }
        call.fail(.unavailable, "not before all nodes of the cluster run version \(Version.text) or later")
        return false
    }

    /// False: the call has failed.
    func check(_ namespace: String, _ call: any ServiceCall) -> Bool {
        guard require(level: Version.executionsLevel, call) else { return false }
        if namespace.isEmpty || namespace == Self.namespace || namespaceAliases.contains(namespace) { return true }
        call.fail(
            GRPCStatus(.notFound, "Namespace \(namespace) is not found."),
            details: StatusDetails(
                "temporal.api.errordetails.v1.NamespaceNotFoundFailure",
                Temporal.NamespaceNotFoundFailure(namespace: namespace).encoded()))
        return false
    }

    /// For a call about one run. False: it has failed.
    func check(_ namespace: String, _ execution: Temporal.WorkflowExecution?, _ call: any ServiceCall) -> Bool {
        let isNamed = execution.map { !$0.workflowID.isEmpty || !$0.runID.isEmpty } ?? false
        return check(namespace, call) && accept(unless: isNamed ? nil : "WorkflowId is not set on request.", call)
    }

    /// False: the call has failed with the problem.
    func accept(unless problem: String?, _ call: any ServiceCall) -> Bool {
        if let problem { call.fail(.invalidArgument, problem) }
        return problem == nil
    }

    /// Proposes the command and answers with what `response` makes of its result.
    func execute(
        _ command: ExecutionCommand, for call: any ServiceCall,
        response: @escaping (ExecutionResult) -> (any WireMessage)?
    ) {
        node.propose(command, to: group) { respond(to: call, $0, response) }
    }

    private func execute(
        _ start: ExecutionCommand.Start, for call: any ServiceCall,
        response: @escaping (ExecutionResult) -> (any WireMessage)?
    ) {
        propose(start, for: call) { respond(to: call, $0, response) }
    }

    private func respond(
        to call: any ServiceCall, _ result: Result<ExecutionResult, CommandError>,
        _ response: (ExecutionResult) -> (any WireMessage)?
    ) {
        guard let result = succeeded(result, call) else { return }
        guard let message = response(result) else { return call.fail(.internalError, "unexpected \(result)") }
        call.respond(message.encoded())
    }

    /// Nil: the call has failed.
    func succeeded(_ result: Result<ExecutionResult, CommandError>, _ call: any ServiceCall) -> ExecutionResult? {
        switch result {
        case .success(.refused(let rejection)): rejection.fail(call)
        case .success(.duplicate): call.fail(.unavailable, "the answer was lost: try again")
        case .success(let result): return result
        // Workers look for these words, and report the task as failed instead of repeating it.
        case .failure(.tooLarge(let reason)):
            call.fail(.resourceExhausted, "grpc: received message larger than max: \(reason)")
        case .failure(let error): call.fail(error)
        }
        return nil
    }

    /// Reads once this node has everything that was acknowledged before the call.
    func read(for call: any ServiceCall, _ body: @escaping (ExecutionMachine) -> Void) {
        node.readBarrier(group) { [group] result in
            switch result {
            case .success: if let machine = group.executions { body(machine) }
            case .failure(let error): call.fail(error)
            }
        }
    }

    // MARK: - Starting

    func startWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.StartWorkflowExecutionRequest) {
        guard check(request.namespace, call), let request = checked(request, call) else { return }
        execute(.init(runID: node.makeRunID(), request: request), for: call) { [node, group] result in
            guard case .started(let index, let runID, let isNew, let task) = result else { return nil }
            if let task, call.isCancelled { node.dispatcher?.insist(on: .returnWorkflowTask(.init(token: task))) }
            let run = group.executions?.run(index)
            return Temporal.StartWorkflowExecutionResponse(
                runID: runID,
                eagerWorkflowTask: task.flatMap { run?.workflowTaskAnswer($0, hasCache: false) },
                started: isNew, status: run?.state.status ?? .unspecified,
                firstExecutionRunID: run?.state.firstRunID ?? runID, link: request.link(to: runID, run))
        }
    }

    func signalWithStartWorkflowExecution(
        _ call: any ServiceCall, _ request: Temporal.SignalWithStartWorkflowExecutionRequest
    ) {
        guard check(request.namespace, call), let start = checked(request.start, call) else { return }
        guard accept(unless: Validation.signal(request.signal), call) else { return }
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
                firstExecutionRunID: group.executions?.run(index)?.state.firstRunID ?? runID,
                signalLink: Temporal.WorkflowExecution(workflowID: request.workflowID, runID: runID)
                    .link(toRequest: request.requestID, .workflowExecutionSignaled))
        }
    }

    /// Nil: the call has failed.
    func checked(
        _ request: Temporal.StartWorkflowExecutionRequest, _ call: any ServiceCall
    ) -> Temporal.StartWorkflowExecutionRequest? {
        accept(unless: Validation.start(request), call) ? prepared(request) : nil
    }

    func prepared(_ request: Temporal.StartWorkflowExecutionRequest) -> Temporal.StartWorkflowExecutionRequest {
        var request = request
        if request.requestID.isEmpty { request.requestID = node.makeRequestID() }
        request.shortenDurations()
        return request
    }

    // MARK: - Signals and ends

    func signalWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.SignalWorkflowExecutionRequest) {
        guard check(request.namespace, request.workflowExecution, call) else { return }
        guard accept(unless: Validation.signal(request), call) else { return }
        execute(.signal(.init(request: request)), for: call) { [group] _ in
            var execution = request.workflowExecution ?? .init()
            if execution.runID.isEmpty {
                execution.runID = group.executions?.run(workflowID: execution.workflowID)?.state.runID ?? ""
            }
            return Temporal.SignalWorkflowExecutionResponse(
                link: execution.link(toRequest: request.requestID, .workflowExecutionSignaled))
        }
    }

    func requestCancelWorkflowExecution(
        _ call: any ServiceCall, _ request: Temporal.RequestCancelWorkflowExecutionRequest
    ) {
        guard check(request.namespace, request.workflowExecution, call) else { return }
        execute(.cancel(.init(request: request)), for: call) { _ in Temporal.RequestCancelWorkflowExecutionResponse() }
    }

    func terminateWorkflowExecution(_ call: any ServiceCall, _ request: Temporal.TerminateWorkflowExecutionRequest) {
        guard check(request.namespace, request.workflowExecution, call) else { return }
        var request = request
        if request.reason.isEmpty { request.reason = "terminated by user via frontend" }
        execute(.terminate(.init(request: request)), for: call) { _ in Temporal.TerminateWorkflowExecutionResponse() }
    }

    // MARK: - Queries

    func queryWorkflow(_ call: any ServiceCall, _ request: Temporal.QueryWorkflowRequest) {
        guard check(request.namespace, request.execution, call) else { return }
        guard let query = request.query else { return call.fail(.invalidArgument, "Query is not set on request.") }
        guard !query.queryType.isEmpty else { return call.fail(.invalidArgument, "QueryType is not set on request.") }
        let size = query.queryArgs.count + query.header.count
        guard accept(unless: Validation.name(query.queryType, "QueryType") ?? Validation.payload(size), call) else {
            return
        }
        guard let dispatcher = node.dispatcher, dispatcher.isLeading else {
            return node.forwardToLeader(call, TemporalWorkflowServicePath.queryWorkflow, request.encoded(), in: group)
        }
        read(for: call) { machine in
            find(request.execution, machine, call) { run in
                if run.isRejected(by: request.queryRejectCondition) {
                    return call.respond(
                        Temporal.QueryWorkflowResponse(
                            queryRejected: Temporal.QueryRejected(status: run.state.status),
                            link: run.link(reason: "Query rejected")))
                }
                if let function = run.function { return answer(call, query, of: function) }
                guard dispatcher.isLeading else {
                    return node.forwardToLeader(
                        call, TemporalWorkflowServicePath.queryWorkflow, request.encoded(), in: group)
                }
                dispatcher.queries.ask(call, query, of: run)
            }
        }
    }

    /// A Swift workflow answers with what it has published.
    private func answer(_ call: any ServiceCall, _ query: Temporal.WorkflowQuery, of function: WorkflowRun) {
        let value = function.published(query.queryType)
        guard value != nil || query.queryType == WorkflowRun.progressKey else {
            let reason = "the Swift workflow has published no '\(query.queryType)': check the name, or ask later"
            return call.failQuery(reason, Temporal.Failure(message: reason, source: "Swift").encoded())
        }
        call.respond(Temporal.QueryWorkflowResponse(queryResult: (value ?? .null).list))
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
    /// To what this request has left in the run.
    func link(to runID: String, _ run: Execution?) -> Temporal.Link {
        let execution = Temporal.WorkflowExecution(workflowID: workflowID, runID: runID)
        guard run?.hasAttached(requestID) == true else { return execution.startLink }
        return execution.link(toRequest: requestID, .workflowExecutionOptionsUpdated)
    }
}

extension Temporal.SignalWithStartWorkflowExecutionRequest {
    fileprivate var start: Temporal.StartWorkflowExecutionRequest {
        Temporal.StartWorkflowExecutionRequest(
            namespace: namespace, workflowID: workflowID, workflowType: workflowType, taskQueue: taskQueue,
            input: input,
            workflowExecutionTimeout: workflowExecutionTimeout, workflowRunTimeout: workflowRunTimeout,
            workflowTaskTimeout: workflowTaskTimeout, identity: identity, requestID: requestID,
            workflowIDReusePolicy: workflowIDReusePolicy, retryPolicy: retryPolicy, cronSchedule: cronSchedule,
            memo: memo,
            searchAttributes: searchAttributes, header: header, workflowStartDelay: workflowStartDelay,
            workflowIDConflictPolicy: workflowIDConflictPolicy, userMetadata: userMetadata, priority: priority,
            links: links)
    }

    fileprivate var signal: Temporal.SignalWorkflowExecutionRequest {
        Temporal.SignalWorkflowExecutionRequest(
            signalName: signalName, input: signalInput, identity: identity, requestID: requestID, header: header,
            links: links)
    }
}

extension Node {
    func makeRunID() -> String { UUIDText.make(milliseconds: environment.clock.wallMilliseconds, &random) }
}
