import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// Swift workflows delegate work to others: activities of SDK workers, children, and the delivery of signals and cancellations.
extension SwiftCommands {
    func begin(
        _ delegation: Command.Delegation, of run: Execution, _ function: WorkflowRun, _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        if delegation.withdraws {
            engine.update(run, &change) { $0.swift.withdraw(at: delegation.position, &$1) }
            return .recorded
        }
        var record = HistoryEvent(
            position: delegation.position, kind: delegation.kind,
            key: delegation.key, value: nil, failure: "", attempt: 1, epoch: delegation.epoch, index: change.index,
            timeMilliseconds: change.now, fireAtMilliseconds: 0, isPending: true)
        function.mark(&record, with: delegation.call)
        if try function.known(record) != nil { return .alreadyRecorded }
        if delegation.isSignal || delegation.isCancellation {
            let limits = change.limits
            let byteCountMax = function.allowsLongID(delegation.workflowID) ? .max : limits.identifierByteCountMax
            try limits.require(.identifierByteCount, delegation.workflowID.utf8.count, max: byteCountMax)
        } else if delegation.taskQueue.isEmpty {
            throw .invalid("the task queue of \"\(delegation.key)\" is empty")
        }
        try change.limits.check(record, of: function, stateByteCount: stateByteCount(beside: record))
        try change.limits.checkValues(of: delegation)
        if record.kind == .child, !engine.rules.readsStore {
            try change.limits.require(.runningCount, engine.runningCount + 1, max: change.limits.runningCountMax)
        }
        var command = Temporal.Command(delegation, named: record.delegationID, cancelsAwaited: run.swift.endsSafely)
        if let options = delegation.options,
            case .startChildWorkflowExecutionCommandAttributes(var child)? = command.attributes
        {
            do { try child.add(options, parent: run, engine.rules) } catch {
                return fail(record, because: "\(error)", in: run, &change)
            }
            command.attributes = .startChildWorkflowExecutionCommandAttributes(child)
        }
        if case .startChildWorkflowExecutionCommandAttributes(var child)? = command.attributes,
            run.swift.joins(delegation)
        {
            child.header = JoinHeader.allowed.added(to: child.header)
            child.workflowIDReusePolicy = .rejectDuplicate
            command.attributes = .startChildWorkflowExecutionCommandAttributes(child)
        }
        if engine.rules.queuesSwiftSteps { command.giveKey(to: delegation, of: run) }
        if let problem = run.commands.problem(in: [command], change) { throw .invalid(problem.reason) }
        engine.update(run, &change) { run, change in
            var outcome = CommandOutcome()
            if let salt = delegation.salt { run.swift.keep(salt: salt) }
            run.commands.apply(command, 0, &outcome, &change)
            if delegation.version > 0 {
                let child = FunctionState(
                    version: delegation.version, owner: function.owner, ownerIncarnation: function.ownerIncarnation,
                    epoch: 1, trace: function.trace?.description ?? "")
                run.outbox.nameFunctions([ChildFunction(type: delegation.type, state: child)])
            }
            run.swiftMemory.effects.append(.waiting(run.id))
        }
        return .recorded
    }
}

extension Command.Delegation {
    fileprivate var kind: HistoryEventKind {
        if isCancellation { return .sentCancellation }
        if isSignal { return .sentSignal }
        return workflowID.isEmpty ? .activity : parentEnd == .unspecified ? .child : .childStart
    }

    fileprivate func parentClosePolicy(cancelsAwaited: Bool) -> Temporal.ParentClosePolicy {
        switch parentEnd {
        case .abandon: .abandon
        case .cancel: .requestCancel
        case .unspecified where cancelsAwaited: .requestCancel
        case .terminate, .unspecified, .unrecognized: .unspecified
        }
    }
}

extension Temporal.Command {
    /// - Parameters:
    ///   - id: by which the events of the activity or child are found again.
    ///   - cancelsAwaited: the end of the run cancels a child that it awaits, and does not terminate it.
    fileprivate init(_ delegation: Command.Delegation, named id: String, cancelsAwaited: Bool) {
        let queue = Temporal.TaskQueue(name: delegation.taskQueue, kind: .normal)
        let input = (delegation.input?.list ?? []) + delegation.arguments.flatMap(\.list)
        if delegation.isCancellation {
            self.init(
                commandType: .requestCancelExternalWorkflowExecution,
                attributes: .requestCancelExternalWorkflowExecutionCommandAttributes(
                    .init(workflowID: delegation.workflowID, control: id, reason: "another workflow has cancelled it")))
            return
        }
        if delegation.isSignal {
            self.init(
                commandType: .signalExternalWorkflowExecution,
                attributes: .signalExternalWorkflowExecutionCommandAttributes(
                    .init(
                        execution: .init(workflowID: delegation.workflowID), signalName: delegation.key, input: input,
                        control: id)))
            return
        }
        guard delegation.workflowID.isEmpty else {
            self.init(
                commandType: .startChildWorkflowExecution,
                attributes: .startChildWorkflowExecutionCommandAttributes(
                    .init(
                        workflowID: delegation.workflowID, workflowType: .init(name: delegation.type), taskQueue: queue,
                        input: input, parentClosePolicy: delegation.parentClosePolicy(cancelsAwaited: cancelsAwaited),
                        control: id, header: delegation.header)))
            return
        }
        func duration(_ milliseconds: UInt64) -> Temporal.Duration {
            .init(milliseconds: Int64(clamping: milliseconds))
        }
        let choice = OnMaxAttempts(rawValue: delegation.onMaxAttempts)
        self.init(
            commandType: .scheduleActivityTask,
            attributes: .scheduleActivityTaskCommandAttributes(
                .init(
                    activityID: id, activityType: .init(name: delegation.type), taskQueue: queue, input: input,
                    scheduleToCloseTimeout: duration(delegation.totalMilliseconds),
                    startToCloseTimeout: duration(delegation.attemptMilliseconds),
                    heartbeatTimeout: duration(delegation.heartbeatMilliseconds),
                    retryPolicy: .init(
                        initialInterval: duration(delegation.initialBackoffMilliseconds),
                        backoffCoefficient: delegation.backoffFactor,
                        maximumInterval: duration(delegation.backoffMillisecondsMax),
                        maximumAttempts: Int32(clamping: delegation.attemptCountMax),
                        nonRetryableErrorTypes: choice.map { [$0.errorType] } ?? []))))
    }
}

extension SwiftPart {
    /// Cancels the activity or the awaited child at this position of the code, unless it has ended.
    fileprivate func withdraw(at position: UInt32, _ change: inout Change) {
        guard let record = run.function?.record(at: position), record.isPending else { return }
        if record.kind == .child {
            if let index = indexOfJoiningChild(record) { return run.children.withdraw(at: index, &change) }
            return run.children.cancelOwnChild(record.key, change)
        }
        guard record.kind == .activity, let index = run.activities.open.index(of: record.delegationID, change.rules),
            run.activities[index].cancelRequestedEventID == 0
        else { return }
        run.activities.requestCancel(run.activities[index].eventID, 0, change)
        _ = run.flushBufferedEvents(change)
    }

    /// The event of a refused start does not say whether the other workflow of the id still runs.
    func failure(of end: DelegationEnd) -> String {
        guard end.isDuplicate,
            case .startChildWorkflowExecutionInitiatedEventAttributes(let child)? = run.history[end.startEventID]
        else { return end.failure }
        if endsSafely, ObjectID.isCall(child.workflowID, type: child.workflowType.name) {
            return RunObjects.usedIDFailure
        }
        let limitsReuse = [.rejectDuplicate, .allowDuplicateFailedOnly].contains(child.workflowIDReusePolicy)
        return end.failure + (limitsReuse ? ", or has ended and `idReuse` forbids another" : "")
    }

    /// The position in the code of the activity or the child that this event has asked for.
    func position(ofWork eventID: Int64) -> UInt32? {
        switch run.history[eventID] {
        case .activityTaskScheduledEventAttributes(let activity): HistoryEvent.position(of: activity.activityID)
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            HistoryEvent.position(of: HistoryEvent.childStartID(in: child.control) ?? child.control)
        default: nil
        }
    }

    /// The position in the code that has sent this request to cancel. Nil for the withdrawal of a child.
    func position(ofCancellation initiatedEventID: Int64) -> UInt32? {
        guard
            case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let cancel)? =
                run.history[initiatedEventID]
        else { return nil }
        return HistoryEvent.position(of: cancel.control)
    }

    /// The position in the code that waits for the start of this child, or nil if the code waits for its end.
    func position(ofUnawaitedChild initiatedEventID: Int64) -> UInt32? {
        guard
            case .startChildWorkflowExecutionInitiatedEventAttributes(let child)? = run.history[initiatedEventID]
        else { return nil }
        return HistoryEvent.childStartID(in: child.control).flatMap(HistoryEvent.position(of:))
    }
}

/// How an activity or a child ended.
struct DelegationEnd {
    /// The event that scheduled the activity or asked for the child.
    let startEventID: Int64
    private(set) var value: Payload?
    private(set) var failure = ""
    private(set) var hasUsedUpAttempts = false
    private(set) var isDuplicate = false

    /// Nil for all other events.
    init?(_ attributes: EventAttributes?) {
        guard let attributes, let start = attributes.endedActivity ?? attributes.endedChild else { return nil }
        startEventID = start
        switch attributes {
        case .activityTaskCompletedEventAttributes(let end): value = Payload(list: end.result) ?? .null
        case .childWorkflowExecutionCompletedEventAttributes(let end): value = Payload(list: end.result) ?? .null
        case .activityTaskFailedEventAttributes(let end): fail(end.failure, end.retryState)
        case .activityTaskTimedOutEventAttributes(let end): fail(end.failure, end.retryState)
        case .childWorkflowExecutionFailedEventAttributes(let end): fail(end.failure)
        case .activityTaskCanceledEventAttributes, .childWorkflowExecutionCanceledEventAttributes:
            failure = "it was cancelled"
        case .childWorkflowExecutionTimedOutEventAttributes: failure = "its time is over"
        case .childWorkflowExecutionTerminatedEventAttributes: failure = "it was terminated"
        case .startChildWorkflowExecutionFailedEventAttributes(let end):
            isDuplicate = end.cause == .workflowAlreadyExists
            failure =
                isDuplicate
                ? "a workflow with the id '\(end.workflowID)' runs already" : "it could not be started"
        default: return nil
        }
    }

    private mutating func fail(_ encoded: [UInt8], _ retryState: Temporal.RetryState? = nil) {
        hasUsedUpAttempts = retryState == .maximumAttemptsReached
        let failure = FunctionFailure(encoded)
        self.failure = failure.message.isEmpty ? "unknown" : failure.message
        value = failure.error
    }
}

/// `temporal.api.failure.v1.Failure` as functions have it: a text, and the error itself where its type is known.
package struct FunctionFailure {
    var message: String
    var error: Payload?
    /// The code has failed on purpose. The history of a caller needs that for its own verdict.
    var isFinal = false

    package init(message: String, error: Payload? = nil) {
        self.message = message
        self.error = error
    }
}

extension FunctionFailure {
    init(_ encoded: [UInt8]) {
        let failure = Temporal.Failure(reading: encoded)
        message = failure?.message ?? ""
        if case .applicationFailureInfo(let info)? = failure?.failureInfo { error = Payload(list: info.details) }
    }

    package func encoded() -> [UInt8] {
        Temporal.Failure(
            message: message, source: "Swift",
            failureInfo: .applicationFailureInfo(.init(nonRetryable: isFinal, details: error?.list ?? []))
        ).encoded()
    }
}
