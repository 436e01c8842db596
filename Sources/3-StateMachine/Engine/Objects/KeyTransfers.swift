import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// What an export writes about states and calls, and what an import makes of it.
extension ObjectState {
    package var transferred: TransferredObject {
        TransferredObject(role: .state, stateVersion: version, changedMilliseconds: changedMilliseconds)
    }

    /// A state outside any machine.
    package init(reading transferred: TransferredRun) throws(ImportRefusal) {
        guard let object = transferred.object, let id = ObjectID(transferred.workflowID),
            [transferred.workflowID, transferred.runID, object.stateVersion].allSatisfy(\.isValidName),
            (0..<1 << 46).contains(object.changedMilliseconds)
        else { throw .damage("the id, the version or the time of the object's state is invalid") }
        guard !transferred.objectState.isEmpty, Self.problem(in: transferred.objectState) == nil else {
            throw .damage("the object's state is not one payload of up to \(ObjectID.objectStateByteCountMax) bytes")
        }
        self.init(
            of: id.text, className: id.className, runID: transferred.runID, RunID(group: .firstWorkflows, index: 0),
            at: object.changedMilliseconds)
        replace(by: transferred.objectState, version: object.stateVersion, at: object.changedMilliseconds, index: 0)
    }

    /// Takes the place of a state that a recovery cannot read, so that its key does not begin anew. The hold refuses new calls,
    /// and no SDK can decode the value for those that wait.
    package init(lost id: ObjectID, _ runID: RunID, in namespace: Namespace.Number) {
        let name = "lost-\(runID.index.rawValue)"
        self.init(of: id.text, className: id.className, runID: name, runID, at: 0)
        let payload = Temporal.Payload(metadata: ["encoding": Array("raftoral/lost".utf8)])
        replace(by: Temporal.Payloads(payloads: [payload]).encoded(), version: name, at: 0, index: runID.index)
        (run.state.namespace, run.state.firstGroup) = (namespace, runID.group)
        run.hold.begin(after: "a recovery could not read this state: import it from a backup, or delete it")
    }
}

extension CallPart {
    /// Nil unless the run is a call.
    package func transferred(stateVersion: String) -> TransferredObject? {
        guard let call = run.state.objectCall else { return nil }
        let role: KeyRole = call.phase == .granted ? .grantedCall : call.phase == .waiting ? .waitingCall : .delayedCall
        return TransferredObject(
            role: role, stateVersion: stateVersion, placeMilliseconds: call.placeMilliseconds,
            placeSequence: call.placeSequence, joiners: run.isRunning ? call.joiners.map(\.execution.workflowID) : [])
    }

    /// Follows the replay of an imported history. Only the source can say that the run is a call. Its joiners join again at their release.
    func restore(_ object: TransferredObject?) throws(ImportRefusal) {
        guard let object, object.role != .caller else {
            run.state.objectCall = nil
            return
        }
        guard var call = run.state.objectCall, (0..<1 << 46).contains(object.placeMilliseconds) else {
            throw .damage("the run is marked as a call of an object, but its id, type or place does not fit")
        }
        switch object.role {
        case .delayedCall: call.phase = .delayed
        case .waitingCall: call.phase = .waiting
        case .grantedCall where call.phase == .granted: break
        default: throw .damage("the role of the call does not fit its history")
        }
        (call.placeMilliseconds, call.placeSequence) = (object.placeMilliseconds, object.placeSequence)
        run.state.objectCall = call
    }
}

extension CallerPart {
    /// Adds what the run knows of calls that are not in its history.
    package func transferred(with object: TransferredObject?) -> TransferredObject? {
        guard let made = run.state.madeCalls else { return object }
        var marked = object ?? TransferredObject(role: .caller)
        marked.callingEventID = made.unkeptEventID
        marked.hasDroppedCalls = made.hasOtherJoins || !made.pendingJoins.isEmpty
        marked.sagaEventID = made.sagaEventID
        return marked.describesCalls ? marked : object
    }

    func restore(_ object: TransferredObject?) {
        guard let object, object.describesCalls else { return }
        var made = run.state.madeCalls ?? MadeCalls()
        made.unkeptEventID = max(made.unkeptEventID, object.callingEventID)
        made.sagaEventID = object.sagaEventID
        (made.hasOtherJoins, made.hasLapsed) = (object.hasDroppedCalls, object.hasDroppedCalls)
        run.state.madeCalls = made
    }
}

extension TransferredObject {
    fileprivate var describesCalls: Bool { callingEventID > 0 || sagaEventID > 0 || hasDroppedCalls }
}

extension ExecutionState {
    /// Nil unless the run is a call.
    var calledObjectID: String? { objectCall?.objectID }

    /// Delayed calls that became due during a move keep the order of their times, whichever is released first.
    mutating func joinLine(ifDueAt milliseconds: Int64) {
        guard var call = objectCall, call.phase == .delayed, firstTaskMilliseconds <= milliseconds else { return }
        (call.phase, call.placeMilliseconds) = (.waiting, firstTaskMilliseconds)
        objectCall = call
    }
}
