import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Serves the controls of all activities, and the calls for standalone activities, which the engine has as runs of their own kind.
package struct ActivityCalls: FeatureCalls {
    let workflows: Workflows

    private var lists: VisibilityCalls { VisibilityCalls(workflows: workflows, kind: .activity) }

    package static func start(in workflows: Workflows, _ router: Router) {
        let calls = Self(workflows: workflows)
        router.serve(calls.start)
        router.serve(calls.poll)
        router.serve(calls.describe)
        router.serve(calls.count)
        let problem = RunKind.activity.problem
        workflows.serve(
            Temporal.RequestCancelActivityExecutionRequest.self, unless: { problem($0.activityID) },
            command: { .cancelStandaloneActivity(request: $0.withShortReason) })
        workflows.serve(
            Temporal.TerminateActivityExecutionRequest.self, unless: { problem($0.activityID) },
            command: { .terminateStandaloneActivity(request: $0.withShortReason) })
        workflows.serve(
            Temporal.DeleteActivityExecutionRequest.self, unless: { problem($0.activityID) },
            command: { .deleteStandaloneActivity(request: $0) })
        ActivityControls(workflows: workflows).register(on: router)
    }

    private func start(_ call: any ServiceCall, _ asked: Temporal.StartActivityExecutionRequest) {
        let limits = workflows.engine.namespaces.limits(of: asked.namespaceName)
        guard call.accept(unless: Validation.start(asked, limits) ?? workflows.problem(in: asked.completionCallbacks))
        else {
            return
        }
        let (namespace, id) = (asked.namespaceName, asked.activityID)
        if let handler = HandlerCall(call, with: asked.completionCallbacks, in: namespace, workflows) {
            return handler.begin { self.start($0, asked) }
        }
        var request = asked
        request.namespace = ""
        if request.requestID.isEmpty { request.requestID = workflows.node.makeRequestID() }
        request.completionCallbacks = request.completionCallbacks.withLowerCaseHeaders
        request.retryPolicy?.shortenDurations()
        let start = ExecutionCommand.StartStandaloneActivity(runID: workflows.node.makeRunID(), request: request)
        workflows.execute(.startStandaloneActivity(start), in: namespace, for: call) { result in
            guard case .started(_, let runID, let isNew, _) = result else { return nil }
            return Temporal.StartActivityExecutionResponse(
                runID: runID, started: isNew,
                link: .init(variant: .activity(.init(namespace: namespace, activityID: id, runID: runID))))
        }
    }

    // MARK: - Reading

    private func poll(_ call: any ServiceCall, _ request: Temporal.PollActivityExecutionRequest) {
        let name = StandaloneName(.activity, id: request.activityID, runID: request.runID, in: request.namespaceName)
        workflows.awaitEnd(of: name, for: call) {
            Temporal.PollActivityExecutionResponse(
                runID: $0.state.runID, outcome: $0.asActivity.outcome,
                propagatedNexusSerializationContext: $0.standaloneActivity.nexusContext)
        }
    }

    private func describe(_ call: any ServiceCall, _ request: Temporal.DescribeActivityExecutionRequest) {
        let name = StandaloneName(.activity, id: request.activityID, runID: request.runID, in: request.namespaceName)
        workflows.awaitChange(of: name, after: request.longPollToken, for: call) { run, token in
            var description = run.asActivity.activityDescription(request)
            description.longPollToken = token
            return description
        }
    }

    private func count(_ call: any ServiceCall, _ request: Temporal.CountActivityExecutionsRequest) {
        lists.count(request.query, in: request.namespaceName, for: call)
    }
}
