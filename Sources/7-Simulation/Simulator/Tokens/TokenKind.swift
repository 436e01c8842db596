import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The kinds of tokens that a node gives to callers. Each is a fuzz target of its name.
package enum TokenKind: String, CaseIterable, Sendable {
    case workflowTask = "task-token"
    case activity = "activity-token"
    case query = "query-token"
    case nexusTask = "nexus-token"
    case callback = "callback-token"
    case history = "history-token"
    case list = "list-token"
    case longPoll = "poll-token"
    case conflict = "conflict-token"

    /// What a tenant has of one kind.
    struct Holding {
        let token: [UInt8]
        /// The query that waits for the token's answer.
        var query: SingleNode.Call<Temporal.QueryWorkflowResponse>?
        /// Puts any token into the tenant's requests for the methods that take this kind.
        let requests: ([UInt8]) -> [any MethodRequest]
    }

    static let workflowID = "w"

    /// Gives the tenant the workflow `workflowID`, and a token of this kind.
    func holding(of tenant: Tenant) throws -> Holding {
        let (id, name) = (Self.workflowID, tenant.name)
        let reports = { Self.reports(with: $0, in: name) }
        switch self {
        case .workflowTask:
            try tenant.start(id)
            return Holding(token: try tenant.task(id).taskToken, requests: reports)
        case .activity: return Holding(token: try tenant.activityTask(id).taskToken, requests: reports)
        case .nexusTask: return Holding(token: try tenant.nexusTask(id).taskToken, requests: reports)
        case .query:
            try tenant.begin(id)
            let query = tenant.query(id)
            return Holding(token: try tenant.task(id).taskToken, query: query, requests: reports)
        case .callback: return try Self.callback(of: tenant)
        case .history: return try Self.history(of: tenant)
        case .list:
            for id in [id, "other"] { try tenant.start(id) }
            let page = try tenant.node.ask(Temporal.ListWorkflowExecutionsRequest(namespace: name, pageSize: 1))
            return Holding(token: page.nextPageToken) { Self.lists(with: $0, in: name) }
        case .longPoll: return try Self.longPoll(of: tenant)
        case .conflict: return try Self.conflict(of: tenant)
        }
    }

    /// A token of one kind of task also reaches the methods of the others.
    private static func reports(with token: [UInt8], in name: String) -> [any MethodRequest] {
        let failure = Temporal.Failure(message: "failed").encoded()
        let success = Temporal.NexusResponse(variant: .startOperation(.init(variant: .syncSuccess(.init()))))
        return [
            Temporal.RecordActivityTaskHeartbeatRequest(taskToken: token, namespace: name),
            FinishStepRequest(taskToken: token, namespace: name, stickyQueue: "sticky", lastEventID: 5),
            Temporal.RespondActivityTaskCompletedRequest(taskToken: token, namespace: name),
            Temporal.RespondActivityTaskFailedRequest(taskToken: token, failure: failure, namespace: name),
            Temporal.RespondActivityTaskCanceledRequest(taskToken: token, namespace: name),
            Temporal.RespondWorkflowTaskCompletedRequest(taskToken: token, namespace: name),
            Temporal.RespondWorkflowTaskFailedRequest(taskToken: token, failure: failure, namespace: name),
            Temporal.RespondQueryTaskCompletedRequest(taskToken: token, completedType: .answered, namespace: name),
            Temporal.RespondNexusTaskCompletedRequest(namespace: name, taskToken: token, response: success),
            Temporal.RespondNexusTaskFailedRequest(namespace: name, taskToken: token, failure: failure),
        ]
    }

    private static func lists(with token: [UInt8], in name: String) -> [any MethodRequest] {
        [
            Temporal.ListWorkflowExecutionsRequest(namespace: name, pageSize: 1, nextPageToken: token),
            Temporal.ListWorkflowExecutionsRequest(namespace: name, nextPageToken: token, query: "WorkflowId > 'a'"),
            Temporal.ListActivityExecutionsRequest(namespace: name, nextPageToken: token),
            Temporal.ListSchedulesRequest(namespace: name, nextPageToken: token),
            Temporal.ListBatchOperationsRequest(namespace: name, nextPageToken: token),
            Temporal.ListWorkerDeploymentsRequest(namespace: name, nextPageToken: token),
            Temporal.ListWorkersRequest(namespace: name, nextPageToken: token),
            Temporal.ListNamespacesRequest(nextPageToken: token),
            Temporal.ListNexusEndpointsRequest(nextPageToken: token),
            ListWorkflowsRequest(pageToken: "1-" + String(decoding: token, as: UTF8.self), namespace: name),
            ListWorkflowsRequest(pageToken: token.hexadecimal, namespace: name, query: "WorkflowId > 'a'"),
        ]
    }

    /// The holding has the token's reference. Its requests add the tenant's own signature, which fits no other reference.
    private static func callback(of tenant: Tenant) throws -> Holding {
        var text = ""
        if case .startOperation(let start)? = try tenant.nexusTask(workflowID).request?.variant {
            text = start.callbackHeader[NexusEndpoints.callbackTokenHeader] ?? ""
        }
        let (digits, signature) = (text.dropLast(32).compactMap(\.hexDigitValue), String(text.suffix(32)))
        let reference = stride(from: 1, to: digits.count, by: 2).map { UInt8(digits[$0 - 1] << 4 | digits[$0]) }
        return Holding(token: reference) { token in
            let callbacks = [token.hexadecimal + signature, String(decoding: token, as: UTF8.self)].map {
                Temporal.Callback(
                    nexus: .init(url: NexusEndpoints.systemURL, header: [NexusEndpoints.callbackTokenHeader: $0]))
            }
            var start = Temporal.StartWorkflowExecutionRequest(
                namespace: tenant.name, workflowID: "handler", workflowType: .init(name: "t"),
                taskQueue: .init(name: "q"))
            start.completionCallbacks = callbacks
            return [
                start,
                Temporal.TerminateWorkflowExecutionRequest(
                    namespace: tenant.name, workflowExecution: .init(workflowID: "handler")),
            ]
        }
    }

    private static func history(of tenant: Tenant) throws -> Holding {
        typealias Forward = Temporal.GetWorkflowExecutionHistoryRequest
        try tenant.begin(workflowID)
        let (name, execution) = (tenant.name, Temporal.WorkflowExecution(workflowID: workflowID))
        let page = try tenant.node.ask(Forward(namespace: name, execution: execution, maximumPageSize: 1))
        return Holding(token: page.nextPageToken) { token in
            [
                Forward(namespace: name, execution: execution, maximumPageSize: .max, nextPageToken: token),
                Forward(namespace: name, execution: execution, nextPageToken: token, waitNewEvent: true),
                Temporal.GetWorkflowExecutionHistoryReverseRequest(
                    namespace: name, execution: execution, nextPageToken: token),
            ]
        }
    }

    /// Nexus operations without a workflow read their token by the same function.
    private static func longPoll(of tenant: Tenant) throws -> Holding {
        try tenant.start(workflowID)
        let started = try tenant.node.ask(
            Temporal.StartActivityExecutionRequest(
                namespace: tenant.name, requestID: "a", activityID: "a", activityType: .init(name: tenant.secret),
                taskQueue: .init(name: "q"), startToCloseTimeout: .init(seconds: 600)))
        func request(_ token: [UInt8]) -> Temporal.DescribeActivityExecutionRequest {
            .init(namespace: tenant.name, activityID: "a", runID: started.runID, longPollToken: token)
        }
        return Holding(token: try tenant.node.ask(request([])).longPollToken) { [request($0)] }
    }

    private static func conflict(of tenant: Tenant) throws -> Holding {
        try tenant.start(workflowID)
        let name = tenant.name
        let action = Temporal.NewWorkflowExecutionInfo(
            workflowID: "s", workflowType: .init(name: tenant.secret), taskQueue: .init(name: "q"))
        let schedule = Temporal.Schedule(spec: .init(), action: .init(startWorkflow: action))
        try tenant.node.ask(
            Temporal.CreateWorkerDeploymentRequest(namespace: name, deploymentName: "d", identity: "i", requestID: "d"))
        let created = try tenant.node.ask(
            Temporal.CreateScheduleRequest(namespace: name, scheduleID: "s", schedule: schedule, requestID: "s"))
        return Holding(token: created.conflictToken) { token in
            [
                Temporal.UpdateScheduleRequest(
                    namespace: name, scheduleID: "s", schedule: schedule, conflictToken: token),
                Temporal.SetWorkerDeploymentCurrentVersionRequest(
                    namespace: name, deploymentName: "d", conflictToken: token, identity: "i"),
            ]
        }
    }
}
