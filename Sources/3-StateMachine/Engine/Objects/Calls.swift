import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var call: CallPart { CallPart(run: self) } }

/// A call of an object is a run that gets its first task when it holds its key. The key comes with a signal that has the state, and
/// the entry that completes the call stores the new state. docs/internals/formats.md has the rules for workers.
/// - State: `objectCall`, `callMemory`.
package struct CallPart: RunPart {
    package let run: Execution

    struct Memory {
        /// The place that `KeyLines` has for this run.
        var listed: KeyLines.Place?
        /// The state that the entry has yet to store, as `Payloads`. Empty clears it.
        var written: [UInt8]?
    }

    /// The name of the signal that brings the state, and of the marker that replaces it.
    package static let stateName = SDKName.stateName

    /// Nil unless the run is a call.
    package var objectID: String? { run.state.objectCall?.objectID }
    package var isOne: Bool { run.state.objectCall != nil }
    package var readVersion: String? { run.state.objectCall?.readVersion }
    package var waitsForKey: Bool { run.state.objectCall?.phase == .waiting && run.isRunning }
    /// The run is a call that has never had its key.
    var lacksKey: Bool { run.state.objectCall.map { $0.phase != .granted } ?? false }

    package var place: KeyLines.Place? {
        guard let call = run.state.objectCall, call.phase != .delayed, run.isRunning else { return nil }
        return KeyLines.Place(
            milliseconds: call.placeMilliseconds, sequence: call.placeSequence, run: run.id.index,
            hasKey: call.phase == .granted, isHeld: run.isHeld)
    }

    func begin(with objectID: String, header: [UInt8]) {
        run.state.objectCall = ObjectCall(objectID: objectID, saga: SagaMark(header: header))
    }

    /// Whether the run may get its first task. A call that is due joins the line of its key.
    func mayBegin(isEarly: Bool, _ change: borrowing Change) -> Bool {
        guard var call = run.state.objectCall, call.phase != .granted else { return true }
        guard call.phase == .delayed, !isEarly, let lines = run.namespace?.keyLines else { return false }
        if lines.isOverfull, run.id.index != change.index {
            run.state.firstTaskMilliseconds = change.now + 1_000
            return false
        }
        // Imported calls have the times and indexes of another cluster.
        let last = lines[call.objectID].last
        call.phase = .waiting
        call.placeMilliseconds = max(change.now, last?.milliseconds ?? 0)
        call.placeSequence = (last?.sequence ?? 0).saturatingSum(1)
        run.state.objectCall = call
        return false
    }

    /// - Parameter state: nil if the key has none.
    func takeKey(with state: ObjectState?, _ change: inout Change) {
        run.state.objectCall?.phase = .granted
        run.state.objectCall?.readVersion = state?.version ?? ""
        run.endBackoff(change)
        run.append(Self.grant(of: state), change)
        run.workflowTask.schedule(&change)
    }

    static func grant(of state: ObjectState?) -> EventAttributes {
        .workflowExecutionSignaledEventAttributes(
            .init(
                signalName: stateName, input: state?.value ?? [], identity: ExecutionMachine.identity,
                requestID: state?.version ?? ""))
    }

    /// Only the cluster may send a call its state.
    func refuses(signal name: String) -> Bool { isOne && name == Self.stateName }

    /// Takes the state that the completing task has recorded. Returns the failure with which the call has to end instead.
    func willComplete(writing value: [UInt8]?, _ change: borrowing Change) -> Temporal.Failure? {
        guard let call = run.state.objectCall else { return nil }
        func failure(_ type: String, _ reason: String) -> Temporal.Failure {
            Temporal.Failure(
                message: "the state of '\(call.objectID)' \(reason)", source: "Server",
                failureInfo: .applicationFailureInfo(.init(type: type, nonRetryable: true)))
        }
        guard call.hasReadState(of: change) else {
            return failure(
                "Conflict", "has changed since the call read it, so nothing is stored: call again with a new id")
        }
        if let value, let reason = ObjectState.problem(in: value) { return failure("BadState", reason) }
        if let value, change.rules.limitsValueDepth, ValueDepth.isExceeded(by: value[...]) {
            return failure("BadState", "would be \(ValueDepth.excess)")
        }
        run.callMemory.written = value
        return nil
    }

    // MARK: - As a part

    var byteCount: Int { run.state.objectCall.map { 200 + 200 * $0.joiners.count } ?? 0 }

    func didFetch() { run.callMemory.listed = place }
    func didClose(_: borrowing Change) { if isOne { reportEndToJoiners() } }
    func didDrop(in _: ExecutionMachine) { list(at: nil) }

    func didChange(in engine: ExecutionMachine, _ change: inout Change) {
        guard let objectID else { return }
        if let value = run.callMemory.written.take() { engine.objects.store(value, of: objectID, by: run, &change) }
        if !run.isRunning { noteEnd(in: engine, at: change.now) }
        guard place != run.callMemory.listed else { return }
        list(at: place)
        engine.namespaces.withFreeKeys.insert(run.state.namespace)
        if run.namespace === engine.scope { change.changedLines.append(objectID) }
    }

    private func list(at place: KeyLines.Place?) {
        guard let objectID else { return }
        run.namespace?.keyLines.replace(run.callMemory.listed, by: place, of: objectID)
        run.callMemory.listed = place
    }

    func replay(_ past: PastEvent) {
        switch past.attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            guard let objectID = try? run.request.calledObject() else { return }
            let delay = start.firstWorkflowTaskBackoff.milliseconds
            run.state.objectCall = ObjectCall(
                objectID: objectID, phase: delay > 0 ? .delayed : .waiting,
                placeMilliseconds: (past.event.eventTime?.milliseconds ?? 0).saturatingSum(delay),
                placeSequence: past.event.taskID, saga: SagaMark(header: start.header))
            noteMethod(header: start.header, input: start.input, past.change)
        case .workflowExecutionSignaledEventAttributes(let signal) where past.attributes.isGrantOfKey:
            run.state.objectCall?.phase = .granted
            run.state.objectCall?.readVersion = signal.requestID
        default: return
        }
    }

    func pass(toReset next: ResetRun, _ change: borrowing Change) throws(ExecutionRejection) {
        guard isOne, var call = next.state.objectCall else {
            next.state.objectCall = nil
            return
        }
        if let reason = next.namespace.obstacle(toCalling: call.objectID, state: change.objectState) {
            throw .unavailable(reason)
        }
        let name = "call '\(run.request.workflowID)' cannot be reset"
        guard let newest = next.newest, newest === next.last, newest.state.status != .completed else {
            throw .precondition("\(name), because it has completed or expired: make a new call that corrects the state")
        }
        if let first = next.namespace.keyLines[call.objectID].first, first.run != newest.id.index {
            throw .precondition("\(name) while another call holds its key: try again when the key is free")
        }
        if !call.hasReadState(of: change) || call.phase != .granted {
            guard !next.keepsWork else {
                throw .precondition(
                    "\(name) to this event, because the state has changed since the call read it: reset it with --to first-task"
                )
            }
            reached("the reset of a call reads the state again")
            call.phase = .waiting
            call.placeMilliseconds = 0
        }
        call.joiners = newest.state.objectCall?.joiners ?? []
        next.state.objectCall = call
    }

    /// A call has no successor.
    func pass(toSuccessor _: Successor, _: borrowing Change) {}
    func obstacle(to _: Move) -> Move.Obstacle? { nil }

    var invariants: KeyValuePairs<String, Bool> {
        [
            "a call without its key has no task": !lacksKey || run.workflowTask.phase == .idle,
            "a completed call has stored its state": run.callMemory.written == nil,
        ]
    }
}

extension ObjectCall {
    func hasReadState(of change: borrowing Change) -> Bool {
        if change.injectedBugs.contains(.ignoresStateVersions) { return true }
        let version = change.objectState?.version ?? ""
        return readVersion == version
    }
}

extension EventAttributes {
    /// The event by which a call has got its key and the state.
    package var isGrantOfKey: Bool {
        guard case .workflowExecutionSignaledEventAttributes(let signal) = self else { return false }
        return signal.signalName == CallPart.stateName && signal.identity == ExecutionMachine.identity
            && signal.externalWorkflowExecution == nil
    }
}
