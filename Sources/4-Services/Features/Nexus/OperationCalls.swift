import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls for Nexus operations without a workflow. The engine has them as runs of a kind of their own.
struct OperationCalls {
    let workflows: Workflows
    unowned let router: Router

    private var lists: VisibilityCalls { VisibilityCalls(workflows: workflows, kind: .operation) }

    func register(on router: Router) {
        router.serve(start)
        router.serve(poll)
        router.serve(describe)
        router.serve(count)
        let problem = RunKind.operation.problem
        workflows.serve(
            Temporal.RequestCancelNexusOperationExecutionRequest.self, unless: { problem($0.operationID) },
            command: { .cancelStandaloneOperation(request: $0.withShortReason) })
        workflows.serve(
            Temporal.TerminateNexusOperationExecutionRequest.self, unless: { problem($0.operationID) },
            command: { .terminateStandaloneOperation(request: $0.withShortReason) })
        workflows.serve(
            Temporal.DeleteNexusOperationExecutionRequest.self, unless: { problem($0.operationID) },
            command: { .deleteStandaloneOperation(request: $0) })
    }

    private func start(_ call: any ServiceCall, _ asked: Temporal.StartNexusOperationExecutionRequest) {
        let limits = workflows.engine.namespaces.limits(of: asked.namespaceName)
        guard call.accept(unless: Validation.start(asked, limits)) else { return }
        let isMissing = { workflows.engine.endpoints[name: asked.endpoint] == nil }
        guard workflows.group.id != .firstWorkflows, isMissing() else { return propose(asked, for: call) }
        // SDKs do not retry `NOT_FOUND`, so it must not come from a copy of the endpoints that is behind.
        let (clock, wait) = (workflows.node.clock, Nanoseconds.milliseconds(Registry.registryWaitMillisecondsMax))
        let lag =
            "the Nexus endpoint '\(asked.endpoint.prefix(200))' has not reached group \(workflows.group.id) from group 1: try again"
        router.call(Temporal.ListNexusEndpointsRequest(name: asked.endpoint), timeout: wait) { result in
            let mayExist = (try? result.get())?.endpoints.isEmpty != true
            call.hold(while: { mayExist && isMissing() ? lag : nil }, until: clock.now + wait, clock) {
                propose(asked, for: call)
            }
        }
    }

    private func propose(_ asked: Temporal.StartNexusOperationExecutionRequest, for call: any ServiceCall) {
        var request = asked
        request.namespace = ""
        if request.requestID.isEmpty { request.requestID = workflows.node.makeRequestID() }
        let start = ExecutionCommand.StartStandaloneOperation(runID: workflows.node.makeRunID(), request: request)
        workflows.execute(.startStandaloneOperation(start), in: asked.namespaceName, for: call) { result in
            guard case .started(_, let runID, let isNew, _) = result else { return nil }
            return Temporal.StartNexusOperationExecutionResponse(runID: runID, started: isNew)
        }
    }

    // MARK: - Reading

    private func poll(_ call: any ServiceCall, _ request: Temporal.PollNexusOperationExecutionRequest) {
        let name = StandaloneName(.operation, id: request.operationID, runID: request.runID, in: request.namespaceName)
        switch request.waitStage {
        case .unspecified, .closed: workflows.awaitEnd(of: name, for: call) { $0.operations.operationProgress }
        case .started:
            workflows.awaitState(of: name, for: call) {
                $0.state.operations.first?.isStarted == false ? nil : $0.operations.operationProgress
            }
        case .unrecognized: call.fail(.invalidArgument, "wait_stage has an unknown value")
        }
    }

    private func describe(_ call: any ServiceCall, _ request: Temporal.DescribeNexusOperationExecutionRequest) {
        let name = StandaloneName(.operation, id: request.operationID, runID: request.runID, in: request.namespaceName)
        workflows.awaitChange(of: name, after: request.longPollToken, for: call) { [workflows] run, token in
            var description = run.operations.operationDescription(request, now: workflows.group.milliseconds)
            description.longPollToken = token
            return description
        }
    }

    private func count(_ call: any ServiceCall, _ request: Temporal.CountNexusOperationExecutionsRequest) {
        lists.count(request.query, in: request.namespaceName, for: call)
    }
}
