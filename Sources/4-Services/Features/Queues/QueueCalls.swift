import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls that describe queues, and set rates, weights and limits. The engine has these settings, and the task dispatcher obeys them.
package struct QueueCalls: FeatureCalls {
    let workflows: Workflows

    package static func start(in workflows: Workflows, _ router: Router) {
        let calls = Self(workflows: workflows)
        router.serve(calls.describeTaskQueue)
        router.serve(workflows.describeVersionQueues)
        router.serve(calls.updateTaskQueueConfig)
        router.serve(calls.listTaskQueuePartitions)
        router.serve(calls.setLimit)
        router.serve(calls.createLimit)
        router.serve(calls.createRate)
        router.serve(calls.listLimits)
        workflows.add(RunCounter(workflows))
    }

    func describeTaskQueue(_ call: any ServiceCall, _ request: Temporal.DescribeTaskQueueRequest) {
        let name = request.taskQueue.name
        guard call.accept(unless: Validation.queue(name)) else { return }
        if request.versions?.buildIDs.contains(where: { !$0.isEmpty }) == true {
            return call.fail(
                .unimplemented,
                "Raftoral has no versioning by build ids: describe a version of a worker deployment instead"
            )
        }
        let types =
            request.apiMode != .enhanced
            ? [request.taskQueueType]
            : request.taskQueueTypes.isEmpty ? [.workflow, .activity] : request.taskQueueTypes
        let namespace = workflows.engine.namespaces[request.namespaceName]?.number ?? .max
        let queues = types.prefix(8).map {
            QueueDescription(TaskQueueKey(namespace, name: name, type: $0), $0, workflows)
        }
        workflows.countBacklogs(of: queues, for: call) { describe($0, call, request) }
    }

    private func describe(
        _ queues: [QueueDescription], _ call: any ServiceCall, _ request: Temporal.DescribeTaskQueueRequest
    ) {
        if request.apiMode != .enhanced, let queue = queues.first {
            return call.respond(
                Temporal.DescribeTaskQueueResponse(
                    pollers: queue.pollers, stats: queue.stats,
                    taskQueueStatus: request.includeTaskQueueStatus ? queue.status : nil,
                    versioningInfo: .init(queue.routing),
                    config: request.reportConfig ? queue.config : nil,
                    effectiveRateLimit: queue.rateLimit,
                    statsByPriorityKey: request.reportStats ? queue.statsByPriority : [:]))
        }
        // No worker has a version by build ids, so one entry has them all.
        var version = Temporal.TaskQueueVersionInfo(
            taskReachability: request.reportTaskReachability ? .reachable : .unspecified)
        for queue in queues {
            version.typesInfo[queue.type.rawValue] = Temporal.TaskQueueTypeInfo(
                pollers: request.reportPollers ? queue.pollers : [], stats: request.reportStats ? queue.stats : nil)
        }
        call.respond(Temporal.DescribeTaskQueueResponse(versionsInfo: ["": version]))
    }

    func updateTaskQueueConfig(_ call: any ServiceCall, _ request: Temporal.UpdateTaskQueueConfigRequest) {
        guard call.accept(unless: Validation.queue(request.taskQueue) ?? request.problem) else { return }
        let (kind, name): (QueueKind, String) = (
            request.taskQueueType == .activity ? .activity : .workflow, request.namespaceName
        )
        workflows.changeSettings(.configureQueue(kind: kind, request: request), in: name, for: call) { _ in
            let settings = workflows.engine.namespaces[name]?.settings(kind, request.taskQueue)
            return Temporal.UpdateTaskQueueConfigResponse(config: settings?.config ?? .init())
        }
    }

    /// The leader has each queue in one piece.
    func listTaskQueuePartitions(_ call: any ServiceCall, _ request: Temporal.ListTaskQueuePartitionsRequest) {
        let name = request.taskQueue.name
        guard call.accept(unless: Validation.queue(name)) else { return }
        let whole = [Temporal.TaskQueuePartitionMetadata(key: name, ownerHostName: "\(workflows.node.address)")]
        call.respond(
            Temporal.ListTaskQueuePartitionsResponse(
                activityTaskQueuePartitions: whole, workflowTaskQueuePartitions: whole))
    }

    func setLimit(_ call: any ServiceCall, _ request: SetLimitRequest) {
        change(request.limit, removes: request.removes, in: request.namespaceName, for: call)
    }

    func createLimit(_ call: any ServiceCall, _ request: CreateLimitRequest) {
        change(request.limit, onlyCreates: true, in: request.namespaceName, for: call)
    }

    private func change(
        _ limit: RunningLimit, removes: Bool = false, onlyCreates: Bool = false, in name: String,
        for call: any ServiceCall
    ) {
        guard call.accept(unless: limit.problem) else { return }
        var command = limit.command(removes: removes)
        command.onlyCreates = onlyCreates
        let propose = { workflows.changeSettings(.configureQueue(command), in: name, for: call) }
        if removes { return propose() }
        ObjectCalls(workflows: workflows).refuseLimit(ifClass: limit.type, in: name, for: call, else: propose)
    }

    func createRate(_ call: any ServiceCall, _ request: CreateRateRequest) {
        var command = ExecutionCommand.ConfigureQueue(
            rate: request.tasksPerSecond, of: request.taskQueue, isPerKey: request.perKey)
        guard call.accept(unless: Validation.queue(request.taskQueue) ?? command.request.problem) else { return }
        command.onlyCreates = true
        workflows.changeSettings(.configureQueue(command), in: request.namespaceName, for: call)
    }

    func listLimits(_ call: any ServiceCall, _ request: ListLimitsRequest) {
        workflows.read(request.namespaceName, for: call) { namespace in
            let (number, limits) = (namespace.number, namespace.record.queues.flatMap(namespace.usages))
            let owned = OwnedRows(namespace)
            workflows.runs.scan(for: call, of: number) { database throws(StorageError) in
                var limits = limits
                for (place, usage) in limits.enumerated() where !usage.limit.taskQueue.isEmpty {
                    let count = try database.first(
                        "SELECT count(*) FROM run_tasks WHERE namespace = ? AND queue = ? AND kind = ? AND \(OwnedRows.ofTask)",
                        [.int(number), .text(usage.limit.taskQueue), .int(QueueKind.activity.rawValue)]
                            + owned.taskValues
                    ) { $0.integer(0) }
                    limits[place].waitingCount += UInt64(clamping: count ?? 0)
                }
                return ListLimitsResponse(limits: limits).encoded()
            } completion: {
                call.respond($0)
            }
        }
    }
}

extension Namespace {
    /// Without the activities that wait, which only the store knows.
    fileprivate func usages(of settings: QueueSettings) -> [LimitUsage] {
        let isOfRuns = settings.kind == .admission
        let whole = RunningLimit(type: isOfRuns ? settings.name : "", taskQueue: isOfRuns ? "" : settings.name)
        var perKey = whole
        (perKey.attribute, perKey.perKey) = (settings.attribute, !isOfRuns)
        return [(whole, settings.limit), (perKey, settings.limitPerKey)].compactMap { limit, count in
            guard let count else { return nil }
            var usage = LimitUsage(
                limit: limit,
                runningCount: UInt64(clamping: slotCounts[.init(isOfRuns: isOfRuns, queue: settings.name)]),
                waitingCount: UInt64(
                    clamping: (isOfRuns ? slotCounts.waiting : slotCounts.waitingSteps)[UTF8Key(settings.name)] ?? 0))
            usage.limit.count = UInt32(clamping: count)
            return usage
        }
    }
}

extension ExecutionCommand.ConfigureQueue {
    /// - Parameter rate: in tasks per second. Nil removes it.
    init(rate: Double?, of queue: String, isPerKey: Bool) {
        let update = Temporal.UpdateTaskQueueConfigRequest.RateLimitUpdate(
            rateLimit: rate.map { .init(requestsPerSecond: Float($0)) })
        let request = Temporal.UpdateTaskQueueConfigRequest(
            taskQueue: queue, taskQueueType: .activity, updateQueueRateLimit: isPerKey ? nil : update,
            updateFairnessKeyRateLimitDefault: isPerKey ? update : nil)
        self.init(kind: .activity, request: request)
    }
}

extension RunningLimit {
    func command(removes: Bool) -> ExecutionCommand.ConfigureQueue {
        let update = Temporal.UpdateTaskQueueConfigRequest.ConcurrencyLimitUpdate(
            concurrencyLimit: removes ? nil : .init(concurrentTasks: Int32(clamping: count)))
        let isPerKey = perKey || !attribute.isEmpty
        return ExecutionCommand.ConfigureQueue(
            kind: type.isEmpty ? .activity : .admission,
            request: .init(taskQueue: type + taskQueue, updateQueueConcurrencyLimit: isPerKey ? nil : update),
            keyLimit: isPerKey ? update : nil, attribute: attribute)
    }

    var problem: String? {
        if type.isEmpty == taskQueue.isEmpty { return "a limit needs either a workflow type or a task queue" }
        if !attribute.isEmpty, type.isEmpty {
            return "only a limit of a workflow type can be for each value of an attribute"
        }
        if perKey, taskQueue.isEmpty { return "only a limit of a task queue can be for each fairness key" }
        if count > Int32.max { return "a limit is at most \(Int32.max): remove it instead" }
        if [type, taskQueue, attribute].contains(where: { $0.utf8.contains(0) }) { return "a name has a NUL" }
        return Validation.name(type, "WorkflowType") ?? Validation.name(taskQueue, "TaskQueue")
            ?? Validation.name(attribute, "The name of a search attribute")
    }
}

extension Temporal.UpdateTaskQueueConfigRequest {
    fileprivate var problem: String? {
        let rates = [updateQueueRateLimit, updateFairnessKeyRateLimitDefault].compactMap { $0?.rateLimit }
        let limit = updateQueueConcurrencyLimit?.concurrencyLimit
        guard taskQueueType == .workflow || taskQueueType == .activity else {
            return "task_queue_type must be that of workflows or of activities"
        }
        if taskQueueType == .workflow, !rates.isEmpty || limit != nil {
            return "Setting rate limits or concurrency limits on workflow task queues is not allowed. "
                + "To limit workflows, use: raftoral limit set"
        }
        if !rates.allSatisfy({ $0.requestsPerSecond >= 0 && $0.requestsPerSecond.isFinite }) {
            return "RequestsPerSecond must be a number that is not negative."
        }
        if limit?.concurrentTasks ?? 0 < 0 { return "concurrent_tasks must not be negative" }
        if !setFairnessWeightOverrides.values.allSatisfy({ $0 > 0 && $0.isFinite }) {
            return "a fairness weight must be greater than zero"
        }
        return unsetFairnessWeightOverrides.contains { setFairnessWeightOverrides[$0] != nil }
            ? "a fairness key is both set and unset: name it once" : nil
    }
}
