import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The address of a message.
enum MessageReceiver {
    case workflow(String)
    /// The shard itself that has the hash. That of the home is 0.
    case hash(UInt64)
}

// What each kind of message does when it crosses groups: where it goes, what its receiver does, and what its sender does then.
extension OutboxPart {
    /// Nil: the message stays in this group.
    func receiver(of content: OutgoingMessage.Content) -> MessageReceiver? {
        switch content {
        case .startChild(let child): .workflow(child.workflowID)
        case .signal(let signal): .workflow(signal.execution?.workflowID ?? "")
        case .cancel(let cancel): .workflow(cancel.workflowID)
        case .childEnd(let end) where !end.joinerID.isEmpty: .workflow(end.joinerID)
        case .childEnd(let end):
            run.children.isLoss(end) ? nil : run.state.parent.map { .workflow($0.execution.workflowID) }
        case .parentClosed(let closed): .workflow(closed.child.workflowID)
        case .childConfirmed(let child): .workflow(child.workflowID)
        case .scheduleOrder(let order): .workflow(order.workflowID)
        case .scheduleReport: .hash(0)
        case .adoption(let adoption): .workflow(adoption.child.execution.workflowID)
        case .loan(let loan): .workflow(loan.workflowID)
        case .expiryQuestion(let caller): .workflow(caller.workflowID)
        case .callNotice(let parent), .sagaNotice(let parent): .workflow(parent.execution.workflowID)
        case .completion: nil
        }
    }
}

extension RemoteMessage {
    /// The runs that `act` looks up, besides the newest one of `receiverID`.
    var otherReceivers: [RunName] {
        func name(_ runID: String?) -> [RunName] { runID.flatMap { $0.isEmpty ? nil : [.runID(UTF8Key($0))] } ?? [] }
        return switch message.content {
        case .signal(let signal): name(signal.execution?.runID)
        case .cancel(let cancel): name(cancel.runID)
        case .childEnd(let end): [.index(end.run)]
        case .parentClosed(let closed): name(closed.child.runID)
        case .childConfirmed(let child): name(child.runID)
        case .adoption(let adoption): name(adoption.runID)
        case .expiryQuestion(let caller): name(caller.runID)
        case .callNotice(let parent), .sagaNotice(let parent): name(parent.execution.runID)
        case .loan(let loan) where loan.step == .repay: [.index(loan.run)]
        default: []
        }
    }
}

extension Deliveries {
    /// The receiver's half, which runs once. Nil: the message has to wait, and has changed nothing.
    func act(on remote: RemoteMessage, _ change: inout Change) -> MessageAnswer? {
        switch remote.message.content {
        case .startChild(let child): return mustWait(child) ? nil : start(child, remote, &change)
        case .signal(let signal):
            if mustWait(signal, of: remote.sender, remote.awaitedFamily, at: change.now) { return nil }
            return deliver(signal, from: remote.sender, &change)
        case .cancel(let cancel): return deliver(cancel, from: remote.sender, &change)
        case .childEnd(let end): return deliver(end, remote, &change)
        case .parentClosed(let closed): deliver(closed, from: remote.sender, &change)
        case .childConfirmed(let child): confirm(child, &change)
        case .scheduleOrder(let order):
            return obey(order, owner: remote.message.function, &change).map { MessageAnswer(outcome: .done, order: $0) }
        case .scheduleReport(let report):
            engine.scheduler?.didHear(report, in: engine.scope.number, at: change.now)
            engine.changedIndex = change.index
        case .adoption(let adoption): return engine.resets.act(on: adoption, by: remote.sender, &change)
        case .loan(let loan): return act(on: loan, from: remote.sender, &change)
        case .expiryQuestion(let caller): return CallerPart.answer(for: caller, in: engine, at: change.now)
        case .callNotice(let notice): CallerPart.take(notice: notice, isOfSaga: false, in: engine, &change)
        case .sagaNotice(let notice): CallerPart.take(notice: notice, isOfSaga: true, in: engine, &change)
        case .completion, nil: break
        }
        return MessageAnswer(outcome: .done)
    }

    /// The half of a run that has sent the message, which runs once. The message has just left `place` of its remote ones.
    func conclude(
        _ remote: RemoteMessage, at place: Int, of sender: Execution, _ answer: MessageAnswer, _ change: inout Change
    ) {
        if sender.outbox.isEcho(remote) {
            return engine.update(sender, &change) { $0.outbox.conclude(echo: remote, at: place, answer, &$1) }
        }
        // The history of an ended run is complete. It keeps the event all the same, or a reset would send the message again.
        if !sender.isRunning, !remote.onlyFindsChild, let event = event(for: answer, to: remote.message) {
            engine.update(sender, &change) { $0.buffer(event, $1) }
        }
        switch remote.message.content {
        case .startChild(let child):
            engine.update(sender, &change) {
                $0.outbox.conclude(start: remote, of: child, at: place, answer, &$1)
            }
            report(answer, to: remote.message, of: sender, &change)
        case .loan(let loan): conclude(loan, of: sender, answer, &change)
        case .adoption where answer.outcome == .continued:
            engine.update(sender, &change) { $0.outbox.continueAdoption(remote, at: place, answer, &$1) }
        default: report(answer, to: remote.message, of: sender, &change)
        }
    }

    private func start(
        _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ remote: RemoteMessage, _ change: inout Change
    ) -> MessageAnswer {
        if remote.isSenderImported, let begun = engine.lookUp(workflowID: child.workflowID),
            let link = begun.state.parent, link.execution.runID == remote.sender.execution.runID,
            link.initiatedEventID == remote.sender.initiatedEventID
        {
            engine.resets.link(begun, to: remote.sender.run, initiatedBy: link.initiatedEventID, &change)
            return MessageAnswer(outcome: .done, runID: begun.state.firstRunID)
        }
        if let answer = adoptForgotten(child, by: remote.sender, &change) { return answer }
        guard !remote.onlyFindsChild else { return MessageAnswer(outcome: .notFound) }
        return start(child, remote.message, for: remote.sender, remote.priority, remote.versioning, &change)
    }

    private func deliver(_ end: ChildEnd, _ remote: RemoteMessage, _ change: inout Change) -> MessageAnswer? {
        guard let attributes = end.event.attributes, let initiatedID = attributes.endedChild,
            let parent = parent(for: end, remote), parent.isRunning
        else { return isBeingAdopted(senderOf: remote) ? nil : MessageAnswer(outcome: .notFound) }
        // After a rewind, the event may have initiated another child.
        if change.rules.findsForgottenChildren, let index = parent.children.childIndex(ofEvent: initiatedID),
            !parent.children.open[index].execution.workflowID.isExactly(remote.sender.execution.workflowID)
        {
            return MessageAnswer(outcome: .notFound)
        }
        // Workers expect the answers to the start and to a cancellation before the end.
        let isEarly = parent.outbox.remote.contains {
            if case .cancel = $0.message.content { return $0.key.receiverHash == remote.key.senderHash }
            return $0.message.initiatedEventID == initiatedID
        }
        if isEarly, !change.injectedBugs.contains(.childEndOvertakesStart) { return nil }
        if parent.room.delays(end, change.rules) { return nil }
        engine.update(parent, &change) { $0.children.didEnd(attributes, &$1) }
        return MessageAnswer(outcome: .done)
    }

    /// A deleted or expired run exists only while it has messages. So its end stays unanswered until the adoption has found it.
    private func isBeingAdopted(senderOf remote: RemoteMessage) -> Bool {
        guard let newest = engine.lookUp(workflowID: remote.receiverID), newest.isRunning else { return false }
        return newest.state.undeliveredMessages.contains {
            guard case .adoption(let adoption)? = $0.content else { return false }
            return adoption.child.execution.workflowID.isExactly(remote.sender.execution.workflowID)
        }
    }

    /// An imported child may know only the workflow id of its parent.
    private func parent(for end: ChildEnd, _ remote: RemoteMessage) -> Execution? {
        guard end.run == 0 else {
            return engine.lookUp(.index(end.run)).flatMap {
                engine.isRun($0, of: remote.receiverID, in: engine.scope.number) ? $0 : nil
            }
        }
        return engine.lookUp(workflowID: remote.receiverID).flatMap { parent in
            parent.children.open.contains { $0.execution.runID == remote.firstRunID } ? parent : nil
        }
    }
}
