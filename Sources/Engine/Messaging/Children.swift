import RaftoralTemporalMessages

// Children: runs that a workflow starts and whose ends it hears of.
extension Execution {
    /// Open children of one run.
    static let openChildCountMax = 2_000

    func place(ofChild initiatedEventID: Int64) -> Int? {
        // They are in the order of these events.
        let place = state.children.partitioningIndex { $0.initiatedEventID >= initiatedEventID }
        return place < state.children.count && state.children[place].initiatedEventID == initiatedEventID ? place : nil
    }

    func problem(in child: Temporal.StartChildWorkflowExecutionCommandAttributes, openCount: Int) -> CommandProblem? {
        guard !child.workflowID.isEmpty, child.workflowType?.name.isEmpty == false else {
            return CommandProblem(cause: .badStartChildExecutionAttributes, reason: "the child has no id or no type")
        }
        guard openCount < Self.openChildCountMax else {
            return CommandProblem(
                cause: .pendingChildWorkflowsLimitExceeded,
                reason: "\(openCount) children are open; at most \(Self.openChildCountMax) may be")
        }
        return nil
    }

    /// Has the child begin once the commands of the workflow task are all in the history.
    func startChild(
        _ asked: Temporal.StartChildWorkflowExecutionCommandAttributes, _ completedID: Int64, _ metadata: [UInt8],
        _ change: borrowing Change
    ) {
        var child = asked
        if child.taskQueue?.name.isEmpty ?? true { child.taskQueue = request.taskQueue }
        child.taskQueue = Temporal.TaskQueue(name: child.taskQueue?.name ?? "", kind: .normal)
        let runTimeout = shorter(child.workflowRunTimeout.milliseconds, child.workflowExecutionTimeout.milliseconds)
        child.workflowRunTimeout = Temporal.Duration(milliseconds: runTimeout)
        child.workflowTaskTimeout = Temporal.Duration(
            milliseconds: Self.workflowTaskTimeout(child.workflowTaskTimeout.milliseconds, runTimeout: runTimeout))
        if child.parentClosePolicy == .unspecified { child.parentClosePolicy = .terminate }
        if !change.rules.obeysAllFields { child.versioningOverride = [] }
        if change.rules.recordsDetails {
            if child.workflowIDReusePolicy == .unspecified { child.workflowIDReusePolicy = .allowDuplicate }
            child.searchAttributes?.clean(attributeTypes, change.rules)
        }
        let initiatedID = append(
            .startChildWorkflowExecutionInitiatedEventAttributes(
                Temporal.StartChildWorkflowExecutionInitiatedEventAttributes(
                    namespace: namespace, workflowID: child.workflowID, workflowType: child.workflowType,
                    taskQueue: child.taskQueue, input: child.input,
                    workflowExecutionTimeout: child.workflowExecutionTimeout,
                    workflowRunTimeout: child.workflowRunTimeout, workflowTaskTimeout: child.workflowTaskTimeout,
                    parentClosePolicy: child.parentClosePolicy, control: child.control,
                    workflowTaskCompletedEventID: completedID, workflowIDReusePolicy: child.workflowIDReusePolicy,
                    retryPolicy: child.retryPolicy, cronSchedule: child.cronSchedule, header: child.header,
                    memo: child.memo, searchAttributes: child.searchAttributes, inheritBuildID: child.inheritBuildID,
                    priority: child.priority, versioningOverride: child.versioningOverride)),
            change, userMetadata: metadata)
        state.children.append(
            PendingChild(
                initiatedEventID: initiatedID, execution: Temporal.WorkflowExecution(workflowID: child.workflowID),
                workflowType: child.workflowType?.name ?? "", parentClosePolicy: child.parentClosePolicy))
        send(
            OutgoingMessage(
                initiatedEventID: initiatedID, userMetadata: metadata,
                content: .startChild(child)))
    }

    func problem(in functions: [ChildFunction]) -> CommandProblem? {
        functions.first { $0.state?.version == 0 }.map {
            CommandProblem(
                cause: .badStartChildExecutionAttributes, reason: "no node has a Swift workflow '\($0.type)' yet")
        }
    }

    /// Says which functions the children are runs of that are about to begin.
    func nameFunctions(_ functions: [ChildFunction]) {
        guard !functions.isEmpty else { return }
        for place in state.outbox.indices where state.outbox[place].function == nil {
            guard case .startChild(let child)? = state.outbox[place].content,
                child.taskQueue?.name == Self.functionQueue
            else { continue }
            state.outbox[place].function = functions.first { $0.type == child.workflowType?.name }?.state
        }
    }

    // MARK: - The parent's side

    func childStarted(
        _ runID: String, _ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ initiatedID: Int64,
        _ change: inout Change
    ) {
        guard isRunning, let place = place(ofChild: initiatedID) else { return }
        state.children[place].execution.runID = runID
        record(
            [
                .childWorkflowExecutionStartedEventAttributes(
                    Temporal.ChildWorkflowExecutionStartedEventAttributes(
                        namespace: namespace, initiatedEventID: initiatedID,
                        workflowExecution: state.children[place].execution, workflowType: child.workflowType,
                        header: child.header))
            ], &change)
    }

    /// A child that is reset ends twice. Only the first end counts.
    func childEnded(_ end: Temporal.HistoryEvent.Attributes, _ change: inout Change) {
        guard isRunning, let initiatedID = end.endedChild, place(ofChild: initiatedID) != nil,
            !state.bufferedEvents.contains(where: { $0.attributes?.endedChild == initiatedID })
        else { return }
        record([end], &change)
    }

    // MARK: - The end of a run

    /// The parent hears of the end of the last run of a chain, the children of that of their parent.
    func notifyParentAndChildren(_ end: Temporal.HistoryEvent.Attributes) {
        for child in state.children where child.parentClosePolicy != .abandon && !child.execution.runID.isEmpty {
            send(
                OutgoingMessage(
                    content: .parentClosed(ParentClosed(child: child.execution, policy: child.parentClosePolicy))))
        }
        guard successor == nil, let parent = state.parent, let event = childEnd(end, parent.initiatedEventID) else {
            return
        }
        send(
            OutgoingMessage(
                content: .childEnd(
                    ChildEnd(
                        run: parent.run, event: Temporal.HistoryEvent(eventType: event.eventType, attributes: event))
                )))
    }

    /// What the history of the parent says of it.
    func childEnd(
        _ end: Temporal.HistoryEvent.Attributes, _ initiatedID: Int64
    ) -> Temporal.HistoryEvent.Attributes? {
        let child = execution
        let type = request.workflowType
        switch end {
        case .workflowExecutionCompletedEventAttributes(let end):
            return .childWorkflowExecutionCompletedEventAttributes(
                .init(
                    result: end.result, namespace: namespace, workflowExecution: child, workflowType: type,
                    initiatedEventID: initiatedID))
        case .workflowExecutionFailedEventAttributes(let end):
            return .childWorkflowExecutionFailedEventAttributes(
                .init(
                    failure: end.failure, namespace: namespace, workflowExecution: child, workflowType: type,
                    initiatedEventID: initiatedID, retryState: end.retryState))
        case .workflowExecutionCanceledEventAttributes(let end):
            return .childWorkflowExecutionCanceledEventAttributes(
                .init(
                    details: end.details, namespace: namespace, workflowExecution: child, workflowType: type,
                    initiatedEventID: initiatedID))
        case .workflowExecutionTimedOutEventAttributes(let end):
            return .childWorkflowExecutionTimedOutEventAttributes(
                .init(
                    namespace: namespace, workflowExecution: child, workflowType: type,
                    initiatedEventID: initiatedID, retryState: end.retryState))
        case .workflowExecutionTerminatedEventAttributes:
            return .childWorkflowExecutionTerminatedEventAttributes(
                .init(
                    namespace: namespace, workflowExecution: child, workflowType: type,
                    initiatedEventID: initiatedID))
        default: return nil
        }
    }
}

extension Temporal.StartChildWorkflowExecutionCommandAttributes {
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
