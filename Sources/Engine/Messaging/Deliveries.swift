import RaftoralTemporalMessages

/// What runs tell each other. A message stands in the state of its sender until the entry of the log that delivers it: in the
/// same step the receiver has it and the sender has lost it, so that it arrives once.
extension ExecutionMachine {
    /// As many messages as one entry delivers; the leader has others follow at once. An entry takes no longer than that, however
    /// many children a workflow has.
    static let deliveryCountMax = 256

    func deliver(_ change: inout Change) {
        var left = Self.deliveryCountMax
        while left > 0, let index = change.senders.popFirst() {
            guard let sender = cache[index], let message = sender.state.outbox.first else { continue }
            // The caller of a Nexus operation may be in another namespace. Its own entry delivers its messages.
            if sender.space !== scope { continue }
            // An entry begins one run at most, which is known by the entry's index.
            if case .startChild = message.content, cache[change.index] != nil { continue }
            if sender.state.outboxMilliseconds > change.now { continue }
            if rules.readsStore, let content = message.content,
                !sender.names(for: content).allSatisfy(change.receivers.contains)
            {
                continue
            }
            if mustWait(message, of: sender) {
                update(sender, &change) { $0.putOffMessages($1) }
                continue
            }
            if let id = idToLookUp(for: message) {
                guard let former = change.former, rules.isSame(former.workflowID, id),
                    former.knownIndex >= newestForgotten
                else {
                    continue
                }
            }
            left -= 1
            update(sender, &change) { run, _ in
                run.removeFirstMessage()
                return .done
            }
            deliver(message, from: sender, &change)
        }
    }

    /// A signal waits for the end of a protected task.
    private func mustWait(_ message: OutgoingMessage, of sender: Execution) -> Bool {
        guard case .signal(let signal) = message.content else { return false }
        return receiver(signal.execution, childOnly: signal.childWorkflowOnly, of: sender)?.isTaskProtected == true
    }

    /// Below level 7: the workflow id of a child that waits until an entry says which run the id had last.
    public func idToLookUp(for message: OutgoingMessage) -> String? {
        guard case .startChild(let child)? = message.content,
            needsFormerRun(child.workflowID, child.workflowIDReusePolicy)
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
            guard let parent = lookUp(.index(end.run)), let attributes = end.event.attributes else { return }
            update(parent, &change) { run, change in
                run.childEnded(attributes, &change)
                return .done
            }
        case .parentClosed(let closed): deliver(closed, from: sender, &change)
        case .completion(let completion): deliver(completion, from: sender, &change)
        case .loan(let loan): deliver(loan, from: sender, &change)
        case .adoption(let adoption): deliver(adoption, from: sender, &change)
        case nil: return
        }
    }

    func isParent(_ run: Execution, of child: Execution) -> Bool { child.state.parent?.run == run.id.index }

    // MARK: - Children

    private func start(
        _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ message: OutgoingMessage,
        for parent: Execution, _ change: inout Change
    ) {
        guard parent.isRunning || child.parentClosePolicy == .abandon else { return }
        func refuse(_ cause: Temporal.StartChildWorkflowExecutionFailedCause) {
            report(
                .startChildWorkflowExecutionFailedEventAttributes(
                    Temporal.StartChildWorkflowExecutionFailedEventAttributes(
                        namespace: scope.name, workflowID: child.workflowID, workflowType: child.workflowType,
                        cause: cause, control: child.control, initiatedEventID: message.initiatedEventID)), to: parent,
                &change)
        }
        guard isKnown(child.namespace) else { return refuse(.namespaceNotFound) }
        // After a reset nobody says any more which function it is.
        let needsFunction = formerRuns?.takesStarts != true && child.taskQueue?.name == Execution.functionQueue
        if needsFunction, message.function == nil { return refuse(.unspecified) }
        var request = child.request
        request.requestID = "\(parent.state.runID)/\(message.initiatedEventID)"
        request.userMetadata = message.userMetadata
        if request.priority.isEmpty || rules.obeysAllFields {
            request.priority = Temporal.Priority.merge(request.priority, into: parent.request.priority)
        }
        let relation = ParentExecution(
            run: parent.id.index, initiatedEventID: message.initiatedEventID, execution: parent.execution,
            root: parent.root, slots: parent.slotsForChildren)
        let start = ExecutionCommand.Start(
            runID: parent.makeRunID("child \(message.initiatedEventID)", change), request: request, parent: relation,
            former: change.former, function: message.function)
        do { _ = try versioning(for: start) } catch { return refuse(.invalidVersioningOverride) }
        guard case .started(_, let runID, _, _)? = try? apply(start, &change) else {
            return refuse(.workflowAlreadyExists)
        }
        update(parent, &change) { run, change in
            run.childStarted(runID, child, message.initiatedEventID, &change)
            return .done
        }
    }

    private func deliver(_ closed: ParentClosed, from parent: Execution, _ change: inout Change) {
        guard let child = current(closed.child), child.isRunning, isParent(parent, of: child) else {
            return
        }
        if closed.policy == .requestCancel {
            update(child, &change) { $0.requestCancel(.init(identity: Self.identity), &$1, from: parent.execution) }
        } else {
            let request = Temporal.TerminateWorkflowExecutionRequest(
                reason: "by parent close policy", identity: Self.identity)
            update(child, &change) { $0.terminate(request, &$1) }
        }
    }

    /// No workflow reaches into another namespace.
    private func isKnown(_ namespace: String) -> Bool { namespace.isEmpty || namespace.isExactly(scope.name) }

    /// How the server calls itself in histories, as workers know it.
    static let identity = "history-service"

    /// The run that continues with the chain in which `execution` is.
    private func current(_ execution: Temporal.WorkflowExecution?) -> Execution? {
        guard let execution, let newest = lookUp(workflowID: execution.workflowID) else { return nil }
        if execution.runID.isEmpty || newest.state.firstRunID == execution.runID { return newest }
        return lookUp(workflowID: execution.workflowID, runID: execution.runID)
    }

    // MARK: - Other workflows

    /// As with Temporal, a workflow cannot send to itself.
    private func receiver(
        _ execution: Temporal.WorkflowExecution?, childOnly: Bool, of sender: Execution
    ) -> Execution? {
        guard let execution, !rules.isSame(execution.workflowID, sender.request.workflowID) else { return nil }
        guard childOnly else { return lookUp(workflowID: execution.workflowID, runID: execution.runID) }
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
                .signalExternalWorkflowExecutionFailedEventAttributes(
                    Temporal.SignalExternalWorkflowExecutionFailedEventAttributes(
                        cause: isKnown ? .externalWorkflowExecutionNotFound : .namespaceNotFound,
                        namespace: scope.name,
                        workflowExecution: signal.execution, initiatedEventID: message.initiatedEventID,
                        control: signal.control)), to: sender, &change)
        }
        let event = Temporal.WorkflowExecutionSignaledEventAttributes(
            signalName: signal.signalName, input: signal.input, identity: Self.identity, header: signal.header,
            externalWorkflowExecution: sender.execution)
        update(receiver, &change) { run, change in
            run.record([.workflowExecutionSignaledEventAttributes(event)], &change)
            return .done
        }
        report(
            .externalWorkflowExecutionSignaledEventAttributes(
                Temporal.ExternalWorkflowExecutionSignaledEventAttributes(
                    initiatedEventID: message.initiatedEventID, namespace: scope.name,
                    workflowExecution: signal.execution, control: signal.control)), to: sender, &change)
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
                .requestCancelExternalWorkflowExecutionFailedEventAttributes(
                    Temporal.RequestCancelExternalWorkflowExecutionFailedEventAttributes(
                        cause: isKnown ? .externalWorkflowExecutionNotFound : .namespaceNotFound,
                        namespace: scope.name,
                        workflowExecution: cancel.execution, initiatedEventID: message.initiatedEventID,
                        control: cancel.control)), to: sender, &change)
        }
        if receiver.isRunning {
            let request = Temporal.RequestCancelWorkflowExecutionRequest(identity: Self.identity, reason: cancel.reason)
            update(receiver, &change) {
                $0.requestCancel(
                    request, &$1, from: sender.execution, initiatedEventID: message.initiatedEventID)
            }
        }
        report(
            .externalWorkflowExecutionCancelRequestedEventAttributes(
                Temporal.ExternalWorkflowExecutionCancelRequestedEventAttributes(
                    initiatedEventID: message.initiatedEventID, namespace: scope.name,
                    workflowExecution: cancel.execution)), to: sender, &change)
    }

    private func report(_ event: Temporal.HistoryEvent.Attributes, to sender: Execution, _ change: inout Change) {
        guard sender.isRunning else { return }
        update(sender, &change) { run, change in
            run.record([event], &change)
            return .done
        }
    }
}

extension Execution {
    /// Each wait is twice as long as the one before, so that many runs that wait for long cost few entries.
    fileprivate func putOffMessages(_ change: borrowing Change) -> ExecutionResult {
        state.outboxWaitMilliseconds = min(max(50, 2 * state.outboxWaitMilliseconds), 10_000)
        state.outboxMilliseconds = change.now + state.outboxWaitMilliseconds
        return .done
    }
}
