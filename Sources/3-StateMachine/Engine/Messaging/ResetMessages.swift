import RaftoralEngineMessages
import RaftoralTemporalMessages

extension OutboxPart {
    func remove(initiatedBy eventID: Int64) -> OutgoingMessage? {
        guard let index = messages.firstIndex(where: { $0.initiatedEventID == eventID }) else { return nil }
        run.outboxMemory.byteCount -= messages[index].byteCount
        return run.state.outbox.remove(at: index)
    }

    func dropReportsOfEnd() {
        run.state.outbox.removeAll {
            switch $0.content {
            case .childEnd, .scheduleReport: true
            default: false
            }
        }
        measure()
    }

    func replay(_ past: PastEvent) {
        // The end of a child may reach the run of a reset without its start.
        if let answered = past.attributes.answeredMessage ?? (past.isImport ? past.attributes.endedChild : nil) {
            run.state.outbox.removeAll { $0.initiatedEventID == answered }
        }
        if let message = OutgoingMessage(initiatedBy: past.event) { run.state.outbox.append(message) }
    }

    func pass(toSuccessor next: Successor, _ change: borrowing Change) {
        if !remote.isEmpty, !change.rules.ordersMessagesOfRuns { passEchoes(to: &next.state) }
    }

    func obstacle(to move: Move) -> Move.Obstacle? {
        // No export has the messages of an ended run.
        if move.parent?.outbox.messages.contains(where: { if case .parentClosed = $0.content { true } else { false } })
            == true
        {
            return .busy("has a parent that is applying its close policies")
        }
        // No history says whether an unanswered message has acted.
        return Set(move.command.blockedMessages).isSuperset(of: remote.map(\.key.id)) && !awaitsRemoteTurn
            ? nil : .unansweredMessage
    }

    /// The undelivered messages from before the reset point move to the new run.
    func yield(toReset next: ResetRun) {
        passRemote(toReset: &next.state)
        next.state.outbox = next.state.outbox.map { remove(initiatedBy: $0.initiatedEventID) ?? $0 }
    }

    func pass(toReset next: ResetRun, _ change: borrowing Change) throws(ExecutionRejection) {
        if change.rules.ordersMessagesOfRuns { try requireOrder(inReset: next) }
        if change.rules.resetsSendMessagesOnce { try requireOwnMessages(inReset: next) }
    }

    /// An earlier reset of this run has taken its undelivered messages. Only that reset's run knows whether they have arrived.
    private func requireOwnMessages(inReset next: ResetRun) throws(ExecutionRejection) {
        guard !run.state.resetRunID.isEmpty, !next.state.outbox.isEmpty else { return }
        var unknown = Set(next.state.outbox.map(\.initiatedEventID))
        unknown.subtract(messages.map(\.initiatedEventID) + remote.map(\.message.initiatedEventID))
        unknown.subtract(lateAnswers.compactMap(\.answeredMessage))
        for id in 1...run.history.count {
            if let answered = run.history[id]?.answeredMessage { unknown.remove(answered) }
        }
        guard let first = unknown.min() else { return }
        throw .precondition(
            "an earlier reset of this run of workflow '\(run.request.workflowID)' may have sent the child or message of event \(first), "
                + "and this one would send it again: reset the newest run instead")
    }
}

extension OutgoingMessage {
    /// Nil: the event asks nothing of another run.
    fileprivate init?(initiatedBy event: Temporal.HistoryEvent) {
        self.init(initiatedEventID: event.eventID, userMetadata: event.userMetadata)
        switch event.attributes {
        case .startChildWorkflowExecutionInitiatedEventAttributes(let asked):
            let command = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: asked.workflowID, workflowType: asked.workflowType, taskQueue: asked.taskQueue,
                input: asked.input, workflowExecutionTimeout: asked.workflowExecutionTimeout,
                workflowRunTimeout: asked.workflowRunTimeout, workflowTaskTimeout: asked.workflowTaskTimeout,
                parentClosePolicy: asked.parentClosePolicy, control: asked.control,
                workflowIDReusePolicy: asked.workflowIDReusePolicy, retryPolicy: asked.retryPolicy,
                cronSchedule: asked.cronSchedule, header: asked.header, memo: asked.memo,
                searchAttributes: asked.searchAttributes, priority: asked.priority,
                versioningOverride: asked.versioningOverride)
            content = .startChild(command)
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let asked):
            content = .signal(
                .init(
                    execution: asked.workflowExecution, signalName: asked.signalName, input: asked.input,
                    control: asked.control, childWorkflowOnly: asked.childWorkflowOnly, header: asked.header))
        case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let asked):
            content = .cancel(
                .init(
                    workflowID: asked.workflowExecution?.workflowID ?? "", runID: asked.workflowExecution?.runID ?? "",
                    control: asked.control, childWorkflowOnly: asked.childWorkflowOnly, reason: asked.reason))
        default: return nil
        }
    }
}
