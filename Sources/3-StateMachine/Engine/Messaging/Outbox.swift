import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var outbox: OutboxPart { OutboxPart(run: self) } }

/// The messages that a run has yet to deliver to other runs, in order.
/// - State: `outbox`, `remoteOutbox`, `outboxMilliseconds`, `outboxWaitMilliseconds`, `outboxMemory`, `turns`.
package struct OutboxPart: RunPart {
    package let run: Execution

    struct Memory {
        var byteCount = 0
    }

    package var messages: [OutgoingMessage] { run.state.outbox }
    /// The receiver of the first message could not take it.
    package var isPostponed: Bool { run.state.outboxWaitMilliseconds != 0 }
    var byteCount: Int { run.outboxMemory.byteCount }
    /// The answer to a request to cancel names only its event, which has the position in the code of a Swift run.
    var neededEventIDs: [Int64] {
        guard run.isSwiftWorkflow else { return [] }
        return (messages + remote.map(\.message)).compactMap { message in
            guard case .cancel? = message.content, message.initiatedEventID > 0 else { return nil }
            return message.initiatedEventID
        }
    }
    var backgroundDeadline: Int64? {
        guard run.state.hasUndeliveredMessages else { return nil }
        if passableTurns != 0 { return 0 }
        guard let first = messages.first, !awaitsTurn(for: first) else { return Self.remoteDeadline }
        return run.state.outboxMilliseconds
    }

    func didLoad() { measure() }
    func measure() {
        run.outboxMemory.byteCount = remote.reduce(messages.reduce(0) { $0 + $1.byteCount }) {
            $0 + $1.message.byteCount
        }
    }
    /// A message that has waited for its receiver may be void now.
    func didClose(_: borrowing Change) { run.state.outboxMilliseconds = 0 }

    func didChange(in _: ExecutionMachine, _ change: inout Change) {
        guard let due = backgroundDeadline else { return }
        // Messages for other shards leave the outbox also while its first one waits.
        if due <= change.now || awaitedRun != nil { change.senders.append(run.id.index) }
        if run.state.hasRemoteMessages { change.effects.append(.hasRemoteMessages(run.id.index)) }
    }

    /// The message leaves with this entry, or with one of the next.
    func send(_ content: OutgoingMessage.Content, initiatedBy eventID: Int64 = 0, userMetadata: [UInt8] = []) {
        let message = OutgoingMessage(initiatedEventID: eventID, userMetadata: userMetadata, content: content)
        run.state.outbox.append(message)
        run.outboxMemory.byteCount += message.byteCount
    }

    func sendFirst(_ messages: [OutgoingMessage]) {
        run.state.outbox.insert(contentsOf: messages, at: 0)
        measure()
    }

    func removeFirst() {
        run.outboxMemory.byteCount -= run.state.outbox.removeFirst().byteCount
        (run.state.outboxMilliseconds, run.state.outboxWaitMilliseconds) = (0, 0)
        invariant(byteCount >= 0, "each message was counted when it was sent")
    }

    /// The run leaves unnoticed, but a borrowed slot has to return.
    func keepOnlyLoans() {
        run.state.outbox.removeAll { if case .loan = $0.content { false } else { true } }
        run.state.remoteOutbox.removeAll { if case .loan = $0.message.content { false } else { true } }
        measure()
    }

    /// Undelivered messages of one run to others.
    static let outgoingCountMax = 2_000

    func problem(in signal: Temporal.SignalExternalWorkflowExecutionCommandAttributes, openCount: Int)
        -> CommandProblem?
    {
        guard signal.execution?.workflowID.isEmpty == false, !signal.signalName.isEmpty else {
            return CommandProblem(.badSignalWorkflowExecutionAttributes, "the signal has no name or no workflow id")
        }
        return lackOfRoom(openCount, .pendingSignalsLimitExceeded)
    }

    func problem(in cancel: Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes, openCount: Int)
        -> CommandProblem?
    {
        guard !cancel.workflowID.isEmpty else {
            return CommandProblem(
                .badRequestCancelExternalWorkflowExecutionAttributes, "the request to cancel has no workflow id")
        }
        return lackOfRoom(openCount, .pendingRequestCancelLimitExceeded)
    }

    private func lackOfRoom(_ openCount: Int, _ cause: Temporal.WorkflowTaskFailedCause) -> CommandProblem? {
        openCount < Self.outgoingCountMax ? nil : CommandProblem(cause, "\(openCount) messages to other workflows wait")
    }

    func send(
        _ signal: Temporal.SignalExternalWorkflowExecutionCommandAttributes, _ completedID: Int64,
        _ metadata: [UInt8], _ change: borrowing Change
    ) {
        let initiatedID = run.append(
            .signalExternalWorkflowExecutionInitiated(
                workflowTaskCompletedEventID: completedID, namespace: run.namespaceName,
                workflowExecution: signal.execution, signalName: signal.signalName, input: signal.input,
                control: signal.control, childWorkflowOnly: signal.childWorkflowOnly, header: signal.header), change,
            userMetadata: metadata)
        send(.signal(signal), initiatedBy: initiatedID)
    }

    func send(
        _ cancel: Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes, _ completedID: Int64,
        _ metadata: [UInt8], _ change: borrowing Change
    ) {
        let initiatedID = run.append(
            .requestCancelExternalWorkflowExecutionInitiated(
                workflowTaskCompletedEventID: completedID, namespace: run.namespaceName,
                workflowExecution: cancel.execution, control: cancel.control,
                childWorkflowOnly: cancel.childWorkflowOnly, reason: cancel.reason), change, userMetadata: metadata)
        send(.cancel(cancel), initiatedBy: initiatedID)
    }

    /// Each wait is twice as long as the one before, so that many runs that wait for long cost few entries.
    func postpone(_ change: borrowing Change) {
        run.state.outboxWaitMilliseconds = min(max(50, 2 * run.state.outboxWaitMilliseconds), 10_000)
        run.state.outboxMilliseconds = change.now + run.state.outboxWaitMilliseconds
    }

    /// All that the delivery of the message may look up.
    func names(for message: OutgoingMessage.Content) -> [RunName] {
        func names(_ execution: Temporal.WorkflowExecution?) -> [RunName] {
            guard let execution else { return [] }
            let newest = RunName.newest(run.state.namespace, UTF8Key(execution.workflowID))
            return execution.runID.isEmpty ? [newest] : [newest, .runID(UTF8Key(execution.runID))]
        }
        return switch message {
        case .startChild(let child): names(.init(workflowID: child.workflowID)) + state(forCall: child.workflowID)
        case .signal(let signal): names(signal.execution)
        case .cancel(let cancel): names(cancel.execution)
        case .childEnd(let end): [.index(end.run)]
        case .scheduleOrder, .scheduleReport, .childConfirmed: []
        case .parentClosed(let closed): names(closed.child)
        case .expiryQuestion(let caller): names(caller)
        case .callNotice(let parent), .sagaNotice(let parent): names(parent.execution)
        case .loan(let loan):
            names(.init(workflowID: loan.workflowID))
                + (loan.step == .repay ? [.index(run.localParent)] : [])
        case .adoption(let adoption):
            names(.init(workflowID: adoption.child.execution.workflowID, runID: adoption.runID))
        case .completion(let completion): [completion.caller.name]
        }
    }

    /// With the state, a call gets a free key at once, or waits for the release of a held one.
    func state(forCall id: String) -> [RunName] {
        guard let objectID = ObjectID.text(ofCall: id) else { return [] }
        return [.state(of: objectID, in: run.state.namespace)]
    }

    /// The receivers of the first messages, as far as one entry can deliver them: it starts one child at most.
    func receivers(of messages: some Sequence<OutgoingMessage.Content>) -> [RunName] {
        var (found, hasChild): ([RunName], Bool) = ([], false)
        for message in messages.prefix(Deliveries.deliveryCountMax) where foreignHash(of: message) == nil {
            if case .startChild = message {
                if hasChild { break }
                hasChild = true
            }
            found += names(for: message)
        }
        return found
    }

    var receiversOfEnd: [RunName] {
        let callers = run.callbacks.callersOfEnd
        guard run.state.parent != nil || !run.state.children.isEmpty else { return callers }
        let children = run.state.children.lazy.filter {
            $0.parentClosePolicy != .abandon && !$0.execution.runID.isEmpty
        }
        let lender =
            !run.slot.isBorrowed
            ? [] : names(for: .loan(.init(workflowID: run.state.parent?.execution.workflowID ?? "")))
        // The children that end with it report to this run.
        let family: [RunName] = [.index(run.id.index), .index(run.localParent)]
        return family + lender + callers
            + receivers(of: children.map { .parentClosed(.init(child: $0.execution)) })
    }

    /// Says which functions the children are runs of that are about to begin.
    func nameFunctions(_ functions: [ChildFunction]) {
        guard !functions.isEmpty else { return }
        for index in run.state.outbox.indices where run.state.outbox[index].function == nil {
            guard case .startChild(let child)? = run.state.outbox[index].content,
                child.taskQueue?.name == Execution.functionQueue
            else { continue }
            run.state.outbox[index].function = functions.first { $0.type == child.workflowType?.name }?.state
        }
    }

    var invariants: KeyValuePairs<String, Bool> {
        [
            "no event has two messages": run.hasEach(
                run.state.undeliveredMessages.map(\.initiatedEventID).filter { $0 > 0 }),
            "only an ended run owes turns": turnTakers.isEmpty || !run.isRunning,
            "each remote message has its own id": Set(remote.map(\.key.id)).count == remote.count,
            "remote messages are for other shards": remote.allSatisfy {
                run.namespace?.isDeleted == true || run.namespace?.owns($0.key.receiverHash) != true
            },
        ]
    }
}

extension Temporal.RequestCancelExternalWorkflowExecutionCommandAttributes: RunNaming {}

extension OutgoingMessage {
    package var byteCount: Int { 200 + payloadByteCount }

    private var payloadByteCount: Int {
        switch content {
        case .startChild(let child): child.input.count + child.header.count
        case .signal(let signal): signal.input.count + signal.header.count
        case .childEnd(let end): end.event.attributes?.payloadByteCount ?? 0
        case .scheduleOrder(let order): order.command.count
        case .scheduleReport(let report): report.outcome.map { $0.result.count + $0.failure.count } ?? 0
        case .completion(let completion): completion.outcome?.content.count ?? 0
        case .cancel, .parentClosed, .childConfirmed, .loan, .adoption, .expiryQuestion, .callNotice, .sagaNotice, nil:
            0
        }
    }
}

extension ExecutionState {
    package var undeliveredMessages: [OutgoingMessage] {
        hasRemoteMessages ? remoteOutbox.map(\.message) + outbox : outbox
    }
    /// A turn counts as one.
    var hasUndeliveredMessages: Bool { !outbox.isEmpty || hasRemoteMessages || turns != nil }
    var openChildren: [PendingChild] { children }
}
