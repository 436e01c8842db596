import RaftoralEngine
import RaftoralRouter
import RaftoralTemporalMessages

// What workers ask and report.
extension TemporalService {
    // MARK: - Polls

    func pollWorkflowTaskQueue(_ call: any ServiceCall, _ request: Temporal.PollWorkflowTaskQueueRequest) {
        let name = request.taskQueue?.name ?? ""
        let poller = Poller(
            call: call, key: TaskQueueKey(namespaceNumber, name: name, kind: .workflow), identity: request.identity,
            workerKey: request.workerInstanceKey, isSticky: request.taskQueue?.kind == .sticky,
            version: WorkerVersion(options: request.deploymentOptions))
        // SDKs name their worker or their build. A program that polls by hand would not know what to do with an eviction task.
        poller.mayCache =
            !request.workerInstanceKey.isEmpty || !request.binaryChecksum.isEmpty
            || !request.workerVersionCapabilities.isEmpty || !request.deploymentOptions.isEmpty
        join(poller, .workflow, request.deploymentOptions, request.workerVersionCapabilities) {
            dispatcher.poll(poller)
        }
    }

    func pollActivityTaskQueue(_ call: any ServiceCall, _ request: Temporal.PollActivityTaskQueueRequest) {
        let name = request.taskQueue?.name ?? ""
        let poller = Poller(
            call: call, key: TaskQueueKey(namespaceNumber, name: name, kind: .activity), identity: request.identity,
            workerKey: request.workerInstanceKey, isSticky: false,
            version: WorkerVersion(options: request.deploymentOptions))
        let rate = request.taskQueueMetadata?.maxTasksPerSecond?.value
        join(poller, .activity, request.deploymentOptions, request.workerVersionCapabilities) {
            dispatcher.poll(poller, ratePerSecond: rate)
        }
    }

    /// False: the poll has its answer.
    func accept(_ call: any ServiceCall, pollOf queue: Temporal.TaskQueue?, by workerKey: String, in namespace: String)
        -> Bool
    {
        call.accept(unless: Validation.queue(queue?.name ?? "")) && !endsPoll(call, of: workerKey, in: namespace)
    }

    /// True: the worker has shut down, and the poll has its answer.
    func endsPoll(_ call: any ServiceCall, of workerKey: String, in namespace: String) -> Bool {
        guard dispatcher.endedWorkers.contains(workerKey, in: namespace, now: node.clock.now) else { return false }
        call.respond([])
        return true
    }

    func resetStickyTaskQueue(_ call: any ServiceCall, _ request: Temporal.ResetStickyTaskQueueRequest) {
        guard call.accept(request.execution) else { return }
        workflows.execute(.resetStickyQueue(.init(execution: request.execution)), in: namespace, for: call) { _ in
            Temporal.ResetStickyTaskQueueResponse()
        }
    }

    func shutdownWorker(_ call: any ServiceCall, _ request: Temporal.ShutdownWorkerRequest) {
        dispatcher.workers.recordLast(request.workerHeartbeat, in: namespaceNumber, now: dispatcher.now)
        let sticky = TaskQueueKey(namespaceNumber, name: request.stickyTaskQueue, kind: .workflow)
        let types = request.taskQueueTypes.isEmpty ? [.workflow, .activity] : request.taskQueueTypes
        var keys = [sticky]
        if types.contains(.workflow) {
            keys.append(TaskQueueKey(namespaceNumber, name: request.taskQueue, kind: .workflow))
        }
        if types.contains(.activity) {
            keys.append(TaskQueueKey(namespaceNumber, name: request.taskQueue, kind: .activity))
        }
        dispatcher.endPolls(of: request.workerInstanceKey, identity: request.identity, in: keys)
        if request.taskQueueTypes.isEmpty || types.contains(.nexus) {
            workflows.nexus.queues.endPolls(
                of: request.workerInstanceKey, identity: request.identity,
                in: NexusQueues.key(namespaceNumber, name: request.taskQueue))
        }
        dispatcher.abandon(sticky)
        call.respond(Temporal.ShutdownWorkerResponse())
    }

    // MARK: - Workflow tasks

    func respondWorkflowTaskCompleted(
        _ call: any ServiceCall, _ request: Temporal.RespondWorkflowTaskCompletedRequest
    ) {
        for command in request.commands {
            guard let zone = command.zoneName, engine.zones[zone] == nil else { continue }
            // For a zone that stays unknown, the entry fails the task, and the history tells why.
            return workflows.zones.load(zone, for: call) { problem in
                problem == nil ? respondWorkflowTaskCompleted(call, request) : completeWorkflowTask(call, request)
            }
        }
        completeWorkflowTask(call, request)
    }

    private func completeWorkflowTask(_ call: any ServiceCall, _ request: Temporal.RespondWorkflowTaskCompletedRequest)
    {
        guard let token = token(request.taskToken, call) else { return }
        var completion = request
        completion.taskToken = []
        completion.namespace = ""
        for place in completion.commands.indices { completion.commands[place].shortenDurations() }
        let command = ExecutionCommand.CompleteWorkflowTask(
            token: token, request: completion, functions: functions(startedBy: completion.commands, call))
        workflows.execute(.completeWorkflowTask(command), in: namespace, for: call) { result in
            guard case .completed(let next, let activities, let resetEventID) = result else { return nil }
            let run = engine.run(token.run)
            // They are handed out already: a worker that has gone gives them back.
            if call.isCancelled {
                if let next { dispatcher.proposeUntilApplied(.returnWorkflowTask(.init(token: next))) }
                for token in activities { dispatcher.proposeUntilApplied(.returnActivity(.init(token: token))) }
            }
            let tasks = activities.compactMap { run?.activityTaskAnswer($0) }
            let byteCount = next == nil ? 0 : tasks.reduce(0) { $0 + 8 + $1.encoded().count }
            return Temporal.RespondWorkflowTaskCompletedResponse(
                workflowTask: next.flatMap {
                    dispatcher.workflowTaskAnswer($0, hasCache: true, beside: byteCount)
                },
                activityTasks: tasks, resetHistoryEventID: resetEventID)
        }
    }

    func respondWorkflowTaskFailed(_ call: any ServiceCall, _ request: Temporal.RespondWorkflowTaskFailedRequest) {
        guard let token = token(request.taskToken, call) else { return }
        var failure = request
        failure.taskToken = []
        workflows.execute(.failWorkflowTask(.init(token: token, request: failure)), in: namespace, for: call) { _ in
            Temporal.RespondWorkflowTaskFailedResponse()
        }
    }

    func respondQueryTaskCompleted(_ call: any ServiceCall, _ request: Temporal.RespondQueryTaskCompletedRequest) {
        if let eviction = EvictionToken(request.taskToken) {
            dispatcher.staleCaches.didEvict(eviction, in: namespaceNumber)
            return call.respond(Temporal.RespondQueryTaskCompletedResponse())
        }
        guard let token = token(request.taskToken, call) else { return }
        let result = Temporal.WorkflowQueryResult(
            resultType: request.completedType, answer: request.queryResult, errorMessage: request.errorMessage,
            failure: request.failure)
        // Numbers are those of one node.
        guard token.run == 0, token.scheduledEventID == Int64(bitPattern: node.id.rawValue),
            dispatcher.queries.isAsked(token.startedIndex.rawValue, in: namespaceNumber),
            dispatcher.queries.answer(token.startedIndex.rawValue, result)
        else { return call.fail(.notFound, "nobody waits for the answer any more") }
        call.respond(Temporal.RespondQueryTaskCompletedResponse())
    }

    // MARK: - Activities

    func recordActivityTaskHeartbeat(
        _ call: any ServiceCall, _ request: Temporal.RecordActivityTaskHeartbeatRequest
    ) {
        guard let token = token(request.taskToken, call) else { return }
        let heartbeat = ExecutionCommand.Heartbeat(
            target: ActivityTarget(token: token), details: request.details, identity: request.identity)
        workflows.execute(.heartbeat(heartbeat), in: namespace, for: call) { result in
            guard case .heartbeat(let isCancelRequested, let isPaused, let isReset) = result else { return nil }
            return Temporal.RecordActivityTaskHeartbeatResponse(
                cancelRequested: isCancelRequested, activityPaused: isPaused, activityReset: isReset)
        }
    }

    func recordActivityTaskHeartbeatById(
        _ call: any ServiceCall, _ request: Temporal.RecordActivityTaskHeartbeatByIdRequest
    ) {
        let target = ActivityTarget(
            workflowID: request.workflowID, runID: request.runID, activityID: request.activityID)
        let heartbeat = ExecutionCommand.Heartbeat(target: target, details: request.details, identity: request.identity)
        workflows.execute(.heartbeat(heartbeat), in: namespace, for: call) { result in
            guard case .heartbeat(let isCancelRequested, let isPaused, let isReset) = result else { return nil }
            return Temporal.RecordActivityTaskHeartbeatByIdResponse(
                cancelRequested: isCancelRequested, activityPaused: isPaused, activityReset: isReset)
        }
    }

    func respondActivityTaskCompleted(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskCompletedRequest
    ) {
        guard let token = token(request.taskToken, call) else { return }
        let end = ExecutionCommand.EndActivity(
            target: ActivityTarget(token: token), identity: request.identity, outcome: .completed,
            content: request.result)
        workflows.execute(.endActivity(end), in: namespace, for: call) { _ in
            Temporal.RespondActivityTaskCompletedResponse()
        }
    }

    func respondActivityTaskCompletedById(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskCompletedByIdRequest
    ) {
        let target = ActivityTarget(
            workflowID: request.workflowID, runID: request.runID, activityID: request.activityID)
        let end = ExecutionCommand.EndActivity(
            target: target, identity: request.identity, outcome: .completed, content: request.result)
        workflows.execute(.endActivity(end), in: namespace, for: call) { _ in
            Temporal.RespondActivityTaskCompletedByIdResponse()
        }
    }

    func respondActivityTaskFailed(_ call: any ServiceCall, _ request: Temporal.RespondActivityTaskFailedRequest) {
        guard let token = token(request.taskToken, call) else { return }
        let end = ExecutionCommand.EndActivity(
            target: ActivityTarget(token: token), identity: request.identity, outcome: .failed,
            content: request.failure,
            heartbeatDetails: request.lastHeartbeatDetails)
        workflows.execute(.endActivity(end), in: namespace, for: call) { _ in
            Temporal.RespondActivityTaskFailedResponse(failures: end.replacedFailures)
        }
    }

    func respondActivityTaskFailedById(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskFailedByIdRequest
    ) {
        let target = ActivityTarget(
            workflowID: request.workflowID, runID: request.runID, activityID: request.activityID)
        let end = ExecutionCommand.EndActivity(
            target: target, identity: request.identity, outcome: .failed, content: request.failure,
            heartbeatDetails: request.lastHeartbeatDetails)
        workflows.execute(.endActivity(end), in: namespace, for: call) { _ in
            Temporal.RespondActivityTaskFailedByIdResponse(failures: end.replacedFailures)
        }
    }

    func respondActivityTaskCanceled(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskCanceledRequest
    ) {
        guard let token = token(request.taskToken, call) else { return }
        let end = ExecutionCommand.EndActivity(
            target: ActivityTarget(token: token), identity: request.identity, outcome: .canceled,
            content: request.details)
        workflows.execute(.endActivity(end), in: namespace, for: call) { _ in
            Temporal.RespondActivityTaskCanceledResponse()
        }
    }

    func respondActivityTaskCanceledById(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskCanceledByIdRequest
    ) {
        let target = ActivityTarget(
            workflowID: request.workflowID, runID: request.runID, activityID: request.activityID)
        let end = ExecutionCommand.EndActivity(
            target: target, identity: request.identity, outcome: .canceled, content: request.details)
        workflows.execute(.endActivity(end), in: namespace, for: call) { _ in
            Temporal.RespondActivityTaskCanceledByIdResponse()
        }
    }
}

extension ExecutionCommand.EndActivity {
    fileprivate var replacedFailures: [[UInt8]] {
        content.count > Validation.payloadByteCountMax
            ? [Temporal.Failure.tooLarge(content, isRetryable: false).encoded()] : []
    }
}
