import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A workflow that starts a call whose id exists gets that call as its child. Only the call's parent can cancel it.
extension CallPart {
    /// Workflows that await one call or one child besides its parent. A further one cannot start it.
    static let joinerCountMax = 1_000

    var hasRoomForJoiner: Bool { !run.isRunning || joiners.count < Self.joinerCountMax }
    package var joiners: [ParentExecution] { run.state.objectCall?.joiners ?? [] }

    /// The caller gets the end of the call, at once if it has ended. A later run of a caller's workflow takes its place.
    func join(_ caller: ParentExecution, _ change: inout Change) {
        run.state.objectCall?.joiners.removeAll(where: caller.replaces)
        if let parent = run.state.parent, caller.replaces(parent) {
            run.state.parent = caller
            // The history of the new parent has the start, or gets it from the answer.
            run.state.parent?.isUnconfirmed = parent.isUnconfirmed && caller.isUnconfirmed
            if parent.isUnconfirmed { run.workflowTask.schedule(&change) }
        } else if run.isRunning || joiners.count < Self.joinerCountMax {
            reached("a workflow joins the call of another caller")
            run.state.objectCall?.joiners.append(caller)
        } else {
            // This caller cannot keep the call.
            run.outbox.send(.callNotice(caller))
        }
        if !run.isRunning { run.children.reportEnd(toJoiner: caller) }
    }

    func reportEndToJoiners() { joiners.forEach(run.children.reportEnd(toJoiner:)) }
}
