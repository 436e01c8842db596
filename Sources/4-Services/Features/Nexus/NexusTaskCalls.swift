import RaftoralEngineMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Serves the polls and reports of the workers behind Nexus endpoints. All of them reach the leader.
struct NexusTaskCalls {
    let workflows: Workflows
    let queues: NexusQueues

    func register(on router: Router) {
        let service = TemporalService(workflows: workflows)
        let find = { service.findNamespace(number: NexusTaskToken.namespace(of: $0), $1, $2) }
        service.screenPolls(router.serve(pollNexusTaskQueue))
        router.serve(respondNexusTaskCompleted).findingNamespace(by: find)
        router.serve(respondNexusTaskFailed).findingNamespace(by: find)
    }

    func pollNexusTaskQueue(_ call: any ServiceCall, _ request: Temporal.PollNexusTaskQueueRequest) {
        let namespace = workflows.engine.namespaces[request.namespaceName]?.number ?? .max
        for heartbeat in request.workerHeartbeat {
            workflows.dispatcher.workers.recordLast(heartbeat, in: namespace, now: workflows.node.clock.now)
        }
        let poller = request.poller(call, .nexus, in: namespace)
        workflows.admitPoll(poller, .nexus, request.deploymentOptions, request.namespaceName) { queues.poll(poller) }
    }

    func respondNexusTaskCompleted(_ call: any ServiceCall, _ request: Temporal.RespondNexusTaskCompletedRequest) {
        guard let task = task(request.taskToken, in: request.namespaceName, call) else { return }
        let outcome: NexusOutcome? =
            switch request.response?.variant {
            case .startOperation(let start) where !task.isCancellation: NexusOutcome(start)
            case .cancelOperation where task.isCancellation: NexusOutcome(kind: .completed)
            default: nil
            }
        guard let outcome else {
            return call.fail(.invalidArgument, "the response is empty, or is not of the kind that the task asks for")
        }
        finish(request.taskToken, with: outcome, call)
    }

    func respondNexusTaskFailed(_ call: any ServiceCall, _ request: Temporal.RespondNexusTaskFailedRequest) {
        let failure = request.failure.isEmpty ? request.error?.temporalFailure : request.failure
        guard let failure else { return call.fail(.invalidArgument, "the request has neither a failure nor an error") }
        guard task(request.taskToken, in: request.namespaceName, call) != nil else { return }
        finish(request.taskToken, with: NexusOutcome(handlerFailure: failure), call)
    }

    /// Returns nil if the call has failed.
    private func task(_ token: [UInt8], in namespace: String, _ call: any ServiceCall) -> NexusQueues.HandedOut? {
        guard NexusTaskToken.namespace(of: token) != nil else {
            TemporalService(workflows: workflows, namespace: namespace).refuse(token: token, call)
            return nil
        }
        guard let task = queues.handedOut[token] else {
            call.fail(.notFound, "Nexus task not found: it is answered, its time is up, or another node leads")
            return nil
        }
        let isOwn = task.namespace == workflows.engine.namespaces[namespace]?.number ?? .max
        return call.accept(unless: isOwn ? nil : "Operation requested with a token from a different namespace.")
            ? task : nil
    }

    private func finish(_ token: [UInt8], with outcome: NexusOutcome, _ call: any ServiceCall) {
        queues.finish(token, with: outcome) { error in
            if let error { call.fail(error) } else { call.respond([]) }
        }
    }
}

extension NexusOutcome {
    fileprivate init?(_ response: Temporal.StartOperationResponse) {
        func encoded(_ links: [Temporal.NexusLink]) -> [[UInt8]] { links.compactMap { $0.link?.encoded() } }
        switch response.variant {
        case .syncSuccess(let end): self.init(kind: .completed, content: end.payload, links: encoded(end.links))
        case .asyncSuccess(let start):
            let token = start.operationToken.isEmpty ? start.operationID : start.operationToken
            self.init(kind: .started, token: token, links: encoded(start.links))
        case .failure(let failure): self.init(operationFailure: failure)
        case .operationError(let error):
            self.init(
                kind: error.operationState == "canceled" ? .canceled : .failed,
                content: (error.failure ?? .init()).json().temporal())
        case nil: return nil
        }
    }
}

// Older SDKs report failures as Nexus has them over HTTP.

extension Temporal.HandlerError {
    fileprivate var temporalFailure: [UInt8] {
        (failure ?? .init()).json().temporal(
            handlerError: errorType, isRetryable: retryBehavior == .unspecified ? nil : retryBehavior == .retryable)
    }
}

extension Temporal.NexusFailure {
    /// - Parameter depth: the number of causes that are kept.
    fileprivate func json(depth: Int = 20) -> NexusFailureJSON {
        let inner = cause.isEmpty || depth == 0 ? nil : try? Self(decoding: cause)
        return NexusFailureJSON(
            message: message, stackTrace: stackTrace,
            metadata: metadata.ordered { $0.key < $1.key }.map { (name: $0.key, value: $0.value) }, details: details,
            cause: inner?.json(depth: depth - 1))
    }
}
