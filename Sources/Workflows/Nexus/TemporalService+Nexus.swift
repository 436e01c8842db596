import RaftoralEngine
import RaftoralRouter
import RaftoralTemporalMessages

// What the workers behind Nexus endpoints ask and report. All of it reaches the leader.
extension TemporalService {
    private var queues: NexusQueues { workflows.nexus.queues }

    func pollNexusTaskQueue(_ call: any ServiceCall, _ request: Temporal.PollNexusTaskQueueRequest) {
        for heartbeat in request.workerHeartbeat {
            dispatcher.workers.recordLast(heartbeat, in: namespaceNumber, now: dispatcher.now)
        }
        let poller = Poller(
            call: call, key: NexusQueues.key(namespaceNumber, name: request.taskQueue?.name ?? ""),
            identity: request.identity, workerKey: request.workerInstanceKey, isSticky: false,
            version: WorkerVersion(options: request.deploymentOptions))
        join(poller, .nexus, request.deploymentOptions, request.workerVersionCapabilities) { queues.poll(poller) }
    }

    func respondNexusTaskCompleted(_ call: any ServiceCall, _ request: Temporal.RespondNexusTaskCompletedRequest) {
        guard let task = task(request.taskToken, call) else { return }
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
        let failure = request.failure.isEmpty ? request.error?.temporalFailure.encoded() : request.failure
        guard let failure else { return call.fail(.invalidArgument, "the request has neither a failure nor an error") }
        guard task(request.taskToken, call) != nil else { return }
        finish(request.taskToken, with: NexusOutcome(handlerFailure: failure), call)
    }

    /// Nil: the call has failed.
    private func task(_ token: [UInt8], _ call: any ServiceCall) -> NexusQueues.HandedOut? {
        guard token.count == NexusQueues.tokenByteCount else {
            call.fail(.invalidArgument, "the task token is not one that this cluster gave")
            return nil
        }
        guard let task = queues.handedOut[token] else {
            call.fail(.notFound, "Nexus task not found: it is answered, its time is up, or another node leads")
            return nil
        }
        let isOwn = task.namespace == namespaceNumber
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
                content: (error.failure ?? .init()).temporalFailure().encoded())
        case nil: return nil
        }
    }
}

extension Temporal.HandlerError {
    fileprivate var temporalFailure: Temporal.Failure {
        Temporal.Failure(
            message: failure?.message ?? "", cause: failure?.temporalFailure().encoded() ?? [],
            failureInfo: .nexusHandlerFailureInfo(.init(type: errorType, retryBehavior: retryBehavior)))
    }
}

extension Temporal.NexusFailure {
    /// Its details, which are JSON, become those of an application failure.
    fileprivate func temporalFailure(depth: Int = 20) -> Temporal.Failure {
        let inner = cause.isEmpty || depth == 0 ? nil : try? Self(decoding: cause)
        let payload = Temporal.Payload(metadata: ["encoding": Array("json/plain".utf8)], data: details)
        let info = Temporal.ApplicationFailureInfo(
            type: "NexusFailure", details: details.isEmpty ? [] : Temporal.Payloads(payloads: [payload]).encoded())
        return Temporal.Failure(
            message: message, stackTrace: stackTrace, cause: inner?.temporalFailure(depth: depth - 1).encoded() ?? [],
            failureInfo: .applicationFailureInfo(info))
    }
}
