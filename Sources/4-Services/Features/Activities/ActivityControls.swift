import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls by which operators pause, unpause, reset and change activities.
struct ActivityControls: NamespaceService {
    let workflows: Workflows
    var namespace = defaultNamespace

    func register(on router: Router) {
        workflows.serve(Temporal.PauseActivityExecutionRequest.self) { .pauseActivity(request: $0) }
        workflows.serve(Temporal.UnpauseActivityExecutionRequest.self) { .unpauseActivity(request: $0) }
        workflows.serve(Temporal.ResetActivityExecutionRequest.self) { .resetActivity(request: $0) }
        serve(Self.updateOptions, on: router)
        serve(Self.pauseActivity, on: router)
        serve(Self.unpauseActivity, on: router)
        serve(Self.resetActivity, on: router)
        serve(Self.updateActivityOptions, on: router)
    }

    func updateOptions(_ call: any ServiceCall, _ request: Temporal.UpdateActivityExecutionOptionsRequest) {
        var request = request
        request.activityOptions?.retryPolicy?.shortenDurations()
        execute(.activityOptions(request: request), for: call) { result in
            guard case .options(let options) = result else { return nil }
            return Temporal.UpdateActivityExecutionOptionsResponse(activityOptions: options)
        }
    }

    // MARK: - Older forms, which name activities by their type too

    func pauseActivity(_ call: any ServiceCall, _ request: Temporal.PauseActivityRequest) {
        forEachActivity(call, request.execution) { activity in
            switch request.activity {
            case .id(let id): activity.activityID.isExactly(id)
            case .type(let type): activity.activityType?.name == type
            case nil: false
            }
        } command: { run, id, all in
            .pauseActivity(
                request: .init(
                    workflowID: run.workflowID, activityID: id, runID: run.runID, identity: request.identity,
                    reason: request.reason, requestID: request.requestID), scheduledEventIDs: all)
        }
    }

    func unpauseActivity(_ call: any ServiceCall, _ request: Temporal.UnpauseActivityRequest) {
        forEachActivity(call, request.execution) { activity in
            switch request.activity {
            case .id(let id): activity.activityID.isExactly(id)
            case .type(let type): activity.activityType?.name == type
            case .unpauseAll(let isAll): isAll
            case nil: false
            }
        } command: { run, id, all in
            .unpauseActivity(
                request: .init(workflowID: run.workflowID, activityID: id, runID: run.runID, jitter: request.jitter),
                resetsAttempts: request.resetAttempts, resetsHeartbeat: request.resetHeartbeat, scheduledEventIDs: all)
        }
    }

    func resetActivity(_ call: any ServiceCall, _ request: Temporal.ResetActivityRequest) {
        forEachActivity(call, request.execution) { activity in
            switch request.activity {
            case .id(let id): activity.activityID.isExactly(id)
            case .type(let type): activity.activityType?.name == type
            case .matchAll(let isAll): isAll
            case nil: false
            }
        } command: { run, id, all in
            .resetActivity(
                request: .init(
                    workflowID: run.workflowID, activityID: id, runID: run.runID, keepPaused: request.keepPaused,
                    jitter: request.jitter, restoreOriginalOptions: request.restoreOriginalOptions,
                    resetHeartbeat: request.resetHeartbeat), scheduledEventIDs: all)
        }
    }

    func updateActivityOptions(_ call: any ServiceCall, _ request: Temporal.UpdateActivityOptionsRequest) {
        var request = request
        request.activityOptions?.retryPolicy?.shortenDurations()
        forEachActivity(call, request.execution) { activity in
            switch request.activity {
            case .id(let id): activity.activityID.isExactly(id)
            case .type(let type): activity.activityType?.name == type
            case .matchAll(let isAll): isAll
            case nil: false
            }
        } command: { run, id, all in
            .activityOptions(
                request: .init(
                    workflowID: run.workflowID, activityID: id, runID: run.runID,
                    activityOptions: request.activityOptions, updateMask: request.updateMask,
                    restoreOriginal: request.restoreOriginal), scheduledEventIDs: all)
        } response: { result in
            guard case .options(let options) = result else { return nil }
            return Temporal.UpdateActivityOptionsResponse(activityOptions: options)
        }
    }

    private func forEachActivity(
        _ call: any ServiceCall, _ execution: Temporal.WorkflowExecution?,
        where isMeant: @escaping (Temporal.ScheduleActivityTaskCommandAttributes) -> Bool,
        command:
            @escaping (Temporal.WorkflowExecution, _ activityID: String, _ scheduledEventIDs: [Int64]) ->
            ExecutionCommand,
        response: ((ExecutionResult) -> (any WireMessage)?)? = nil
    ) {
        workflows.read(execution, in: namespace, for: call) { run in
            let meant = run.activities.open.filter { isMeant($0.attributes) }
            guard !meant.isEmpty else { return call.fail(.notFound, "the workflow has no such open activity") }
            let together = command(run.execution, meant[0].id, meant.map(\.eventID))
            workflows.execute(together, in: namespace, for: call, response: response)
        }
    }
}
