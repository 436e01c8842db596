import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension ExecutionMachine { package var deliveries: Deliveries { Deliveries(engine: self) } }

/// Delivers the messages between runs. A message stays in the state of its sender until the entry that delivers it: in the
/// same step the receiver has it and the sender has lost it, so that it arrives once. For a receiver in another shard
/// these are two entries, which `RemoteKinds` has.
package struct Deliveries {
    let engine: ExecutionMachine

    /// Messages that one entry delivers; the leader proposes further entries at once. So an entry stays short, however
    /// many children a workflow has.
    static let deliveryCountMax = 256

    func deliver(_ change: inout Change) {
        var left = Self.deliveryCountMax
        var separated: LogIndex = 0
        while left > 0, let index = change.senders.popFirst() {
            // The cluster delivers a message, in whichever entry, and perhaps to a namespace that must not learn the caller.
            change.principal = []
            guard let sender = engine.cache[index] else { continue }
            // The caller of a Nexus operation may be in another namespace. Its own entry delivers its messages.
            if sender.namespace !== engine.scope { continue }
            passTurns(of: sender, &change)
            guard let message = sender.state.outbox.first else { continue }
            if engine.objects.awaitsShards(for: sender) {
                if sender.state.outboxMilliseconds <= change.now {
                    engine.update(sender, &change) { $0.outbox.postpone($1) }
                }
                continue
            }
            if divertsToOtherShards(message, of: sender, &separated, &change) { continue }
            // An entry begins one run at most, which is known by the entry's index.
            if case .startChild = message.content, engine.cache[change.index] != nil { continue }
            if sender.state.outboxMilliseconds > change.now || sender.isHeld || sender.outbox.awaitsTurn(for: message) {
                continue
            }
            if engine.rules.readsStore, let content = message.content,
                !sender.outbox.names(for: content).allSatisfy(change.receivers.contains)
            {
                continue
            }
            if mustWait(message, of: sender, at: change.now) || waitsForRelease(message, of: sender) {
                reached("a message waits for a held run, a protected task or limits")
                engine.update(sender, &change) { $0.outbox.postpone($1) }
                continue
            }
            if let id = idToLookUp(for: message) {
                guard let former = change.former, engine.rules.isSame(former.workflowID, id),
                    former.knownIndex >= engine.newestForgotten
                else {
                    continue
                }
            }
            left -= 1
            engine.update(sender, &change) { run, _ in
                run.outbox.removeFirst()
            }
            deliver(message, from: sender, &change)
        }
    }

    private func mustWait(_ message: OutgoingMessage, of sender: Execution, at now: Int64) -> Bool {
        if case .startChild(let child) = message.content { return mustWait(child) }
        if case .childEnd(let end) = message.content {
            return engine.lookUp(.index(end.run))?.room.delays(end, engine.rules) == true
        }
        guard case .signal(let signal) = message.content else { return false }
        return mustWait(signal, of: sender.asSender(of: message), sender.reset.awaitedFamily, at: now)
    }

    func mustWait(_ child: Temporal.StartChildWorkflowExecutionCommandAttributes) -> Bool {
        engine.scope.awaitsLimits || engine.objects.delays(child) || engine.availability.lacksKey(for: child)
    }

    /// A signal waits for the end of a protected task, for room in a full history, and for the rest of the repair that has reset its sender.
    func mustWait(
        _ signal: Temporal.SignalExternalWorkflowExecutionCommandAttributes, of sender: ParentExecution,
        _ family: AwaitedFamily?, at now: Int64
    ) -> Bool {
        guard let receiver = receiver(signal.execution, childOnly: signal.childWorkflowOnly, of: sender) else {
            return false
        }
        return receiver.workflowTask.isProtected || receiver.room.isFull(engine.rules)
            || family?.awaits(receiver, at: now) == true
    }

    /// Below level 7: the workflow id of a child that waits until an entry says which run the id had last.
    private func idToLookUp(for message: OutgoingMessage) -> String? {
        guard case .startChild(let child)? = message.content,
            engine.starts.needsFormerRun(child.workflowID, child.workflowIDReusePolicy)
        else { return nil }
        return child.workflowID
    }

    private func deliver(
        _ message: OutgoingMessage, from sender: Execution, _ change: inout Change
    ) {
        switch message.content {
        case .startChild(let child): start(child, message, for: sender, &change)
        case .signal(let signal):
            report(deliver(signal, from: sender.asSender(of: message), &change), to: message, of: sender, &change)
        case .cancel(let cancel):
            report(deliver(cancel, from: sender.asSender(of: message), &change), to: message, of: sender, &change)
        case .childEnd(let end):
            guard let parent = engine.lookUp(.index(end.run)), let attributes = end.event.attributes else { return }
            engine.update(parent, &change) { $0.children.didEnd(attributes, &$1) }
        case .parentClosed(let closed): deliver(closed, from: sender.asSender(of: message), &change)
        case .completion(let completion): deliver(completion, from: sender, &change)
        case .loan(let loan): deliver(loan, from: sender, &change)
        case .adoption(let adoption): engine.resets.deliver(adoption, from: sender, &change)
        case .expiryQuestion(let caller):
            report(CallerPart.answer(for: caller, in: engine, at: change.now), to: message, of: sender, &change)
        case .callNotice(let notice): CallerPart.take(notice: notice, isOfSaga: false, in: engine, &change)
        case .sagaNotice(let notice): CallerPart.take(notice: notice, isOfSaga: true, in: engine, &change)
        case .scheduleOrder, .scheduleReport, .childConfirmed, nil: return
        }
    }

    func isParent(_ run: Execution, of child: Execution) -> Bool { child.localParent == run.id.index }

    // MARK: - Children

    private func start(
        _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ message: OutgoingMessage,
        for parent: Execution, _ change: inout Change
    ) {
        if let runID = importedChild(child.workflowID, message, of: parent)?.state.firstRunID {
            engine.update(parent, &change) { $0.children.didFind(runID, child, message.initiatedEventID, &$1) }
            return
        }
        guard parent.isRunning || child.parentClosePolicy == .abandon else {
            reached("a child's start is dropped because its parent has ended")
            return
        }
        let answer = start(child, message, for: parent.asSender(of: message), parent.request.priority, nil, &change)
        report(answer, to: message, of: parent, &change)
    }

    /// - Parameter inherited: only from a parent in another shard.
    func start(
        _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ message: OutgoingMessage,
        for parent: ParentExecution, _ parentPriority: [UInt8], _ inherited: RunVersioning?, _ change: inout Change
    ) -> MessageAnswer {
        guard isKnown(child.namespace) else { return MessageAnswer(outcome: .namespaceNotFound) }
        // After a reset nobody says any more which function it is.
        let needsFunction = engine.formerRuns?.takesStarts != true && child.taskQueue?.name == Execution.functionQueue
        if needsFunction, message.function == nil { return MessageAnswer(outcome: .notFound) }
        var request = child.request
        request.requestID = "\(parent.execution.runID)/\(parent.initiatedEventID)"
        request.userMetadata = message.userMetadata
        let isCall = engine.objects.isCall(request)
        if !isCall, let answer = join(request, for: parent, &change) { return answer }
        if isCall || engine.rules.delaysChildren && !change.injectedBugs.contains(.ignoresDelaysOfChildren) {
            guard request.takeDelayFromHeader(engine.rules) else { return MessageAnswer(outcome: .refused) }
        }
        guard let first = isCall ? firstInput(ofCall: request, by: parent) : [] else {
            return MessageAnswer(outcome: .alreadyExists)
        }
        if !isCall, request.priority.isEmpty || engine.rules.obeysAllFields {
            request.priority = Temporal.Priority.merge(request.priority, into: parentPriority)
        }
        let start = ExecutionCommand.Start(
            runID: change.makeRunID(parent.execution.runID + "child \(parent.initiatedEventID)"), request: request,
            parent: parent, former: change.former, function: message.function, inherited: inherited)
        do { _ = try engine.starts.versioning(for: start) } catch { return MessageAnswer(outcome: .invalidOverride) }
        do {
            if case .started(_, let runID, _, _) = try engine.starts.apply(start, &change) {
                return MessageAnswer(outcome: .done, runID: runID, firstInput: first)
            }
        } catch .alreadyStarted, .alreadyEnded, .otherStart, .removedID {
            return MessageAnswer(outcome: .alreadyExists)
        } catch {}
        return MessageAnswer(outcome: engine.rules.namesRefusalsOfChildren ? .refused : .alreadyExists)
    }

    func deliver(_ closed: ParentClosed, from parent: ParentExecution, _ change: inout Change) {
        if closed.policy == .abandon, change.rules.joinsChildren {
            return remove(joiner: parent, of: closed.child, &change)
        }
        guard let child = current(closed.child), child.isRunning, isParent(parent, of: child) else {
            reached("a parent close policy finds its child ended or taken over")
            return
        }
        if closed.policy == .requestCancel, !child.awaitsParent {
            engine.update(child, &change) {
                $0.requestCancel(.init(identity: ExecutionMachine.identity), &$1, from: parent.execution)
            }
        } else {
            engine.update(child, &change) { $0.terminate(because: ParentClosed.reason, &$1) }
        }
    }

    /// No workflow reaches into another namespace.
    private func isKnown(_ namespace: String) -> Bool { namespace.isEmpty || namespace.isExactly(engine.scope.name) }

    /// The run that continues with the chain in which `execution` is.
    func current(_ execution: Temporal.WorkflowExecution?) -> Execution? {
        guard let execution, let newest = engine.lookUp(workflowID: execution.workflowID) else { return nil }
        if execution.runID.isEmpty || newest.state.firstRunID == execution.runID { return newest }
        return engine.lookUp(workflowID: execution.workflowID, runID: execution.runID)
    }

    // MARK: - Other workflows

    /// As with Temporal, a workflow cannot send to itself.
    private func receiver(
        _ execution: Temporal.WorkflowExecution?, childOnly: Bool, of sender: ParentExecution
    ) -> Execution? {
        guard let execution, !engine.rules.isSame(execution.workflowID, sender.execution.workflowID) else { return nil }
        if childOnly { return current(execution).flatMap { isParent(sender, of: $0) ? $0 : nil } }
        if !execution.runID.isEmpty, let newest = engine.lookUp(workflowID: execution.workflowID),
            newest.reset.continues(runID: execution.runID)
        {
            return newest
        }
        return engine.lookUp(workflowID: execution.workflowID, runID: execution.runID)
    }

    func deliver(
        _ signal: Temporal.SignalExternalWorkflowExecutionCommandAttributes, from sender: ParentExecution,
        _ change: inout Change
    ) -> MessageAnswer {
        guard isKnown(signal.namespace) else { return MessageAnswer(outcome: .namespaceNotFound) }
        guard let receiver = receiver(signal.execution, childOnly: signal.childWorkflowOnly, of: sender),
            receiver.isRunning, !receiver.call.refuses(signal: signal.signalName)
        else { return MessageAnswer(outcome: .notFound) }
        let event = Temporal.WorkflowExecutionSignaledEventAttributes(
            signalName: signal.signalName, input: signal.input, identity: ExecutionMachine.identity,
            header: signal.header,
            externalWorkflowExecution: sender.execution)
        engine.update(receiver, &change) { $0.record(.workflowExecutionSignaledEventAttributes(event), &$1) }
        return MessageAnswer(outcome: .done)
    }

    /// To cancel what has ended is no mistake.
    func deliver(
        _ cancel: Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes, from sender: ParentExecution,
        _ change: inout Change
    ) -> MessageAnswer {
        guard isKnown(cancel.namespace) else { return MessageAnswer(outcome: .namespaceNotFound) }
        guard let receiver = receiver(cancel.execution, childOnly: cancel.childWorkflowOnly, of: sender) else {
            return MessageAnswer(outcome: .notFound)
        }
        if receiver.isRunning {
            let request = Temporal.RequestCancelWorkflowExecutionRequest(
                identity: ExecutionMachine.identity, reason: cancel.reason)
            engine.update(receiver, &change) {
                $0.requestCancel(request, &$1, from: sender.execution, initiatedEventID: sender.initiatedEventID)
            }
        } else if receiver.state.parent?.execution.workflowID.isExactly(sender.execution.workflowID) != true {
            // The request of a parent is in its history, where the repair of the family finds it.
            receiver.reset.noteCancellation(afterEndIn: engine, &change)
        }
        return MessageAnswer(outcome: .done)
    }

    // MARK: - Answers

    /// Puts the answer into the history of the sender.
    func report(_ answer: MessageAnswer, to message: OutgoingMessage, of sender: Execution, _ change: inout Change) {
        if case .expiryQuestion(let caller)? = message.content {
            return engine.update(sender, &change) { $0.call.hear(answer, from: caller, at: $1.now) }
        }
        if !sender.isRunning, change.rules.keepsLocalAnswers, sender.outbox.foreignHash(of: message.content) == nil,
            let event = event(for: answer, to: message)
        {
            engine.update(sender, &change) { $0.buffer(event, $1) }
        }
        if case .startChild(let child)? = message.content, answer.outcome == .done {
            engine.update(sender, &change) { $0.children.didStart(answer, child, message.initiatedEventID, &$1) }
        } else if sender.isRunning, let event = event(for: answer, to: message) {
            engine.update(sender, &change) { sender, change in
                sender.record(event, &change)
                guard case .startChildWorkflowExecutionFailedEventAttributes(let failed) = event else { return }
                sender.swift.stallIfRefused(failed, change)
            }
        }
    }

    func event(for answer: MessageAnswer, to message: OutgoingMessage) -> EventAttributes? {
        let (namespace, initiatedID, outcome) = (engine.scope.name, message.initiatedEventID, answer.outcome)
        return switch message.content {
        case .startChild(let child) where outcome == .done:
            child.startedEvent(answer, initiatedID, in: namespace)
        case .startChild(let child):
            .startChildWorkflowExecutionFailed(
                namespace: namespace, workflowID: child.workflowID, workflowType: child.workflowType,
                cause: outcome.causeForChild, control: child.control, initiatedEventID: initiatedID)
        case .signal(let signal) where outcome == .done:
            .externalWorkflowExecutionSignaled(
                initiatedEventID: initiatedID, namespace: namespace, workflowExecution: signal.execution,
                control: signal.control)
        case .signal(let signal):
            .signalExternalWorkflowExecutionFailed(
                cause: outcome == .notFound ? .externalWorkflowExecutionNotFound : .namespaceNotFound,
                namespace: namespace, workflowExecution: signal.execution, initiatedEventID: initiatedID,
                control: signal.control)
        case .cancel(let cancel) where outcome == .done:
            .externalWorkflowExecutionCancelRequested(
                initiatedEventID: initiatedID, namespace: namespace, workflowExecution: cancel.execution)
        case .cancel(let cancel):
            .requestCancelExternalWorkflowExecutionFailed(
                cause: outcome == .notFound ? .externalWorkflowExecutionNotFound : .namespaceNotFound,
                namespace: namespace, workflowExecution: cancel.execution, initiatedEventID: initiatedID,
                control: cancel.control)
        default: nil
        }
    }
}

extension MessageOutcome {
    fileprivate var causeForChild: Temporal.StartChildWorkflowExecutionFailedCause {
        switch self {
        case .namespaceNotFound: .namespaceNotFound
        case .alreadyExists: .workflowAlreadyExists
        case .invalidOverride: .invalidVersioningOverride
        default: .unspecified
        }
    }
}

extension ParentClosed {
    /// The reason of the child's termination, as Temporal's server writes it.
    package static let reason = "by parent close policy"
}
