import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

// Which function answers each call. proto/methods.toml has the roles and the other columns.
extension TemporalService {
    func register(on router: Router) {
        router.serve(getSystemInfo)
        router.serve(getClusterInfo)
        router.serve(describeNamespace)
        router.serve(listNamespaces)
        router.serve(startWorkflowExecution)
        router.serve(signalWithStartWorkflowExecution)
        router.serve(getWorkflowExecutionHistory)
        router.serve(getWorkflowExecutionHistoryReverse)
        router.serve(respondWorkflowTaskFailed)
        router.serve(recordActivityTaskHeartbeat)
        router.serve(recordActivityTaskHeartbeatById)
        router.serve(respondActivityTaskCompleted)
        router.serve(respondActivityTaskCompletedById)
        router.serve(respondActivityTaskFailed)
        router.serve(respondActivityTaskFailedById)
        router.serve(respondActivityTaskCanceled)
        router.serve(respondActivityTaskCanceledById)
        router.serve(requestCancelWorkflowExecution)
        router.serve(signalWorkflowExecution)
        router.serve(terminateWorkflowExecution)
        router.serve(respondQueryTaskCompleted)
        router.serve(resetStickyTaskQueue)
        router.serve(queryWorkflow)
        router.serve(describeWorkflowExecution)
        router.serve(describeTaskQueue)
        router.serve(updateWorkflowExecution)
        router.serve(pollWorkflowExecutionUpdate)
        router.serve(executeMultiOperation)
        router.serve(resetWorkflowExecution)
        router.serve(pauseActivityExecution)
        router.serve(unpauseActivityExecution)
        router.serve(resetActivityExecution)
        router.serve(updateActivityExecutionOptions)
        router.serve(pauseActivity)
        router.serve(unpauseActivity)
        router.serve(resetActivity)
        router.serve(updateActivityOptions)
        router.serve(respondWorkflowTaskCompleted).refuse = failWorkflowTask
        registerPolls(on: router)
        for call in PublicCall.all {
            guard let feature = call.missingFeature else { continue }
            router.refuse(
                call.path, with: GRPCStatus(.unimplemented, "Raftoral has no \(feature) yet: \(PublicCall.advice)"))
        }
    }

    /// Every node that a poll passes ends it if its worker has shut down there.
    private func registerPolls(on router: Router) {
        let workflowPolls = router.serve(pollWorkflowTaskQueue)
        workflowPolls.screen = { accept($0, pollOf: $1.taskQueue, by: $1.workerInstanceKey) }
        workflowPolls.refuse = refusePoll
        workflowPolls.abandon = {
            dispatcher.requeueTask(ofLateAnswer: try? Temporal.PollWorkflowTaskQueueResponse(decoding: $0).taskToken)
        }
        let activityPolls = router.serve(pollActivityTaskQueue)
        activityPolls.screen = { accept($0, pollOf: $1.taskQueue, by: $1.workerInstanceKey) }
        activityPolls.refuse = refusePoll
        activityPolls.abandon = {
            dispatcher.requeueTask(ofLateAnswer: try? Temporal.PollActivityTaskQueueResponse(decoding: $0).taskToken)
        }
        router.serve(shutdownWorker).screen = { _, request in
            dispatcher.endedWorkers.add(request.workerInstanceKey, now: node.clock.now)
            return true
        }
    }
}
