import RaftoralBase
import RaftoralEngine
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

// Which function answers each call. proto/methods.toml has the roles and the other columns.
extension TemporalService {
    func register(on router: Router) {
        serve(Self.getSystemInfo, on: router)
        serve(Self.getClusterInfo, on: router)
        serve(Self.listClusters, on: router)
        serve(Self.startWorkflowExecution, on: router)
        serve(Self.signalWithStartWorkflowExecution, on: router)
        serve(Self.getWorkflowExecutionHistory, on: router)
        serve(Self.getWorkflowExecutionHistoryReverse, on: router)
        serve(report: Self.respondWorkflowTaskFailed, on: router)
        serve(report: Self.recordActivityTaskHeartbeat, on: router)
        serve(Self.recordActivityTaskHeartbeatById, on: router)
        serve(report: Self.respondActivityTaskCompleted, on: router)
        serve(Self.respondActivityTaskCompletedById, on: router)
        serve(report: Self.respondActivityTaskFailed, on: router)
        serve(Self.respondActivityTaskFailedById, on: router)
        serve(report: Self.respondActivityTaskCanceled, on: router)
        serve(Self.respondActivityTaskCanceledById, on: router)
        serve(Self.requestCancelWorkflowExecution, on: router)
        serve(Self.signalWorkflowExecution, on: router)
        serve(Self.terminateWorkflowExecution, on: router)
        serve(Self.pauseWorkflowExecution, on: router)
        serve(Self.unpauseWorkflowExecution, on: router)
        serve(Self.deleteWorkflowExecution, on: router)
        serve(report: Self.respondNexusTaskCompleted, isOfNexus: true, on: router)
        serve(report: Self.respondNexusTaskFailed, isOfNexus: true, on: router)
        serve(report: Self.respondQueryTaskCompleted, on: router)
        serve(Self.resetStickyTaskQueue, on: router)
        serve(Self.queryWorkflow, on: router)
        serve(Self.describeWorkflowExecution, on: router)
        serve(Self.describeTaskQueue, on: router)
        serve(Self.updateWorkflowExecution, on: router)
        serve(Self.pollWorkflowExecutionUpdate, on: router)
        serve(Self.executeMultiOperation, on: router).refuse = OperationCall.refuse
        serve(Self.resetWorkflowExecution, on: router)
        serve(Self.pauseActivityExecution, on: router)
        serve(Self.unpauseActivityExecution, on: router)
        serve(Self.resetActivityExecution, on: router)
        serve(Self.updateActivityExecutionOptions, on: router)
        serve(Self.pauseActivity, on: router)
        serve(Self.unpauseActivity, on: router)
        serve(Self.resetActivity, on: router)
        serve(Self.updateActivityOptions, on: router)
        serve(report: Self.respondWorkflowTaskCompleted, on: router).refuse = { [unowned router] in
            failWorkflowTask($0, $1, completion: $2, router)
        }
        registerPolls(on: router)
        router.rewriteTexts = { PublicCall.checks[$0]?.replacingNUL(in: $1) }
        for call in PublicCall.all {
            guard let feature = call.missingFeature else { continue }
            router.refuse(
                call.path, with: GRPCStatus(.unimplemented, "Raftoral has no \(feature) yet: \(PublicCall.advice)"))
        }
    }

    @discardableResult @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private func serve<Request: TaskReport>(
        report handler: @escaping (Self) -> (any ServiceCall, Request) -> Void, isOfNexus: Bool = false,
        on router: Router
    ) -> Route<Request> {
        let route = serve(handler, on: router)
        let find = isOfNexus ? findNamespace(ofNexusTask:_:_:) : findNamespace(ofTask:_:_:)
        route.addNamespace = { call, request, proceed in
            find(request.taskToken, call) { name in
                var named = request
                named.namespace = name ?? ""
                proceed(named)
            }
        }
        return route
    }

    /// Every node that a poll passes ends it if its worker has shut down there.
    private func registerPolls(on router: Router) {
        let workflowPolls = serve(Self.pollWorkflowTaskQueue, on: router)
        workflowPolls.screen = { accept($0, pollOf: $1.taskQueue, by: $1.workerInstanceKey, in: $1.namespaceName) }
        workflowPolls.refuse = refusePoll
        workflowPolls.abandon = {
            dispatcher.requeueTask(ofLateAnswer: try? Temporal.PollWorkflowTaskQueueResponse(decoding: $0).taskToken)
        }
        let activityPolls = serve(Self.pollActivityTaskQueue, on: router)
        activityPolls.screen = { accept($0, pollOf: $1.taskQueue, by: $1.workerInstanceKey, in: $1.namespaceName) }
        activityPolls.refuse = refusePoll
        activityPolls.abandon = {
            dispatcher.requeueTask(ofLateAnswer: try? Temporal.PollActivityTaskQueueResponse(decoding: $0).taskToken)
        }
        let nexusPolls = serve(Self.pollNexusTaskQueue, on: router)
        nexusPolls.screen = { accept($0, pollOf: $1.taskQueue, by: $1.workerInstanceKey, in: $1.namespaceName) }
        nexusPolls.refuse = refusePoll
        // A poll ends by itself, with an empty answer.
        (workflowPolls.timeoutMilliseconds, activityPolls.timeoutMilliseconds, nexusPolls.timeoutMilliseconds) = (
            nil, nil, nil
        )
        serve(Self.shutdownWorker, on: router).screen = { _, request in
            dispatcher.endedWorkers.add(request.workerInstanceKey, in: request.namespaceName, now: node.clock.now)
            return true
        }
    }
}
