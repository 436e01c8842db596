import RaftoralEngineMessages
import RaftoralTemporalMessages

// Completion callbacks of updates. They become callbacks of the run when the update is accepted, so a rejected update leaves none.
// They belong to one run, as their update does.
extension CallbackPart {
    func registerCallbacks(of request: Temporal.Request, _ change: borrowing Change) {
        // After a reset the run has them before it accepts the update again.
        guard !request.completionCallbacks.isEmpty, !hasCallbacks(of: request) else { return }
        let first = all.count
        register(request.completionCallbacks, requestID: request.requestID, isAttached: false, change)
        for index in first..<all.count { run.state.callbacks[index].updateID = request.meta?.updateID ?? "" }
    }

    func hasCallbacks(of request: Temporal.Request) -> Bool {
        all.contains {
            $0.requestID.isExactly(request.requestID) && $0.updateID.isExactly(request.meta?.updateID ?? "")
        }
    }

    // MARK: - The end

    /// - Parameter update: nil for all updates, because the run ends.
    func trigger(of update: WorkflowUpdate?, _ change: borrowing Change) {
        for (index, callback) in all.enumerated() where callback.state == .standby {
            guard !callback.updateID.isEmpty, update?.updateID.isExactly(callback.updateID) ?? true else { continue }
            run.state.callbacks[index].outcomeEventID = update?.completedEventID ?? 0
            trigger(at: index, outcome: nil, change)
        }
    }

    /// These events have the outcomes that callbacks have yet to deliver, or may have to deliver again.
    var neededEventIDs: [Int64] {
        all.filter { $0.outcomeEventID > 0 && ($0.attempts.dueMilliseconds > 0 || $0.isGivenUp) }.map(
            \.outcomeEventID)
    }

    func updateOutcome(for callback: PendingCallback) -> NexusOutcome {
        var value = Temporal.Outcome.Value.failure(Temporal.Failure.ofAbandonedUpdate.encoded())
        if callback.outcomeEventID > 0,
            case .workflowExecutionUpdateCompletedEventAttributes(let end)? = run.history[callback.outcomeEventID]
        {
            value = (try? Temporal.Outcome(decoding: end.outcome))?.value ?? .success([])
        }
        var outcome =
            switch value {
            case .success(let payloads):
                NexusOutcome(kind: .completed, content: NexusOutcome.firstPayload(of: payloads))
            case .failure(let failure): NexusOutcome(kind: .failed, content: failure)
            }
        let accepted = run.execution.link(
            .requestIDRef(.init(requestID: callback.requestID, eventType: .workflowExecutionUpdateAccepted)),
            in: run.namespaceName)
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
