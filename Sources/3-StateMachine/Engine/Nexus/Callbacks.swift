import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var callbacks: CallbackPart { CallbackPart(run: self) } }

/// Completion callbacks. They belong to the chain of runs, and its last run triggers them. A callback to this cluster is a message
/// like any other: the entry that ends the caller's operation also marks the callback as done, so the result arrives once.
/// - State: `callbacks`.
package struct CallbackPart: RunPart {
    package let run: Execution

    package var all: [PendingCallback] { run.state.callbacks }
    var byteCount: Int { all.isEmpty ? 0 : all.count * 500 + callbackByteCount }

    /// Completion callbacks of one workflow.
    static let callbackCountMax = 2_000
    /// The URLs, headers and links of all completion callbacks of one workflow.
    static let callbackByteCountMax = 2 << 20

    var callbackByteCount: Int { all.reduce(0) { $0 + Int($1.byteCount) } }

    func requireRoom(for added: [Temporal.Callback]) throws(ExecutionRejection) {
        let callbacks = added + run.updates.unacceptedCallbacks
        guard
            all.count + callbacks.count > Self.callbackCountMax
                || callbackByteCount + callbacks.byteCount > Self.callbackByteCountMax
        else { return }
        throw .precondition(
            "cannot attach more than \(Self.callbackCountMax) callbacks of \(Self.callbackByteCountMax) bytes together to "
                + "\(run.kind.noun) '\(run.request.workflowID)': start another one")
    }

    func register(_ callbacks: [Temporal.Callback], requestID: String, isAttached: Bool, _ change: borrowing Change) {
        for callback in callbacks {
            let token = callback.isOfCluster ? callback.nexus?.header[NexusEndpoints.callbackTokenHeader] : nil
            run.state.callbacks.append(
                PendingCallback(
                    callback: callback, requestID: requestID, registeredMilliseconds: change.now, state: .standby,
                    attempts: NexusAttempts(), caller: change.endpoints?.reference(in: token ?? ""),
                    isAttached: isAttached, byteCount: Int64([callback].byteCount)))
        }
    }

    /// Hides the callbacks while `close` ends the run, because the new run of a reset has them.
    func withoutTriggering(_ close: () -> Void) {
        let callbacks = all
        run.state.callbacks = []
        defer { run.state.callbacks = callbacks }
        close()
    }

    // MARK: - The end

    /// The run ends. A successor takes the callbacks along, unless it is the next run of a cron schedule.
    func didClose(_ change: borrowing Change) {
        guard !all.isEmpty else { return }
        trigger(of: nil, change)
        if let successor = run.successor, successor.initiator != .cronSchedule || !change.rules.callsBackBeforeCron {
            return
        }
        for index in all.indices where all[index].state == .standby { trigger(at: index, outcome: nil, change) }
    }

    /// - Parameter outcome: nil for the end of this run.
    func trigger(at index: Int, outcome: NexusOutcome?, _ change: borrowing Change) {
        run.state.callbacks[index].state = .scheduled
        run.state.callbacks[index].attempts.dueMilliseconds = change.now
        guard all[index].callback.isOfCluster else { return }
        guard let caller = all[index].caller else {
            // This group's copy of the key may have come after the callback.
            if let number = all[index].claimedCaller?.namespace, change.endpoints?.mayBeValid(in: number) == true {
                run.state.callbacks[index].isRemote = true
                return
            }
            return run.state.callbacks[index].end(problem: "the callback has no token of this cluster", at: change.now)
        }
        run.outbox.send(.completion(.init(callbackPlace: Int32(index), caller: caller, outcome: outcome)))
    }

    /// Precondition: the callback is triggered.
    package func outcome(for callback: PendingCallback) -> NexusOutcome {
        guard callback.updateID.isEmpty else { return updateOutcome(for: callback) }
        var outcome = NexusOutcome(end: run.history.last)
        let reference: Temporal.Link.WorkflowEvent.Reference =
            run.state.attachedRequests.contains { $0.requestID.isExactly(callback.requestID) }
            ? .requestIDRef(.init(requestID: callback.requestID, eventType: .workflowExecutionOptionsUpdated))
            : .eventRef(.init(eventID: 1, eventType: .workflowExecutionStarted))
        outcome.token = callback.operationToken
        let origin: Temporal.Link =
            run.kind == .activity
            ? .init(
                variant: .activity(
                    .init(namespace: run.namespaceName, activityID: run.request.workflowID, runID: run.state.runID)))
            : run.execution.link(reference, in: run.namespaceName)
        (outcome.links, outcome.startedMilliseconds) = ([origin.encoded()], run.state.startedMilliseconds)
        return outcome
    }

    /// The entry that ends this run informs these callers. Further entries inform the others.
    var callersOfEnd: [RunName] {
        all.isEmpty ? [] : all.prefix(Self.immediateCallbackCountMax).compactMap { $0.caller?.name }
    }

    /// Completion callbacks that the log entry delivers which ends their workflow. The next entries deliver the others.
    private static let immediateCallbackCountMax = 16

    func pass(toReset next: ResetRun, _: borrowing Change) {
        next.state.callbacks = next.last.callbacks.all.filter { $0.updateID.isEmpty || $0.state == .standby }.map {
            callback in
            reached("a reset takes over a completion callback")
            var callback = callback
            (callback.state, callback.attempts, callback.isDismissed) = (.standby, NexusAttempts(), false)
            callback.isRemote = false
            return callback
        }
    }

    func pass(toSuccessor next: Successor, _ change: borrowing Change) {
        guard !change.injectedBugs.contains(.forgetsCallbacks) else { return }
        next.state.callbacks = all.filter { $0.updateID.isEmpty && $0.state == .standby }
    }

    func obstacle(to _: Move) -> Move.Obstacle? { all.isEmpty ? nil : .nexusOperation }

    /// An import refuses a run whose callers wait.
    func replay(_: PastEvent) {}

    var invariants: KeyValuePairs<String, Bool> {
        [
            "no caller hears of the end of a running run": !run.isRunning
                || all.allSatisfy { $0.state == .standby || !$0.updateID.isEmpty }
        ]
    }
}

extension Deliveries {
    func deliver(_ completion: OperationCompletion, from sender: Execution, _ change: inout Change) {
        let index = Int(completion.callbackPlace)
        guard sender.state.callbacks.indices.contains(index) else { return }
        guard engine.mayOwn(completion.caller), !engine.needsSearch(for: completion.caller) else {
            return engine.update(sender, &change) { run, _ in run.state.callbacks[index].isRemote = true }
        }
        let outcome = completion.outcome ?? sender.callbacks.outcome(for: sender.state.callbacks[index])
        let isTaken = engine.complete(completion.caller, with: outcome, &change)
        engine.update(sender, &change) { run, change in
            run.state.callbacks[index].end(
                problem: isTaken ? nil : "operation not found: it is over, or its caller is", at: change.now)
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

    /// Events and the state have the names of headers in lower case.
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

    static func callbacks(_ asked: [Temporal.Callback], _ options: Temporal.OnConflictOptions?) -> String? {
        if let options, options.attachCompletionCallbacks, !options.attachRequestID {
            return "attach_completion_callbacks requires attach_request_id, so that a repeated start attaches nothing"
        }
        return callbacks(asked)
    }

    package static func callbacks(_ callbacks: [Temporal.Callback]) -> String? {
        guard callbacks.count <= CallbackPart.callbackCountMax, callbacks.byteCount <= CallbackPart.callbackByteCountMax
        else {
            return
                "at most \(CallbackPart.callbackCountMax) callbacks of \(CallbackPart.callbackByteCountMax) bytes together are allowed"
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
