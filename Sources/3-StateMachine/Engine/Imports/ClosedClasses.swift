import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A key without a state looks new. So the objects of a class move together, and the side that lacks them closes the whole class.
extension Namespace {
    /// Why the key takes no new call. The hold of an export is no reason: the move holds such calls, too, until it closes the class.
    func obstacle(toCalling objectID: String, state: ObjectState?) -> String? {
        if state?.awaitsRelease == true {
            return
                "the state of '\(objectID)' is held: try again after its release. 'raftoral import --held list' shows it"
        }
        let classes = record.journal?.gate?.closedClasses ?? []
        guard let closed = classes.first(where: { ObjectID.isCall(objectID, type: $0.name) }) else { return nil }
        return "the objects of class '\(closed.name)' live on the other side of a move of namespace '\(name)': "
            + "call that cluster, or move the class here"
    }

    /// Why this cluster cannot say what the state is, or that there is none.
    package func obstacle(toReading objectID: String, state: ObjectState?) -> String? {
        if let reason = obstacle(toCalling: objectID, state: state) { return reason }
        if let state { return state.run.isHeld ? state.run.hold.refusal : nil }
        let kind = ObjectID(objectID).map { WorkflowKind(type: $0.className, queue: "") }
        return isClosed(for: kind) ? closedRefusal(of: objectID) : nil
    }
}

extension ObjectState {
    /// An import or a recovery holds it.
    var awaitsRelease: Bool { run.hold.current.map { $0.stage != .exported } ?? false }
}

extension Availability {
    func require(key objectID: String, _ change: borrowing Change) throws(ExecutionRejection) {
        let isFetched = change.receivers.contains(.state(of: objectID, in: engine.scope.number))
        let state = isFetched ? engine.objects.state(of: objectID) : nil
        if let reason = engine.scope.obstacle(toCalling: objectID, state: state) { throw .unavailable(reason) }
    }

    /// Whether the child is a call that has to wait for its key to arrive. Its entry has the state, unless a workflow has the id.
    func lacksKey(for child: Temporal.StartChildWorkflowExecutionCommandAttributes) -> Bool {
        guard engine.rules.hasObjects, let objectID = ObjectID.text(ofCall: child.workflowID),
            engine.objects.isCall(child.request), engine.lookUp(workflowID: child.workflowID)?.call.isOne != false
        else { return false }
        return engine.scope.obstacle(toCalling: objectID, state: engine.objects.state(of: objectID)) != nil
    }
}
