import RaftoralEngineMessages
import RaftoralTemporalMessages

extension ExecutionMachine { package var deliveries: Deliveries { Deliveries(engine: self) } }

/// Delivers the messages between runs. A message stays in the state of its sender until the entry that delivers it: in the
/// same step the receiver has it and the sender has lost it, so that it arrives once.
package struct Deliveries {
    let engine: ExecutionMachine

    /// Messages that one entry delivers; the leader proposes further entries at once. So an entry stays short, however
    /// many children a workflow has.
    static let deliveryCountMax = 256

    func deliver(_ change: inout Change) {
        var left = Self.deliveryCountMax
        while left > 0, let index = change.senders.popFirst() {
            // The cluster delivers a message, in whichever entry, and perhaps to a namespace that must not learn the caller.
            change.principal = []
            guard let sender = engine.cache[index], let message = sender.state.outbox.first else { continue }
            // The caller of a Nexus operation may be in another namespace. Its own entry delivers its messages.
            if sender.namespace !== engine.scope { continue }
            // An entry begins one run at most, which is known by the entry's index.
            if case .startChild = message.content, engine.cache[change.index] != nil { continue }
            if sender.state.outboxMilliseconds > change.now || sender.isHeld { continue }
            if engine.rules.readsStore, let content = message.content,
                !sender.outbox.names(for: content).allSatisfy(change.receivers.contains)
            {
                continue
            }
            if mustWait(message, of: sender) || waitsForRelease(message, of: sender) {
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

    /// A signal waits for the end of a protected task.
    private func mustWait(_ message: OutgoingMessage, of sender: Execution) -> Bool {
        guard case .signal(let signal) = message.content else { return false }
        return receiver(signal.execution, childOnly: signal.childWorkflowOnly, of: sender)?.workflowTask.isProtected
            == true
    }

    /// Below level 7: the workflow id of a child that waits until an entry says which run the id had last.
    package func idToLookUp(for message: OutgoingMessage) -> String? {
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
        case .signal(let signal): deliver(signal, message, from: sender, &change)
        case .cancel(let cancel): deliver(cancel, message, from: sender, &change)
        case .childEnd(let end):
            guard let parent = engine.lookUp(.index(end.run)), let attributes = end.event.attributes else { return }
            engine.update(parent, &change) { $0.children.didEnd(attributes, &$1) }
        case .parentClosed(let closed): deliver(closed, from: sender, &change)
        case .completion(let completion): deliver(completion, from: sender, &change)
        case .loan(let loan): deliver(loan, from: sender, &change)
        case .adoption(let adoption): engine.resets.deliver(adoption, from: sender, &change)
        case nil: return
        }
    }

    func isParent(_ run: Execution, of child: Execution) -> Bool { child.state.parent?.run == run.id.index }

    // MARK: - Children

    private func start(
        _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ message: OutgoingMessage,
        for parent: Execution, _ change: inout Change
    ) {
        if let runID = importedChild(child.workflowID, message, of: parent)?.state.firstRunID {
            engine.update(parent, &change) { $0.children.didFind(runID, child, message.initiatedEventID, &$1) }
            return
        }
        guard parent.isRunning || child.parentClosePolicy == .abandon else { return }
        func refuse(_ cause: Temporal.StartChildWorkflowExecutionFailedCause) {
            report(
                .startChildWorkflowExecutionFailed(
                    namespace: engine.scope.name, workflowID: child.workflowID, workflowType: child.workflowType,
                    cause: cause, control: child.control, initiatedEventID: message.initiatedEventID), to: parent,
                &change)
        }
        guard isKnown(child.namespace) else { return refuse(.namespaceNotFound) }
        // After a reset nobody says any more which function it is.
        let needsFunction = engine.formerRuns?.takesStarts != true && child.taskQueue?.name == Execution.functionQueue
        if needsFunction, message.function == nil { return refuse(.unspecified) }
        var request = child.request
        request.requestID = "\(parent.state.runID)/\(message.initiatedEventID)"
        request.userMetadata = message.userMetadata
        if request.priority.isEmpty || engine.rules.obeysAllFields {
            request.priority = Temporal.Priority.merge(request.priority, into: parent.request.priority)
        }
        let relation = ParentExecution(
            run: parent.id.index, initiatedEventID: message.initiatedEventID, execution: parent.execution,
            root: parent.root, slots: parent.slot.slotsForChildren)
        let start = ExecutionCommand.Start(
            runID: parent.makeRunID("child \(message.initiatedEventID)", change), request: request, parent: relation,
            former: change.former, function: message.function)
        do { _ = try engine.versioning(for: start) } catch { return refuse(.invalidVersioningOverride) }
        guard case .started(_, let runID, _, _)? = try? engine.starts.apply(start, &change) else {
            return refuse(.workflowAlreadyExists)
        }
        engine.update(parent, &change) { $0.children.didStart(runID, child, message.initiatedEventID, &$1) }
    }

    private func deliver(_ closed: ParentClosed, from parent: Execution, _ change: inout Change) {
        guard let child = current(closed.child), child.isRunning, isParent(parent, of: child) else {
            return
        }
        if closed.policy == .requestCancel {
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
    private func current(_ execution: Temporal.WorkflowExecution?) -> Execution? {
        guard let execution, let newest = engine.lookUp(workflowID: execution.workflowID) else { return nil }
        if execution.runID.isEmpty || newest.state.firstRunID == execution.runID { return newest }
        return engine.lookUp(workflowID: execution.workflowID, runID: execution.runID)
    }

    // MARK: - Other workflows

    /// As with Temporal, a workflow cannot send to itself.
    private func receiver(
        _ execution: Temporal.WorkflowExecution?, childOnly: Bool, of sender: Execution
    ) -> Execution? {
        guard let execution, !engine.rules.isSame(execution.workflowID, sender.request.workflowID) else { return nil }
        guard childOnly else { return engine.lookUp(workflowID: execution.workflowID, runID: execution.runID) }
        return current(execution).flatMap { isParent(sender, of: $0) ? $0 : nil }
    }

    private func deliver(
        _ signal: Temporal.SignalExternalWorkflowExecutionCommandAttributes, _ message: OutgoingMessage,
        from sender: Execution, _ change: inout Change
    ) {
        let isKnown = isKnown(signal.namespace)
        let receiver = isKnown ? receiver(signal.execution, childOnly: signal.childWorkflowOnly, of: sender) : nil
        guard let receiver, receiver.isRunning else {
            return report(
                .signalExternalWorkflowExecutionFailed(
                    cause: isKnown ? .externalWorkflowExecutionNotFound : .namespaceNotFound,
                    namespace: engine.scope.name, workflowExecution: signal.execution,
                    initiatedEventID: message.initiatedEventID, control: signal.control), to: sender, &change)
        }
        let event = Temporal.WorkflowExecutionSignaledEventAttributes(
            signalName: signal.signalName, input: signal.input, identity: ExecutionMachine.identity,
            header: signal.header,
            externalWorkflowExecution: sender.execution)
        engine.update(receiver, &change) { $0.record(.workflowExecutionSignaledEventAttributes(event), &$1) }
        report(
            .externalWorkflowExecutionSignaled(
                initiatedEventID: message.initiatedEventID, namespace: engine.scope.name,
                workflowExecution: signal.execution, control: signal.control), to: sender, &change)
    }

    /// To cancel what has ended is no mistake.
    private func deliver(
        _ cancel: Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes, _ message: OutgoingMessage,
        from sender: Execution, _ change: inout Change
    ) {
        let isKnown = isKnown(cancel.namespace)
        let receiver = isKnown ? receiver(cancel.execution, childOnly: cancel.childWorkflowOnly, of: sender) : nil
        guard let receiver else {
            return report(
                .requestCancelExternalWorkflowExecutionFailed(
                    cause: isKnown ? .externalWorkflowExecutionNotFound : .namespaceNotFound,
                    namespace: engine.scope.name, workflowExecution: cancel.execution,
                    initiatedEventID: message.initiatedEventID, control: cancel.control), to: sender, &change)
        }
        if receiver.isRunning {
            let request = Temporal.RequestCancelWorkflowExecutionRequest(
                identity: ExecutionMachine.identity, reason: cancel.reason)
            engine.update(receiver, &change) {
                $0.requestCancel(
                    request, &$1, from: sender.execution, initiatedEventID: message.initiatedEventID)
            }
        }
        report(
            .externalWorkflowExecutionCancelRequested(
                initiatedEventID: message.initiatedEventID, namespace: engine.scope.name,
                workflowExecution: cancel.execution), to: sender, &change)
    }

    private func report(_ event: EventAttributes, to sender: Execution, _ change: inout Change) {
        guard sender.isRunning else { return }
        engine.update(sender, &change) { $0.record(event, &$1) }
    }
}

extension ParentClosed {
    /// The reason of the child's termination, as Temporal's server writes it.
    package static let reason = "by parent close policy"
}
