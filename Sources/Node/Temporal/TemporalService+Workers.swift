import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralTemporalMessages
import RaftoralTransport

// What workers ask and report.
extension TemporalService {
    private typealias Path = TemporalWorkflowServicePath

    // MARK: - Polls

    func pollWorkflowTaskQueue(_ call: any ServiceCall, _ request: Temporal.PollWorkflowTaskQueueRequest) {
        guard check(request.namespace, call) else { return }
        let name = request.taskQueue?.name ?? ""
        guard !name.isEmpty else { return call.fail(.invalidArgument, "TaskQueue is not set on request.") }
        guard let dispatcher = node.dispatcher, dispatcher.isLeading else {
            return node.forwardToLeader(call, Path.pollWorkflowTaskQueue, request.encoded(), in: group)
        }
        let poller = Poller(call: call, identity: request.identity, isSticky: request.taskQueue?.kind == .sticky)
        dispatcher.poll(TaskQueueKey(name: name, kind: .workflow), poller)
    }

    func pollActivityTaskQueue(_ call: any ServiceCall, _ request: Temporal.PollActivityTaskQueueRequest) {
        guard check(request.namespace, call) else { return }
        let name = request.taskQueue?.name ?? ""
        guard !name.isEmpty else { return call.fail(.invalidArgument, "TaskQueue is not set on request.") }
        guard let dispatcher = node.dispatcher, dispatcher.isLeading else {
            return node.forwardToLeader(call, Path.pollActivityTaskQueue, request.encoded(), in: group)
        }
        dispatcher.poll(
            TaskQueueKey(name: name, kind: .activity), Poller(call: call, identity: request.identity, isSticky: false),
            ratePerSecond: request.taskQueueMetadata?.maxTasksPerSecond?.value)
    }

    func resetStickyTaskQueue(_ call: any ServiceCall, _ request: Temporal.ResetStickyTaskQueueRequest) {
        guard check(request.namespace, call), require(level: Version.resetsLevel, call) else { return }
        execute(.resetStickyQueue(.init(execution: request.execution)), for: call) { _ in
            Temporal.ResetStickyTaskQueueResponse()
        }
    }

    func shutdownWorker(_ call: any ServiceCall, _ request: Temporal.ShutdownWorkerRequest) {
        guard let dispatcher = leadingDispatcher(for: call, Path.shutdownWorker, request, in: request.namespace) else {
            return
        }
        dispatcher.workers.recordLast(request.workerHeartbeat, now: dispatcher.now)
        if !request.stickyTaskQueue.isEmpty {
            dispatcher.abandon(TaskQueueKey(name: request.stickyTaskQueue, kind: .workflow))
        }
        call.respond(Temporal.ShutdownWorkerResponse())
    }

    // MARK: - Workflow tasks

    private func token(_ bytes: [UInt8], _ call: any ServiceCall) -> TaskToken? {
        if !bytes.isEmpty, let token = try? TaskToken(decoding: bytes) { return token }
        call.fail(.invalidArgument, "the task token is not one that this cluster gave")
        return nil
    }

    func respondWorkflowTaskCompleted(
        _ call: any ServiceCall, _ request: Temporal.RespondWorkflowTaskCompletedRequest
    ) {
        guard check(request.namespace, call), let token = token(request.taskToken, call) else { return }
        var completion = request
        completion.taskToken = []
        completion.namespace = ""
        let command = ExecutionCommand.CompleteWorkflowTask(
            token: token, request: completion, functions: functions(startedBy: completion.commands, call))
        execute(.completeWorkflowTask(command), for: call) { [node, group] result in
            guard case .completed(let next, let activities, let resetEventID) = result else { return nil }
            let run = group.executions?.run(token.run)
            // They are handed out already: a worker that has gone gives them back.
            if call.isCancelled {
                if let next { node.dispatcher?.insist(on: .returnWorkflowTask(.init(token: next))) }
                for token in activities { node.dispatcher?.insist(on: .returnActivity(.init(token: token))) }
            }
            return Temporal.RespondWorkflowTaskCompletedResponse(
                workflowTask: next.flatMap { run?.workflowTaskAnswer($0, hasCache: true) },
                activityTasks: activities.compactMap { run?.activityTaskAnswer($0) }, resetHistoryEventID: resetEventID)
        }
    }

    func respondWorkflowTaskFailed(_ call: any ServiceCall, _ request: Temporal.RespondWorkflowTaskFailedRequest) {
        guard check(request.namespace, call), let token = token(request.taskToken, call) else { return }
        var failure = request
        failure.taskToken = []
        execute(.failWorkflowTask(.init(token: token, request: failure)), for: call) { _ in
            Temporal.RespondWorkflowTaskFailedResponse()
        }
    }

    func respondQueryTaskCompleted(_ call: any ServiceCall, _ request: Temporal.RespondQueryTaskCompletedRequest) {
        guard check(request.namespace, call), let token = token(request.taskToken, call) else { return }
        guard let dispatcher = node.dispatcher, dispatcher.isLeading else {
            return node.forwardToLeader(call, Path.respondQueryTaskCompleted, request.encoded(), in: group)
        }
        // Numbers are those of one node.
        guard token.run == 0, token.scheduledEventID == Int64(bitPattern: node.id.rawValue) else {
            return call.fail(.notFound, "nobody waits for the answer any more")
        }
        dispatcher.queries.answer(call, token.startedIndex.rawValue, request)
    }

    // MARK: - Activities

    func recordActivityTaskHeartbeat(
        _ call: any ServiceCall, _ request: Temporal.RecordActivityTaskHeartbeatRequest
    ) {
        guard check(request.namespace, call), let token = token(request.taskToken, call) else { return }
        let heartbeat = ExecutionCommand.Heartbeat(
            target: ActivityTarget(token: token), details: request.details, identity: request.identity)
        execute(.heartbeat(heartbeat), for: call) { result in
            guard case .heartbeat(let isCancelRequested, let isPaused, let isReset) = result else { return nil }
            return Temporal.RecordActivityTaskHeartbeatResponse(
                cancelRequested: isCancelRequested, activityPaused: isPaused, activityReset: isReset)
        }
    }

    func recordActivityTaskHeartbeatById(
        _ call: any ServiceCall, _ request: Temporal.RecordActivityTaskHeartbeatByIdRequest
    ) {
        guard check(request.namespace, call) else { return }
        let target = ActivityTarget(
            workflowID: request.workflowID, runID: request.runID, activityID: request.activityID)
        let heartbeat = ExecutionCommand.Heartbeat(target: target, details: request.details, identity: request.identity)
        execute(.heartbeat(heartbeat), for: call) { result in
            guard case .heartbeat(let isCancelRequested, let isPaused, let isReset) = result else { return nil }
            return Temporal.RecordActivityTaskHeartbeatByIdResponse(
                cancelRequested: isCancelRequested, activityPaused: isPaused, activityReset: isReset)
        }
    }

    func respondActivityTaskCompleted(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskCompletedRequest
    ) {
        guard check(request.namespace, call), let token = token(request.taskToken, call) else { return }
        let end = ExecutionCommand.EndActivity(
            target: ActivityTarget(token: token), identity: request.identity, outcome: .completed,
            content: request.result)
        execute(.endActivity(end), for: call) { _ in Temporal.RespondActivityTaskCompletedResponse() }
    }

    func respondActivityTaskCompletedById(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskCompletedByIdRequest
    ) {
        guard check(request.namespace, call) else { return }
        let target = ActivityTarget(
            workflowID: request.workflowID, runID: request.runID, activityID: request.activityID)
        let end = ExecutionCommand.EndActivity(
            target: target, identity: request.identity, outcome: .completed, content: request.result)
        execute(.endActivity(end), for: call) { _ in Temporal.RespondActivityTaskCompletedByIdResponse() }
    }

    func respondActivityTaskFailed(_ call: any ServiceCall, _ request: Temporal.RespondActivityTaskFailedRequest) {
        guard check(request.namespace, call), let token = token(request.taskToken, call) else { return }
        let end = ExecutionCommand.EndActivity(
            target: ActivityTarget(token: token), identity: request.identity, outcome: .failed,
            content: request.failure,
            heartbeatDetails: request.lastHeartbeatDetails)
        execute(.endActivity(end), for: call) { _ in Temporal.RespondActivityTaskFailedResponse() }
    }

    func respondActivityTaskFailedById(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskFailedByIdRequest
    ) {
        guard check(request.namespace, call) else { return }
        let target = ActivityTarget(
            workflowID: request.workflowID, runID: request.runID, activityID: request.activityID)
        let end = ExecutionCommand.EndActivity(
            target: target, identity: request.identity, outcome: .failed, content: request.failure,
            heartbeatDetails: request.lastHeartbeatDetails)
        execute(.endActivity(end), for: call) { _ in Temporal.RespondActivityTaskFailedByIdResponse() }
    }

    func respondActivityTaskCanceled(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskCanceledRequest
    ) {
        guard check(request.namespace, call), let token = token(request.taskToken, call) else { return }
        let end = ExecutionCommand.EndActivity(
            target: ActivityTarget(token: token), identity: request.identity, outcome: .canceled,
            content: request.details)
        execute(.endActivity(end), for: call) { _ in Temporal.RespondActivityTaskCanceledResponse() }
    }

    func respondActivityTaskCanceledById(
        _ call: any ServiceCall, _ request: Temporal.RespondActivityTaskCanceledByIdRequest
    ) {
        guard check(request.namespace, call) else { return }
        let target = ActivityTarget(
            workflowID: request.workflowID, runID: request.runID, activityID: request.activityID)
        let end = ExecutionCommand.EndActivity(
            target: target, identity: request.identity, outcome: .canceled, content: request.details)
        execute(.endActivity(end), for: call) { _ in Temporal.RespondActivityTaskCanceledByIdResponse() }
    }
}
