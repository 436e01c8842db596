import RaftoralBase
import RaftoralTemporalMessages

// Completion callbacks of updates. They become callbacks of the run when the update is accepted, so a rejected update leaves none.
// They belong to one run, as their update does.
extension Execution {
    /// Of the updates that no worker has accepted yet.
    var unacceptedCallbacks: [Temporal.Callback] {
        state.updates.flatMap { update in
            (update.request?.completionCallbacks ?? []) + update.attachedRequests.flatMap(\.completionCallbacks)
        }
    }

    /// A further request has the id of an update. Its caller gets the outcome at once if there is one.
    func attach(
        _ request: Temporal.Request, toUpdateAt place: Int, _ change: borrowing Change
    ) throws(ExecutionRejection) {
        let update = state.updates[place]
        let waiting = update.attachedRequests + [update.request].compactMap { $0 }
        guard isRunning, update.completedEventID == 0, !hasCallbacks(of: request),
            !waiting.contains(where: { $0.requestID.isExactly(request.requestID) })
        else { return }
        try requireRoom(for: request.completionCallbacks)
        guard update.acceptedEventID == 0 else { return registerCallbacks(of: request, change) }
        state.updates[place].attachedRequests.append(
            .init(meta: request.meta, requestID: request.requestID, completionCallbacks: request.completionCallbacks))
    }

    /// Precondition: the update still has its request.
    func registerCallbacks(ofUpdateAt place: Int, _ change: borrowing Change) {
        if let request = state.updates[place].request { registerCallbacks(of: request, change) }
        for request in state.updates[place].attachedRequests { registerCallbacks(of: request, change) }
        state.updates[place].attachedRequests = []
    }

    private func registerCallbacks(of request: Temporal.Request, _ change: borrowing Change) {
        // After a reset the run has them before it accepts the update again.
        guard !request.completionCallbacks.isEmpty, !hasCallbacks(of: request) else { return }
        let first = state.callbacks.count
        register(request.completionCallbacks, requestID: request.requestID, isAttached: false, change)
        for place in first..<state.callbacks.count { state.callbacks[place].updateID = request.meta?.updateID ?? "" }
    }

    private func hasCallbacks(of request: Temporal.Request) -> Bool {
        state.callbacks.contains {
            $0.requestID.isExactly(request.requestID) && $0.updateID.isExactly(request.meta?.updateID ?? "")
        }
    }

    // MARK: - The end

    /// - Parameter update: nil for all updates, because the run ends.
    func triggerCallbacks(of update: WorkflowUpdate?, _ change: borrowing Change) {
        for (place, callback) in state.callbacks.enumerated() where callback.state == .standby {
            guard !callback.updateID.isEmpty, update?.updateID.isExactly(callback.updateID) ?? true else { continue }
            state.callbacks[place].outcomeEventID = update?.completedEventID ?? 0
            trigger(callbackAt: place, outcome: nil, change)
        }
    }

    /// Of the events with the outcomes that callbacks have yet to deliver, or may have to deliver again.
    var undeliveredEventIDs: [Int64] {
        state.callbacks.filter { $0.outcomeEventID > 0 && ($0.attempts.dueMilliseconds > 0 || $0.isGivenUp) }.map(
            \.outcomeEventID)
    }

    func updateOutcome(for callback: PendingCallback) -> NexusOutcome {
        var value = Temporal.Outcome.Value.failure(Temporal.Failure.ofAbandonedUpdate.encoded())
        if callback.outcomeEventID > 0,
            case .workflowExecutionUpdateCompletedEventAttributes(let end)? = history.event(callback.outcomeEventID)?
                .attributes
        {
            value = (try? Temporal.Outcome(decoding: end.outcome))?.value ?? .success([])
        }
        var outcome =
            switch value {
            case .success(let payloads):
                NexusOutcome(kind: .completed, content: NexusOutcome.firstPayload(of: payloads))
            case .failure(let failure): NexusOutcome(kind: .failed, content: failure)
            }
        let accepted = link(
            .requestIDRef(.init(requestID: callback.requestID, eventType: .workflowExecutionUpdateAccepted)))
        (outcome.token, outcome.links) = (callback.operationToken, [accepted.encoded()])
        outcome.startedMilliseconds = callback.registeredMilliseconds
        return outcome
    }
}

extension Validation {
    package static func callbacks(of update: Temporal.Request) -> String? {
        guard !update.completionCallbacks.isEmpty else { return nil }
        guard !update.requestID.isEmpty else { return "request_id is required when completion_callbacks are set" }
        return callbacks(update.completionCallbacks) ?? event(update.input.count + update.completionCallbacks.byteCount)
    }
}
