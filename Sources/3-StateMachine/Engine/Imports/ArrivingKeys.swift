import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// A key of an object, as the entry that imports its state or one of its calls finds it.
///
/// The state arrives first, and is held like a running run. Each call names the version that its key had when it was read. So a call
/// never arrives without its state, and an id never counts as used while the state lacks its effect.
struct ArrivingKey {
    let engine: ExecutionMachine
    let objectID: String

    private var stored: ObjectState? { engine.objects.state(of: objectID) }

    /// What an import has left held may be replaced. Anything else has a life of its own here.
    private func requireUnused() throws(ExecutionRejection) {
        guard engine.scope.hasObjects else { throw .invalid(ImportRefusal.lackOfObjects) }
        // A call of this cluster has the key, or has joined the line after the imported ones.
        let line = engine.scope.keyLines[objectID]
        let isBusy = line.first?.isHeld == false || line.last?.isHeld == false
        if isBusy || stored?.awaitsRelease == false { throw .exists(ImportRefusal.existence(of: objectID)) }
    }

    func admit(call: ExecutionState, lastMilliseconds: Int64, stateVersion: String) throws(ExecutionRejection) {
        try requireUnused()
        let version = stored?.version ?? ""
        let isEarlier = call.runID == version || lastMilliseconds < (stored?.changedMilliseconds ?? 0)
        guard stateVersion == version || call.status != .running && isEarlier else {
            throw .invalid(
                "the state of '\(objectID)' has not arrived, or has changed during the export: "
                    + "import the whole key, from a backup or from 'raftoral export --move'")
        }
    }

    func take(
        _ arriving: ExecutionState, _ history: EventLog, _ stage: RunStage, _ journal: ImportJournal,
        _ change: inout Change
    ) throws(ExecutionRejection) -> Arrival {
        let name = RunName.runID(UTF8Key(arriving.runID))
        if let other = engine.cache[name], engine.isFrozen(other) {
            throw .unavailable("a namespace that is moving has the state of '\(objectID)': try again after the split")
        }
        if let same = engine.lookUp(name) {
            guard same === stored?.run else {
                throw .exists(
                    "another namespace of this cluster has this state of '\(objectID)': delete it there first")
            }
            guard let hold = same.hold.current else { return .present }
            if hold.holder == journal.id { return .held }
        }
        guard journal.phase == .copying else { throw engine.imports.refusal(to: "take the state of '\(objectID)'") }
        try requireUnused()
        try engine.scope.requireQuota(isReplacement: true)
        if let stored { engine.objects.remove(stored, &change) }
        var state = arriving
        (state.closedMilliseconds, state.closedIndex) = (change.now, change.index)
        state.transfer = RunTransfer(
            stage: stage, holder: journal.id, heldMilliseconds: change.now, isFinal: stage == .fenced)
        let run = Execution(id: RunID(group: engine.group, index: change.index), state: state)
        (run.history, run.isCountedAsClosed) = (history, true)
        engine.insert(run)
        engine.update(run, &change) { _, _ in }
        engine.imports.journal?.heldCount += 1
        return .held
    }
}

extension ImportRefusal {
    package static let lackOfObjects =
        "the namespace cannot have objects: upgrade all its nodes, or import into a new namespace"

    package static func existence(of objectID: String) -> String {
        "object '\(objectID)' exists here: end its calls and run 'raftoral object delete', or import into another namespace"
    }
}

extension Imports {
    /// The workflow or the state that a command about a hold names.
    func holdable(_ execution: Temporal.WorkflowExecution) throws(ExecutionRejection) -> Execution {
        if !execution.runID.isEmpty,
            let state = engine.lookUp(.object, id: execution.workflowID, runID: execution.runID)
        {
            return state
        }
        return try engine.find(execution)
    }

    /// No imported call continues while its state could still be replaced or discarded.
    func releaseState(withCallOf hold: RunTransfer, _ change: inout Change) throws(ExecutionRejection) {
        guard hold.stage != .exported, let state = change.objectState?.run, let own = state.hold.current else { return }
        guard own.holder == hold.holder else {
            throw .precondition("another import or a move holds '\(state.request.workflowID)': release that first")
        }
        didEnd(own, isReleased: true)
        engine.update(state, &change) { $0.hold.release(&$1) }
    }
}
