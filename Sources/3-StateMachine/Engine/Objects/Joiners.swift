import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A workflow that starts a call whose id exists gets that call as its child. Only the call's parent can cancel it.
extension CallPart {
    /// Workflows that await one call besides its parent. A further one cannot start it.
    static let joinerCountMax = 1_000

    var hasRoomForJoiner: Bool { !run.isRunning || joiners.count < Self.joinerCountMax }
    package var joiners: [ParentExecution] { run.state.objectCall?.joiners ?? [] }

    /// The caller gets the end of the call, at once if it has ended. A later run of a caller's workflow takes its place.
    func join(_ caller: ParentExecution, _ change: inout Change) {
        func isReplaced(_ known: ParentExecution) -> Bool {
            known.execution.workflowID.isExactly(caller.execution.workflowID)
                && (known.run < caller.run
                    || known.run == caller.run && known.initiatedEventID == caller.initiatedEventID)
        }
        run.state.objectCall?.joiners.removeAll(where: isReplaced)
        if let parent = run.state.parent, isReplaced(parent) {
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
        if !run.isRunning { reportEnd(to: caller) }
    }

    func reportEndToJoiners() { joiners.forEach(reportEnd) }

    private func reportEnd(to caller: ParentExecution) {
        guard let end = run.history.last.flatMap({ run.children.childEnd($0, caller.initiatedEventID) }) else { return }
        let event = Temporal.HistoryEvent(eventType: end.eventType, attributes: end)
        run.outbox.send(.childEnd(.init(run: caller.run, event: event, joinerID: caller.execution.workflowID)))
    }
}
