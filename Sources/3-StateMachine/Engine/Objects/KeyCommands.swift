import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralTemporalMessages

// What an operator does to a key. Each command names the version that the operator has seen.

/// Memory has no list of delayed calls, so the proposer names those that it has found in the store. One that has got its key
/// since then may have started another, and refuses the command.
extension ExecutionCommand.DeleteObject: EngineCommand {
    static var requiredLevel: UInt32 { Version.applicationsLevel }
    var runTarget: Target { .standalone(.object, id: objectID, runID: "") }
    var traits: CommandTraits { [.isStoredAtOnce, .freesSpace] }

    func collectNeeds(in _: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs) {
        for runID in delayedRunIDs { engine.need(.runID(UTF8Key(runID)), at: milliseconds, &needs) }
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let state = engine.objects.state(of: objectID)
        if let reason = engine.scope.obstacle(toReading: objectID, state: state) { throw .unavailable(reason) }
        let name = change.rules.operatesObjects ? ObjectID.title(of: objectID) : "object '\(objectID)'"
        guard engine.scope.keyLines[objectID].isEmpty else { throw .openCalls(of: name) }
        if state == nil, delayedRunIDs.isEmpty { return .done }
        guard state?.version ?? "" == version else { throw .otherVersion(of: name) }
        let calls = delayedRunIDs.compactMap { engine.lookUp(.runID(UTF8Key($0))) }.filter {
            $0.namespace === engine.scope && $0.call.objectID?.isExactly(objectID) == true
        }
        if let held = calls.first(where: \.isHeld) { throw .unavailable(held.hold.refusal) }
        guard calls.allSatisfy(\.call.lacksKey) else {
            throw .precondition("a delayed call of \(name) has run meanwhile: describe the key, and try again")
        }
        for call in calls where call.isRunning {
            reached("the deletion of an object ends a delayed call")
            engine.update(call, &change) { $0.terminate(because: "an operator has deleted the object", &$1) }
        }
        guard let state else { return .done }
        return engine.update(state.run, &change) { $0.delete(&$1) }
    }
}

extension ExecutionCommand.CorrectObject: EngineCommand {
    static var requiredLevel: UInt32 { Version.contractLevel }
    var runTarget: Target { .standalone(.object, id: objectID, runID: "") }

    func collectNeeds(
        in namespace: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs
    ) {
        if let holder = namespace.keyLines.holder(of: objectID) {
            engine.need(.index(holder), at: milliseconds, &needs)
        }
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let (name, found) = (ObjectID.title(of: objectID), engine.objects.state(of: objectID))
        if let reason = engine.scope.obstacle(toReading: objectID, state: found) { throw .unavailable(reason) }
        if found?.version == newVersion { return .done }
        guard let state = found, state.version == version else { throw .otherVersion(of: name) }
        if let reason = value.isEmpty ? "would be empty: delete it instead" : ObjectState.problem(in: value) {
            throw .invalid("the state of \(name) \(reason)")
        }
        let holder = engine.scope.keyLines.holder(of: objectID).flatMap { engine.lookUp(.index($0)) }
        if let holder, holder.isHeld { throw .unavailable(holder.hold.refusal) }
        if let reason = holder?.call.obstacleToCorrection, !change.injectedBugs.contains(.correctsUnderHolders) {
            throw .precondition(reason)
        }
        engine.update(state.run, &change) {
            ObjectState($0).replace(by: value, version: newVersion, at: $1.now, index: $1.index)
        }
        if let holder {
            reached("a correction gives the holder of its key the new state")
            engine.update(holder, &change) { $0.call.beginAgain(with: state, &$1) }
        }
        return .done
    }
}

extension CallPart {
    package var obstacleToCorrection: String? {
        guard let objectID, hasBegun else { return nil }
        return "a call holds \(ObjectID.title(of: objectID)), and has begun with its state: "
            + "wait for that call, or terminate it. 'raftoral object describe' shows it"
    }

    /// Workers take the last state before the first completed task. One that has the former state loses its task.
    fileprivate func beginAgain(with state: ObjectState, _ change: inout Change) {
        run.workflowTask.revoke(because: "an operator has corrected the state", &change)
        run.state.objectCall?.readVersion = state.version
        run.record(Self.grant(of: state), &change)
        guard let function = run.function else { return }
        let again = Command.OwnerChange(
            run: run.id, newOwner: function.owner, newOwnerIncarnation: function.ownerIncarnation, isUnexecuted: true)
        run.swift.changeOwner(again, change.rules)
    }
}

extension KeyLines {
    package func holder(of objectID: String) -> LogIndex? { self[objectID].first.flatMap { $0.hasKey ? $0.run : nil } }
}

extension ObjectID {
    fileprivate static func title(of text: String) -> String { ObjectID(text)?.title ?? text }
}

extension ExecutionRejection {
    package static func openCalls(of object: String) -> Self {
        .precondition("\(object) has open calls: wait for them, or terminate them")
    }

    package static func otherVersion(of object: String) -> Self {
        .precondition("the state of \(object) has another version now: read it again")
    }
}
