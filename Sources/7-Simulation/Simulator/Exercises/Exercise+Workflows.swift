import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// The namespace, the workflows and the workers of an exercise.
extension Exercise {
    package typealias WorkflowTask = Temporal.PollWorkflowTaskQueueResponse
    package typealias ActivityTask = Temporal.PollActivityTaskQueueResponse

    static let taskTimeout = Temporal.Duration(seconds: 4)

    var ownsNamespace: Bool { namespace != defaultNamespace }

    package func createNamespace(retention: Temporal.Duration = .forever, exports: Bool = false) async throws {
        namespace = name
        var request = Temporal.RegisterNamespaceRequest(
            namespace: name, workflowExecutionRetentionPeriod: retention,
            data: cluster.groups.map { [namespaceGroupKey: $0.anyPlacement()] } ?? [:],
            historyArchivalState: exports ? .enabled : .unspecified)
        try await wait(for: "its namespace") {
            let result = try await call(request) {
                $0.code == .alreadyExists
                    || $0.code == .failedPrecondition && cluster.groups?.hasAskedForRemovals == true
            }
            request.data = [:]
            if case .failure(let status) = result { return status.code == .alreadyExists }
            return true
        }
    }

    /// Has the checks from inside count after each entry. They would not notice that a restore undoes the limit.
    func declareLimit(_ count: Int, of subject: LimitChecker.Subject) {
        if cluster.options.plan == nil { cluster.checker.groups.limits.limits[subject] = count }
    }

    func shard(of id: String) -> HashRange? {
        cluster.checker.groups.range(of: namespace, hash: StableHash.workflow(id, in: namespace))
    }

    package func startRequest(_ id: String) -> Temporal.StartWorkflowExecutionRequest {
        .init(
            namespace: namespace, workflowID: id, workflowType: .init(name: name), taskQueue: .init(name: name),
            workflowTaskTimeout: Self.taskTimeout, requestID: "start-\(id)")
    }

    /// The activity is retried without end, so no fault makes it fail.
    package func activityRequest(_ id: String) -> Temporal.StartActivityExecutionRequest {
        let activity = Temporal.ScheduleActivityTaskCommandAttributes(retried: id, queue: name)
        return .init(
            namespace: namespace, requestID: id, activityID: id, activityType: activity.activityType,
            taskQueue: activity.taskQueue, startToCloseTimeout: activity.startToCloseTimeout,
            heartbeatTimeout: activity.heartbeatTimeout, retryPolicy: activity.retryPolicy)
    }

    package func signal(_ id: String, _ text: String) async throws {
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: .init(workflowID: id), signalName: text, requestID: text)
        try await send(request, unless: .notFound)
    }

    package func terminate(_ id: String, runID: String = "") async throws {
        let run = Temporal.WorkflowExecution(workflowID: id, runID: runID)
        try await send(
            Temporal.TerminateWorkflowExecutionRequest(namespace: namespace, workflowExecution: run), unless: .notFound)
    }

    /// Ends the runs, unless the deletion of the namespace will.
    func discard(_ ids: [String]) async throws { for id in ids where !ownsNamespace { try await terminate(id) } }

    package func describe(_ id: String, runID: String = "") async throws -> Temporal.DescribeWorkflowExecutionResponse?
    {
        let run = Temporal.WorkflowExecution(workflowID: id, runID: runID)
        return try await send(
            Temporal.DescribeWorkflowExecutionRequest(namespace: namespace, execution: run), unless: .notFound)
    }

    package func describeActivity(_ id: String, runID: String = "") async throws -> Temporal.ActivityExecutionInfo? {
        let request = Temporal.DescribeActivityExecutionRequest(
            namespace: namespace, activityID: id, runID: runID, includeHeartbeatDetails: true)
        return try await send(request, unless: .notFound)?.info
    }

    /// Returns the sorted workflow ids of its runs that match the filter.
    package func list(_ filter: String) async throws -> [String] {
        var request = Temporal.ListWorkflowExecutionsRequest(
            namespace: namespace, query: "WorkflowType = '\(name)' AND \(filter)")
        var ids: [String] = []
        repeat {
            let page = try await send(request)
            ids += page.executions.compactMap { $0.execution?.workflowID }
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
        return ids.sorted()
    }

    func describeQueue(_ type: Temporal.TaskQueueType) async throws -> Temporal.DescribeTaskQueueResponse {
        try await send(
            Temporal.DescribeTaskQueueRequest(
                namespace: namespace, taskQueue: .init(name: name, kind: .normal), taskQueueType: type,
                reportStats: true, reportConfig: true))
    }

    func awaitBacklog(_ count: Int, of type: Temporal.TaskQueueType, calmSeconds: UInt64 = 8) async throws {
        try await wait(for: "the backlog", toBe: Int64(count), calmSeconds: calmSeconds) {
            try await describeQueue(type).stats?.approximateBacklogCount ?? 0
        }
    }

    /// - Parameter key: says which formats of functions the worker reads.
    func serveWorkflows(
        deployment: [UInt8] = [], key: String = "",
        _ decide: @escaping (_ id: String, WorkflowTask) throws -> Temporal.RespondWorkflowTaskCompletedRequest
    ) {
        serve(workflowPoll(name, by: name, key: key, deployment: deployment)) { [self] first in
            var task = first
            guard !task.taskToken.isEmpty else { return }
            guard !task.isEviction else {
                try await answer(
                    Temporal.RespondWorkflowTaskFailedRequest(
                        taskToken: task.taskToken, cause: .workflowWorkerUnhandledFailure, namespace: namespace))
                return
            }
            while !task.nextPageToken.isEmpty {
                let request = Temporal.GetWorkflowExecutionHistoryRequest(
                    namespace: namespace, execution: task.workflowExecution, nextPageToken: task.nextPageToken)
                guard let page = try await answer(request) else { return }
                task.history += page.history
                task.nextPageToken = page.nextPageToken
            }
            var completion = try decide(task.workflowExecution?.workflowID ?? "", task)
            completion.namespace = namespace
            try await answer(completion)
        }
    }

    /// Each workflow schedules these activities, and completes when all of them have.
    func serveWorkflows(
        scheduling activities: @escaping (_ id: String) -> [Temporal.ScheduleActivityTaskCommandAttributes]
    ) {
        serveWorkflows(deployment: []) { id, task in
            let events = task.events
            guard events.has(.activityTaskScheduled) else {
                return task.completion(activities(id).map { .scheduleActivityTaskCommandAttributes($0) })
            }
            let isDone = events.count(of: .activityTaskCompleted) == events.count(of: .activityTaskScheduled)
            return task.completion(isDone ? [.completeWorkflowExecutionCommandAttributes(.init())] : [])
        }
    }

    func serveActivities(
        on queue: String? = nil, rate: Double? = nil, deployment: [UInt8] = [],
        _ work: @escaping (ActivityTask) async throws -> Void
    ) {
        let poll = activityPoll(queue ?? name, rate: rate, deployment: deployment)
        serve(poll) { if !$0.taskToken.isEmpty { try await work($0) } }
    }

    /// Returns whether the result was acknowledged.
    @discardableResult
    package func complete(_ task: ActivityTask, with result: String = "") async throws -> Bool {
        try await answer(
            Temporal.RespondActivityTaskCompletedRequest(
                taskToken: task.taskToken, result: Temporal.payloads(text: result), namespace: namespace)) != nil
    }

    package func fail(_ task: ActivityTask, isFinal: Bool = false) async throws {
        let failure = Temporal.Failure(
            message: "planned", failureInfo: .applicationFailureInfo(.init(nonRetryable: isFinal)))
        try await answer(
            Temporal.RespondActivityTaskFailedRequest(
                taskToken: task.taskToken, failure: failure.encoded(), namespace: namespace))
    }

    package func heartbeat(_ task: ActivityTask) async throws -> Temporal.RecordActivityTaskHeartbeatResponse? {
        try await answer(
            Temporal.RecordActivityTaskHeartbeatRequest(
                taskToken: task.taskToken, details: Temporal.payloads(text: "beat"), namespace: namespace))
    }
}
