import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var children: ChildPart { ChildPart(run: self) } }

/// The children of a run: it starts them, and hears of their ends.
/// - State: `children`.
package struct ChildPart: RunPart {
    package let run: Execution

    package var open: [PendingChild] { run.state.children }
    var byteCount: Int { open.count * 200 }
    var neededEventIDs: [Int64] { run.isSwiftWorkflow ? open.map(\.initiatedEventID) : [] }

    func didClose(_: borrowing Change) { run.state.children = [] }
    func remove(initiatedBy eventID: Int64) -> PendingChild? {
        childIndex(ofEvent: eventID).map { run.state.children.remove(at: $0) }
    }
    func setAsksForSlot(_ asks: Bool, at index: Int) { run.state.children[index].asksForSlot = asks }

    /// The end of the run spares these children, also those whose starts are in flight.
    func abandon(_ spared: [PendingChild]) {
        let eventIDs = Set(spared.map(\.initiatedEventID))
        for index in eventIDs.compactMap(childIndex) { run.state.children[index].parentClosePolicy = .abandon }
        run.outbox.abandonRemoteStarts(eventIDs)
    }

    func didRecord(_ start: Temporal.ChildWorkflowExecutionStartedEventAttributes, eventID: Int64) {
        guard let index = childIndex(ofEvent: start.initiatedEventID) else { return }
        run.state.children[index].startedEventID = eventID
        run.state.children[index].execution.runID = start.workflowExecution?.runID ?? ""
        run.state.children[index].isJoined = JoinHeader(in: start.header) == .joined
    }

    /// Open children of one run.
    static let openChildCountMax = 2_000

    func childIndex(ofEvent initiatedEventID: Int64) -> Int? {
        // The children are in the order of these events.
        let index = open.partitioningIndex { $0.initiatedEventID >= initiatedEventID }
        return index < open.count && open[index].initiatedEventID == initiatedEventID
            ? index : nil
    }

    func problem(in child: Temporal.StartChildWorkflowExecutionCommandAttributes, openCount: Int) -> CommandProblem? {
        guard !child.workflowID.isEmpty, child.workflowType?.name.isEmpty == false else {
            return CommandProblem(.badStartChildExecutionAttributes, "the child has no id or no type")
        }
        guard openCount < Self.openChildCountMax else {
            return CommandProblem(
                .pendingChildWorkflowsLimitExceeded,
                "\(openCount) children are open; at most \(Self.openChildCountMax) may be")
        }
        return nil
    }

    /// The child begins once all commands of the workflow task are in the history.
    func start(
        _ asked: Temporal.StartChildWorkflowExecutionCommandAttributes, _ completedID: Int64, _ metadata: [UInt8],
        _ change: borrowing Change
    ) {
        var child = asked
        if child.taskQueue?.name.isEmpty ?? true { child.taskQueue = run.request.taskQueue }
        child.taskQueue = .normal(child.taskQueue.name)
        child.workflowRunTimeout = .init(milliseconds: child.request.runTimeoutMilliseconds)
        child.workflowTaskTimeout = .init(milliseconds: child.request.taskTimeoutMilliseconds)
        if child.parentClosePolicy == .unspecified { child.parentClosePolicy = .terminate }
        if !change.rules.obeysAllFields { child.versioningOverride = [] }
        if change.rules.recordsDetails {
            if child.workflowIDReusePolicy == .unspecified { child.workflowIDReusePolicy = .allowDuplicate }
            child.searchAttributes?.clean(run.attributeTypes, change.rules)
        }
        let initiatedID = run.append(
            .startChildWorkflowExecutionInitiated(
                namespace: run.namespaceName, workflowID: child.workflowID, workflowType: child.workflowType,
                taskQueue: child.taskQueue, input: child.input,
                workflowExecutionTimeout: child.workflowExecutionTimeout, workflowRunTimeout: child.workflowRunTimeout,
                workflowTaskTimeout: child.workflowTaskTimeout, parentClosePolicy: child.parentClosePolicy,
                control: child.control, workflowTaskCompletedEventID: completedID,
                workflowIDReusePolicy: child.workflowIDReusePolicy, retryPolicy: child.retryPolicy,
                cronSchedule: child.cronSchedule, header: child.header, memo: child.memo,
                searchAttributes: child.searchAttributes, inheritBuildID: child.inheritBuildID,
                priority: child.priority, versioningOverride: child.versioningOverride), change, userMetadata: metadata)
        invariant(open.last?.initiatedEventID ?? 0 < initiatedID, "children are in the order of their events")
        run.state.children.append(
            PendingChild(
                initiatedEventID: initiatedID, execution: Temporal.WorkflowExecution(workflowID: child.workflowID),
                workflowType: child.workflowType.name, parentClosePolicy: child.parentClosePolicy))
        run.outbox.send(.startChild(child), initiatedBy: initiatedID, userMetadata: metadata)
        run.calling.didInitiate(child, initiatedID)
    }

    func problem(in functions: [ChildFunction]) -> CommandProblem? {
        functions.first { $0.state?.version == 0 }.map {
            CommandProblem(.badStartChildExecutionAttributes, "no node has a Swift workflow '\($0.type)' yet")
        }
    }

    // MARK: - The parent's side

    func didStart(
        _ answer: MessageAnswer, _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ initiatedID: Int64,
        _ change: inout Change
    ) {
        guard run.isRunning, let index = childIndex(ofEvent: initiatedID) else {
            if answer.isJoined, !run.isRunning { leave(.init(workflowID: child.workflowID, runID: answer.runID)) }
            return
        }
        run.state.children[index].execution.runID = answer.runID
        run.state.children[index].isJoined = answer.isJoined
        let isWithdrawn = open[index].isWithdrawn
        run.record(child.startedEvent(answer, initiatedID, in: run.namespaceName), &change)
        if isWithdrawn, let index = childIndex(ofEvent: initiatedID) { withdraw(at: index, &change) }
    }

    /// The child has begun on the source of an import.
    func didFind(
        _ runID: String, _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ initiatedID: Int64,
        _ change: inout Change
    ) {
        didStart(MessageAnswer(outcome: .done, runID: runID), child, initiatedID, &change)
        let execution = Temporal.WorkflowExecution(workflowID: child.workflowID, runID: runID)
        run.outbox.sendFirst([.init(adopting: PendingChild(initiatedEventID: initiatedID, execution: execution))])
        guard !run.isRunning, child.parentClosePolicy != .abandon else { return }
        run.outbox.send(.parentClosed(.init(child: execution, policy: child.parentClosePolicy)))
    }

    /// A child that is reset ends twice. Only the first end counts.
    func didEnd(_ end: EventAttributes, _ change: inout Change) {
        guard run.isRunning, let initiatedID = end.endedChild, childIndex(ofEvent: initiatedID) != nil,
            !run.state.bufferedEvents.contains(where: { $0.attributes?.endedChild == initiatedID })
        else {
            reached("a child's end comes late or twice")
            return
        }
        run.record(end, &change)
    }

    // MARK: - The end of a run

    /// The parent hears of the end of the last run of a chain, the children of that of their parent.
    func notifyParentAndChildren(_ end: EventAttributes) {
        for child in open where !child.execution.runID.isEmpty {
            if child.isJoined {
                leave(child.execution)
            } else if child.parentClosePolicy != .abandon {
                run.outbox.send(.parentClosed(.init(child: child.execution, policy: child.parentClosePolicy)))
            }
        }
        guard run.successor == nil, let parent = run.state.parent, let event = childEnd(end, parent.initiatedEventID)
        else {
            return
        }
        run.outbox.send(.childEnd(.init(run: parent.run, event: .init(eventType: event.eventType, attributes: event))))
    }

    /// The event by which the parent's history reports this end.
    func childEnd(_ end: EventAttributes, _ initiatedID: Int64) -> EventAttributes? {
        let child = run.execution
        let type = run.request.workflowType
        switch end {
        case .workflowExecutionCompletedEventAttributes(let end):
            return .childWorkflowExecutionCompleted(
                result: end.result, namespace: run.namespaceName, workflowExecution: child, workflowType: type,
                initiatedEventID: initiatedID)
        case .workflowExecutionFailedEventAttributes(let end):
            return .childWorkflowExecutionFailed(
                failure: end.failure, namespace: run.namespaceName, workflowExecution: child, workflowType: type,
                initiatedEventID: initiatedID, retryState: end.retryState)
        case .workflowExecutionCanceledEventAttributes(let end):
            return .childWorkflowExecutionCanceled(
                details: end.details, namespace: run.namespaceName, workflowExecution: child, workflowType: type,
                initiatedEventID: initiatedID)
        case .workflowExecutionTimedOutEventAttributes(let end):
            return .childWorkflowExecutionTimedOut(
                namespace: run.namespaceName, workflowExecution: child, workflowType: type,
                initiatedEventID: initiatedID, retryState: end.retryState)
        case .workflowExecutionTerminatedEventAttributes:
            return .childWorkflowExecutionTerminated(
                namespace: run.namespaceName, workflowExecution: child, workflowType: type,
                initiatedEventID: initiatedID)
        default: return nil
        }
    }

    /// Whether `reportLoss` has made the message. The index cannot tell, because a parent in another shard may have the same.
    func isLoss(_ end: ChildEnd) -> Bool {
        guard case .childWorkflowExecutionTerminatedEventAttributes(let ended)? = end.event.attributes else {
            return false
        }
        return ended.workflowExecution?.runID != run.state.runID
    }

    /// Sends this run the message that its child would have sent, had it been terminated. An entry of the new cluster delivers it.
    package func reportLoss(of child: PendingChild, in namespace: String) {
        let end = EventAttributes.childWorkflowExecutionTerminated(
            namespace: namespace, workflowExecution: child.execution, workflowType: .init(name: child.workflowType),
            initiatedEventID: child.initiatedEventID)
        let event = Temporal.HistoryEvent(eventType: end.eventType, attributes: end)
        run.outbox.send(.childEnd(.init(run: run.id.index, event: event)))
    }

    func replay(_ past: PastEvent) {
        if let ended = past.attributes.endedChild { run.state.children.removeAll { $0.initiatedEventID == ended } }
        switch past.attributes {
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            run.state.children.append(
                PendingChild(
                    initiatedEventID: past.id, execution: Temporal.WorkflowExecution(workflowID: child.workflowID),
                    workflowType: child.workflowType.name, parentClosePolicy: child.parentClosePolicy))
        case .childWorkflowExecutionStartedEventAttributes(let started):
            for index in run.state.children.indices
            where run.state.children[index].initiatedEventID == started.initiatedEventID {
                run.state.children[index].startedEventID = past.id
                run.state.children[index].isJoined = JoinHeader(in: started.header) == .joined
                if let execution = started.workflowExecution { run.state.children[index].execution = execution }
            }
        default: return
        }
    }

    /// `Resets.adopt` tells the children, because that changes other runs. No parent would confirm the new run.
    func pass(toReset next: ResetRun, _: borrowing Change) { next.state.parent?.isUnconfirmed = false }
    /// The parent close policies apply at the end of each run.
    func pass(toSuccessor _: Successor, _: borrowing Change) {}
    func obstacle(to _: Move) -> Move.Obstacle? { run.awaitsParent ? .unansweredMessage : nil }

    var invariants: KeyValuePairs<String, Bool> {
        [
            "an unconfirmed child has had no task": !run.awaitsParent
                || run.state.firstTaskMilliseconds > 0 && run.workflowTask.phase == .idle,
            "an ended run awaits no child": run.isRunning || open.isEmpty,
            "each child has its own event": run.hasEach(open.map(\.initiatedEventID)),
            "a started child has a run id": open.allSatisfy { $0.startedEventID == 0 || !$0.execution.runID.isEmpty },
        ]
    }
}

extension Temporal.StartChildWorkflowExecutionCommandAttributes {
    func startedEvent(_ answer: MessageAnswer, _ initiatedID: Int64, in namespace: String) -> EventAttributes {
        .childWorkflowExecutionStarted(
            namespace: namespace, initiatedEventID: initiatedID,
            workflowExecution: .init(workflowID: workflowID, runID: answer.runID), workflowType: workflowType,
            header: FirstInput.add(
                answer.firstInput, to: answer.isJoined ? JoinHeader.joined.added(to: header) : header))
    }

    /// The same start as a client asks for it.
    var request: Temporal.StartWorkflowExecutionRequest {
        .init(
            workflowID: workflowID, workflowType: workflowType, taskQueue: taskQueue, input: input,
            workflowExecutionTimeout: workflowExecutionTimeout, workflowRunTimeout: workflowRunTimeout,
            workflowTaskTimeout: workflowTaskTimeout, workflowIDReusePolicy: workflowIDReusePolicy,
            retryPolicy: retryPolicy, cronSchedule: cronSchedule, memo: memo, searchAttributes: searchAttributes,
            header: header, priority: priority, versioningOverride: versioningOverride)
    }
}

extension ExecutionState {
    /// By the events that have initiated the open children.
    var childWorkflowIDs: [Int64: String] {
        Dictionary(children.map { ($0.initiatedEventID, $0.execution.workflowID) }) { $1 }
    }
}
