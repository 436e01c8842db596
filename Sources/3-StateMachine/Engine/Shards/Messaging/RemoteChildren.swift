import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A parent may end while the start of its child is on the way to another shard. So the child gets no task until the parent has
// recorded its start and confirmed it. A parent that has ended first terminates it instead (Tests/Models/child_start.pml).
extension Execution {
    /// Signals and updates do not end this wait, and a retry inherits it.
    package var awaitsParent: Bool { state.parent?.isUnconfirmed == true }

    /// Nil unless the run waits for its parent, or for the answer to a message of its code.
    func waitForOtherShard(in queue: String) -> Wait? {
        if awaitsParent, let parent = state.parent {
            return Wait(
                kind: .otherShard, queue: queue, cause: Wait.parent, sinceMilliseconds: state.startedMilliseconds,
                name: parent.execution.workflowID)
        }
        return outbox.remote.first { $0.message.initiatedEventID > 0 && $0.madeMilliseconds > 0 }.map {
            Wait(
                kind: .otherShard, queue: queue, cause: Wait.message, sinceMilliseconds: $0.madeMilliseconds,
                name: $0.receiverID)
        }
    }
}

extension OutboxPart {
    /// The other shard has answered the start of a child. The parent may have been reset or have ended meanwhile.
    func conclude(
        start remote: RemoteMessage, of child: Temporal.StartChildWorkflowExecutionCommandAttributes, at place: Int,
        _ answer: MessageAnswer, _ change: inout Change
    ) {
        completeAdoptions(ofChild: remote.message.initiatedEventID, answer)
        guard !answer.runID.isEmpty, !answer.isJoined else { return }
        let execution = Temporal.WorkflowExecution(workflowID: child.workflowID, runID: answer.runID)
        if run.isRunning || child.parentClosePolicy == .abandon {
            guard remote.sender.isUnconfirmed, !remote.isHandedOver else { return }
            insertRemote(.childConfirmed(execution), after: remote, at: place, &change)
        } else if !change.injectedBugs.contains(.missesLateChildren) {
            reached("a child in another shard starts after its parent's end")
            send(.parentClosed(.init(child: execution, policy: child.parentClosePolicy)))
        }
    }
}

extension Deliveries {
    func confirm(_ execution: Temporal.WorkflowExecution, _ change: inout Change) {
        guard let child = current(execution), child.awaitsParent else { return }
        engine.update(child, &change) { child, change in
            child.state.parent?.isUnconfirmed = false
            child.workflowTask.schedule(&change)
        }
    }
}
