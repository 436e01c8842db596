import RaftoralBase
import RaftoralTemporalMessages

// Completion callbacks. They belong to the chain of runs, and its last run triggers them. A callback to this cluster is a message
// like any other: the entry that ends the caller's operation also marks the callback as done, so the result arrives once.
extension Execution {
    /// Completion callbacks of one workflow.
    static let callbackCountMax = 2_000
    /// The URLs, headers and links of all completion callbacks of one workflow.
    static let callbackByteCountMax = 2 << 20

    var callbackByteCount: Int { state.callbacks.reduce(0) { $0 + Int($1.byteCount) } }

    func requireRoom(for added: [Temporal.Callback]) throws(ExecutionRejection) {
        let callbacks = added + unacceptedCallbacks
        guard
            state.callbacks.count + callbacks.count > Self.callbackCountMax
                || callbackByteCount + callbacks.byteCount > Self.callbackByteCountMax
        else { return }
        throw .precondition(
            "cannot attach more than \(Self.callbackCountMax) callbacks of \(Self.callbackByteCountMax) bytes together to "
                + "\(kind.noun) '\(request.workflowID)': start another one")
    }

    func register(_ callbacks: [Temporal.Callback], requestID: String, isAttached: Bool, _ change: borrowing Change) {
        for callback in callbacks {
            let token = callback.isOfCluster ? callback.nexus?.header[NexusEndpoints.callbackTokenHeader] : nil
            state.callbacks.append(
                PendingCallback(
                    callback: callback, requestID: requestID, registeredMilliseconds: change.now, state: .standby,
                    attempts: NexusAttempts(), caller: change.endpoints?.reference(in: token ?? ""),
                    isAttached: isAttached, byteCount: Int64([callback].byteCount)))
        }
    }

    /// For the run that takes the place of this one.
    var inheritedCallbacks: [PendingCallback] {
        state.callbacks.filter { $0.updateID.isEmpty || $0.state == .standby }.map { callback in
            var callback = callback
            (callback.state, callback.attempts, callback.isDismissed) = (.standby, NexusAttempts(), false)
            return callback
        }
    }

    // MARK: - The end

    /// The run ends. A successor takes the callbacks along, unless it is the next run of a cron schedule.
    func triggerCallbacks(_ change: borrowing Change) {
        if let successor, successor.initiator != .cronSchedule || !change.rules.callsBackBeforeCron { return }
        for place in state.callbacks.indices where state.callbacks[place].state == .standby {
            trigger(callbackAt: place, outcome: nil, change)
        }
    }

    /// - Parameter outcome: nil for the end of this run.
    func trigger(callbackAt place: Int, outcome: NexusOutcome?, _ change: borrowing Change) {
        state.callbacks[place].state = .scheduled
        state.callbacks[place].attempts.dueMilliseconds = change.now
        guard state.callbacks[place].callback.isOfCluster else { return }
        guard let caller = state.callbacks[place].caller else {
            return state.callbacks[place].end(problem: "the callback has no token of this cluster", at: change.now)
        }
        send(
            OutgoingMessage(
                content: .completion(OperationCompletion(callbackPlace: Int32(place), caller: caller, outcome: outcome))
            ))
    }

    /// Precondition: the callback is triggered.
    package func outcome(for callback: PendingCallback) -> NexusOutcome {
        guard callback.updateID.isEmpty else { return updateOutcome(for: callback) }
        var outcome = NexusOutcome(end: history.event(history.count)?.attributes)
        let reference: Temporal.Link.WorkflowEvent.Reference =
            state.attachedRequests.contains { $0.requestID.isExactly(callback.requestID) }
            ? .requestIDRef(.init(requestID: callback.requestID, eventType: .workflowExecutionOptionsUpdated))
            : .eventRef(.init(eventID: 1, eventType: .workflowExecutionStarted))
        outcome.token = callback.operationToken
        let origin: Temporal.Link =
            kind == .activity
            ? .init(variant: .activity(.init(namespace: namespace, activityID: request.workflowID, runID: state.runID)))
            : link(reference)
        (outcome.links, outcome.startedMilliseconds) = ([origin.encoded()], state.startedMilliseconds)
        return outcome
    }

    /// Of the callers that the entry which ends this run informs. Further entries inform the others.
    var callersOfEnd: [RunName] {
        state.callbacks.prefix(Self.immediateCallbackCountMax).compactMap { $0.caller?.name }
    }

    /// Completion callbacks that the log entry delivers which ends their workflow. The next entries deliver the others.
    private static let immediateCallbackCountMax = 16
}

extension ExecutionMachine {
    func deliver(_ completion: OperationCompletion, from sender: Execution, _ change: inout Change) {
        let place = Int(completion.callbackPlace)
        guard sender.state.callbacks.indices.contains(place) else { return }
        let outcome = completion.outcome ?? sender.outcome(for: sender.state.callbacks[place])
        let isTaken = complete(completion.caller, with: outcome, &change)
        update(sender, &change) { run, change in
            run.state.callbacks[place].end(
                problem: isTaken ? nil : "operation not found: it is over, or its caller is", at: change.now)
            return .done
        }
    }
}

extension PendingCallback {
    var operationToken: String { callback.nexus?.header[NexusEndpoints.operationTokenHeader] ?? "" }

    fileprivate mutating func end(problem: String?, at now: Int64) {
        state = problem == nil ? .succeeded : .failed
        attempts.end(failure: problem.map { Temporal.Failure.ofServer($0).encoded() }, at: now)
    }
}

extension Temporal.Callback {
    package var isOfCluster: Bool { nexus?.url == NexusEndpoints.systemURL }
}

extension [Temporal.Callback] {
    var byteCount: Int { reduce(0) { $0 + 8 + $1.encoded().count } }

    /// As events and the state have them.
    package var withLowerCaseHeaders: Self {
        map { callback in
            var lower = callback
            lower.nexus?.header = callback.nexus?.header.withLowerCaseNames ?? [:]
            return lower
        }
    }
}

extension Validation {
    /// The names and values in the header of a completion callback.
    static let callbackHeaderByteCountMax = 16 << 10

    static func callbacks(of start: Temporal.StartWorkflowExecutionRequest) -> String? {
        callbacks(start.completionCallbacks, start.onConflictOptions)
    }

    static func callbacks(_ asked: [Temporal.Callback], _ options: Temporal.OnConflictOptions?) -> String? {
        if let options, options.attachCompletionCallbacks, !options.attachRequestID {
            return "attach_completion_callbacks requires attach_request_id, so that a repeated start attaches nothing"
        }
        return callbacks(asked)
    }

    package static func callbacks(_ callbacks: [Temporal.Callback]) -> String? {
        guard callbacks.count <= Execution.callbackCountMax, callbacks.byteCount <= Execution.callbackByteCountMax
        else {
            return
                "at most \(Execution.callbackCountMax) callbacks of \(Execution.callbackByteCountMax) bytes together are allowed"
        }
        for callback in callbacks {
            guard let nexus = callback.nexus else { return "a completion callback has no URL" }
            guard nexus.header.byteCount <= callbackHeaderByteCountMax else {
                return "the header of a completion callback may have \(callbackHeaderByteCountMax) bytes"
            }
            guard callback.isOfCluster || ["http://", "https://"].contains(where: nexus.url.lowercased().hasPrefix)
            else {
                return "the URL of a completion callback must begin with http:// or https://"
            }
        }
        return nil
    }
}
