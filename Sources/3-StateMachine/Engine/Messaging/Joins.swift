import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The header by which a child asks to join, and by which its parent's history says that it has.
package enum JoinHeader: String {
    /// In the start of a child: if the id stands for the same request already, the parent gets that run.
    case allowed
    /// In the event `ChildWorkflowExecutionStarted`: the parent has got such a run.
    case joined

    package init?(in header: [UInt8]) {
        guard !header.isEmpty, let json = HeaderFields(header)[SDKName.joinHeader] else { return nil }
        self.init(rawValue: String(json.dropFirst().dropLast()))
    }

    func added(to header: [UInt8]) -> [UInt8] { header.setting(header: SDKName.joinHeader, to: rawValue) }
}

extension Execution { package var joins: JoinPart { JoinPart(run: self) } }

/// The runs that have asked for this workflow as their child after somebody else had started it. A *joiner* hears of the end of the
/// chain as a parent does, but nothing that happens to a joiner reaches this run. `CallPart` keeps the joiners of a call.
///
/// | at | the join |
/// |---|---|
/// | continue-as-new, a retry, a reset or a repair of this run | passes to the new run. Only the first end counts |
/// | the deletion of this run | ends, because the run is terminated first |
/// | the end of a joiner, or its withdrawal | ends, and this run continues |
/// | a reset or a repair of a joiner | is made again by the new run's adoption |
/// | a split | stays, because messages name both sides by their workflow ids |
/// | a move of this run to another cluster | refuses the move |
/// - State: `joiners`.
package struct JoinPart: RunPart {
    package let run: Execution

    /// An ended run keeps them, so that a repair knows that others have got its outcome.
    package var all: [ParentExecution] { run.state.joiners }

    fileprivate var hasRoom: Bool { !run.isRunning || all.count < CallPart.joinerCountMax }

    /// The joiner gets the end, at once if the run has ended. An adoption is never refused, because its run has had a place.
    func add(_ joiner: ParentExecution) {
        run.state.joiners.removeAll(where: joiner.replaces)
        if run.isRunning || all.count < CallPart.joinerCountMax {
            run.state.joiners.append(
                .init(run: joiner.run, initiatedEventID: joiner.initiatedEventID, execution: joiner.execution))
        }
        if !run.isRunning, run.nextRunID == nil { run.children.reportEnd(toJoiner: joiner) }
    }

    fileprivate func remove(_ joiner: ParentExecution) {
        run.state.joiners.removeAll {
            $0.run == joiner.run && $0.execution.workflowID.isExactly(joiner.execution.workflowID)
        }
    }

    // MARK: - As a part

    var byteCount: Int { 200 * all.count }

    func didClose(_: borrowing Change) {
        guard let next = run.successor else { return all.forEach(run.children.reportEnd(toJoiner:)) }
        next.state.joiners = all
        run.state.joiners = []
    }

    /// No event of this run records a join.
    func replay(_: PastEvent) {}
    func pass(toReset next: ResetRun, _: borrowing Change) { next.state.joiners = next.last.joins.all }
    /// `didClose` has done that, while this run could still change.
    func pass(toSuccessor _: Successor, _: borrowing Change) {}

    func obstacle(to _: Move) -> Move.Obstacle? {
        guard run.isRunning, let joiner = all.first else { return nil }
        return .lasting("has been joined by workflow '\(joiner.execution.workflowID)': let one of the two end")
    }
}

extension ParentExecution {
    /// A later run of a workflow takes the place of an earlier one, and a repeated join that of the first.
    func replaces(_ known: ParentExecution) -> Bool {
        known.execution.workflowID.isExactly(execution.workflowID)
            && (known.run < run || known.run == run && known.initiatedEventID == initiatedEventID)
    }
}

extension ChildPart {
    func reportEnd(toJoiner joiner: ParentExecution) {
        guard let end = run.history.last.flatMap({ childEnd($0, joiner.initiatedEventID) }) else { return }
        let event = Temporal.HistoryEvent(eventType: end.eventType, attributes: end)
        run.outbox.send(.childEnd(.init(run: joiner.run, event: event, joinerID: joiner.execution.workflowID)))
    }

    /// Tells a joined child that this run no longer needs its end, which frees a place among its joiners.
    func leave(_ child: Temporal.WorkflowExecution) {
        run.outbox.send(.parentClosed(.init(child: child, policy: .abandon)))
    }

    /// Gives up a child that was allowed to join. The run cancels its own child, and stops waiting for a joined one.
    func withdraw(at index: Int, _ change: inout Change) {
        let child = open[index]
        guard !child.execution.runID.isEmpty else {
            reached("a withdrawal waits for the answer to its child's start")
            run.state.children[index].isWithdrawn = true
            return
        }
        guard child.isJoined else { return cancelOwnChild(child.execution.workflowID, change) }
        reached("a parent stops waiting for a joined child")
        // Leaving ends all joins of this run with that child, also one whose answer is still on its way.
        let callCount = open.count { $0.execution.workflowID.isExactly(child.execution.workflowID) }
        if callCount == 1 { leave(child.execution) }
        let end = EventAttributes.childWorkflowExecutionCanceled(
            namespace: run.namespaceName, workflowExecution: child.execution,
            workflowType: .init(name: child.workflowType), initiatedEventID: child.initiatedEventID)
        didEnd(end, &change)
    }

    func cancelOwnChild(_ workflowID: String, _ change: borrowing Change) {
        let cancel = Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes(
            workflowID: workflowID, childWorkflowOnly: true, reason: "its parent undoes its work")
        run.outbox.send(cancel, 0, [], change)
    }
}

extension Deliveries {
    /// Answers the start of a child that may join, if its id is used. Nil: the start continues as any other.
    ///
    /// Only equal types, queues and stored inputs are the same request. The node cannot look behind a codec, so it refuses other bytes,
    /// unless the parent compares them itself.
    func join(_ request: Temporal.StartWorkflowExecutionRequest, for parent: ParentExecution, _ change: inout Change)
        -> MessageAnswer?
    {
        guard engine.rules.joinsChildren, JoinHeader(in: request.header) == .allowed,
            let last = engine.lookUp(workflowID: request.workflowID), !request.requestID.repeats(last.request.requestID)
        else { return nil }
        let digest = RequestDigest(
            names: [request.workflowType.name, request.taskQueue.name], payloads: request.input[...])
        let likeness = last.chosenIDs.firstStart.map(digest.likeness)
        let firstInput = likeness == .unknown && request.asksToCompare(engine.rules) ? last.comparableInput : nil
        // A run that joined itself would wait forever.
        guard !last.call.isOne, !request.workflowID.isExactly(parent.execution.workflowID),
            likeness == .same || firstInput != nil
        else {
            reached("a child has the id of another request")
            return MessageAnswer(outcome: .alreadyExists)
        }
        guard last.joins.hasRoom else { return MessageAnswer(outcome: .refused) }
        reached("a child joins the run of its id")
        engine.update(last, &change) { last, _ in last.joins.add(parent) }
        return MessageAnswer(outcome: .done, runID: last.state.firstRunID, isJoined: true, firstInput: firstInput ?? [])
    }

    func remove(joiner: ParentExecution, of execution: Temporal.WorkflowExecution, _ change: inout Change) {
        guard let child = current(execution), child.isRunning else { return }
        engine.update(child, &change) { child, _ in child.joins.remove(joiner) }
    }
}
