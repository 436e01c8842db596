import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Serves the controls of all activities, and the calls for standalone activities, which the engine has as runs of their own kind.
package final class ActivityManagement: Feature {
    package init(_ stored: StoredState?, in engine: ExecutionMachine) {}

    package static func start(in workflows: Workflows, _ router: Router) {
        ActivityCalls(workflows: workflows).register(on: router)
        ActivityControls(workflows: workflows).register(on: router)
    }
}

private struct ActivityCalls {
    let workflows: Workflows

    private var lists: VisibilityCalls { VisibilityCalls(workflows: workflows, kind: .activity) }

    func register(on router: Router) {
        router.serve(start)
        router.serve(poll)
        router.serve(describe)
        router.serve(list)
        router.serve(count)
        router.serve(requestCancel)
        router.serve(terminate)
        router.serve(delete)
    }

    private func start(_ call: any ServiceCall, _ asked: Temporal.StartActivityExecutionRequest) {
        guard call.accept(unless: Validation.start(asked) ?? workflows.problem(in: asked.completionCallbacks)) else {
            return
        }
        let (namespace, id) = (asked.namespaceName, asked.activityID)
        var request = asked
        request.namespace = ""
        if request.requestID.isEmpty { request.requestID = workflows.node.makeRequestID() }
        request.completionCallbacks = request.completionCallbacks.withLowerCaseHeaders
        request.shortenDurations()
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
                runID: $0.state.runID, outcome: $0.activityOutcome,
                propagatedNexusSerializationContext: $0.standaloneActivity.nexusContext)
        }
    }

    private func describe(_ call: any ServiceCall, _ request: Temporal.DescribeActivityExecutionRequest) {
        let name = StandaloneName(.activity, id: request.activityID, runID: request.runID, in: request.namespaceName)
        workflows.awaitChange(of: name, after: request.longPollToken, for: call) { run, token in
            var description = run.activityDescription(request)
            description.longPollToken = token
            return description
        }
    }

    private func list(_ call: any ServiceCall, _ request: Temporal.ListActivityExecutionsRequest) {
        guard let filter = lists.filter(request.query, call) else { return }
        lists.list(
            filter, in: request.namespaceName, pageSize: request.pageSize, token: request.nextPageToken, for: call,
            row: { $0.activityListInfo.encoded() })
    }

    private func count(_ call: any ServiceCall, _ request: Temporal.CountActivityExecutionsRequest) {
        lists.count(request.query, in: request.namespaceName, for: call)
    }

    // MARK: - Ending

    private func accept(_ call: any ServiceCall, _ id: String) -> Bool {
        call.accept(unless: id.isEmpty ? "activity ID is required" : nil)
    }

    private func requestCancel(_ call: any ServiceCall, _ request: Temporal.RequestCancelActivityExecutionRequest) {
        guard accept(call, request.activityID) else { return }
        workflows.execute(.cancelStandaloneActivity(.init(request: request)), in: request.namespaceName, for: call)
    }

    private func terminate(_ call: any ServiceCall, _ request: Temporal.TerminateActivityExecutionRequest) {
        guard accept(call, request.activityID) else { return }
        workflows.execute(.terminateStandaloneActivity(.init(request: request)), in: request.namespaceName, for: call)
    }

    private func delete(_ call: any ServiceCall, _ request: Temporal.DeleteActivityExecutionRequest) {
        guard accept(call, request.activityID) else { return }
        workflows.execute(.deleteStandaloneActivity(.init(request: request)), in: request.namespaceName, for: call)
    }
}
