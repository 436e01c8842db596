import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

/// What an entry needs and the cache lacks. Applying reads no disk, so this is fetched first. A run that has been fetched may show
/// further needs: ask until there are none.
package struct Needs: Sendable {
    package var names: [RunName] = []
    /// Runs in memory whose whole history is needed.
    package var histories: [LogIndex] = []

    package init() {}

    package var count: Int { names.count + histories.count }
}

/// The run that a command is for.
enum Target {
    case none
    /// Named by the cluster itself, in whichever namespace.
    case own(LogIndex)
    /// Named by a worker's token.
    case task(LogIndex)
    case workflow(id: String, runID: String)
    case standalone(RunKind, id: String, runID: String)
    /// Named by a callback token, in whichever namespace.
    case caller(RunName)

    var isInAnyNamespace: Bool {
        switch self {
        case .own, .caller: true
        default: false
        }
    }

    init(_ execution: Temporal.WorkflowExecution?, orNewestOf chain: String = "") {
        self = execution.map { .workflow(id: $0.workflowID, runID: chain.isEmpty ? $0.runID : "") } ?? .none
    }

    init(_ activity: ActivityTarget) {
        self =
            activity.token.map { .task($0.run) }
            ?? Self(activity.activityID, of: .init(workflowID: activity.workflowID, runID: activity.runID))
    }

    private init(_ activityID: String, of run: Temporal.WorkflowExecution) {
        self = run.workflowID.isEmpty ? .standalone(.activity, id: activityID, runID: run.runID) : Self(run)
    }

    init(_ command: ExecutionCommand) {
        switch command {
        case .start(let start): self = .workflow(id: start.request.workflowID, runID: "")
        case .signal(let signal): self.init(signal.request.workflowExecution)
        case .cancel(let cancel):
            self.init(cancel.request.workflowExecution, orNewestOf: cancel.request.firstExecutionRunID)
        case .terminate(let end): self.init(end.request.workflowExecution, orNewestOf: end.request.firstExecutionRunID)
        case .startStandaloneOperation(let start):
            self = .standalone(.operation, id: start.request.operationID, runID: "")
        case .cancelStandaloneOperation(let cancel):
            self = .standalone(.operation, id: cancel.request.operationID, runID: cancel.request.runID)
        case .terminateStandaloneOperation(let end):
            self = .standalone(.operation, id: end.request.operationID, runID: end.request.runID)
        case .deleteStandaloneOperation(let deletion):
            self = .standalone(.operation, id: deletion.request.operationID, runID: deletion.request.runID)
        case .pause(let pause): self.init(pause.request.run)
        case .unpause(let unpause): self.init(unpause.request.run)
        case .update(let update): self.init(update.request.workflowExecution)
        case .reset(let reset): self = .workflow(id: reset.request.workflowExecution?.workflowID ?? "", runID: "")
        case .runOptions(let options): self.init(options.request.workflowExecution, orNewestOf: options.firstRunID)
        case .deployment: self = .none
        case .resetStickyQueue(let reset): self.init(reset.execution)
        case .delete(let deletion): self.init(deletion.execution)
        case .pauseActivity(let pause): self.init(pause.request.activityID, of: pause.request.run)
        case .unpauseActivity(let unpause): self.init(unpause.request.activityID, of: unpause.request.run)
        case .resetActivity(let reset): self.init(reset.request.activityID, of: reset.request.run)
        case .activityOptions(let options): self.init(options.request.activityID, of: options.request.run)
        case .startStandaloneActivity(let start): self = .standalone(.activity, id: start.request.activityID, runID: "")
        case .cancelStandaloneActivity(let cancel):
            self = .standalone(.activity, id: cancel.request.activityID, runID: cancel.request.runID)
        case .terminateStandaloneActivity(let end):
            self = .standalone(.activity, id: end.request.activityID, runID: end.request.runID)
        case .deleteStandaloneActivity(let deletion):
            self = .standalone(.activity, id: deletion.request.activityID, runID: deletion.request.runID)
        case .completeWorkflowTask(let completion): self = .task(completion.token.run)
        case .failWorkflowTask(let failure): self = .task(failure.token.run)
        case .endActivity(let end): self.init(end.target)
        case .heartbeat(let heartbeat): self.init(heartbeat.target)
        case .startWorkflowTask(let start): self = .own(start.run)
        case .startActivity(let start): self = .own(start.run)
        case .returnWorkflowTask(let back): self = .own(back.token.run)
        case .returnActivity(let back): self = .own(back.token.run)
        case .reclaimTask(let reclaim): self = .own(reclaim.token.run)
        case .advance(let advance): self = .own(advance.run)
        case .announceQuery(let query): self = .own(query.run)
        case .park(let park): self = .own(park.run)
        case .reportTrouble(let report): self = .own(report.run)
        case .admit(let admission): self = .own(admission.run)
        case .putEndpoint, .deleteEndpoint: self = .none
        case .endNexusAttempt(let end): self = .own(end.run)
        case .resendCallbacks(let resend): self = .task(resend.run)
        case .completeOperation(let end):
            self = OperationReference(uncheckedToken: end.token).map { .caller($0.name) } ?? .none
        case .batchStep(let step): self = step.subject.map(Self.init) ?? .none
        case .configureQueue, .endCount, .startBatch, .endBatch: self = .none
        case .advanceSchedule(let advance):
            self = advance.workflowID.isEmpty ? .none : .workflow(id: advance.workflowID, runID: "")
        case .createSchedule, .updateSchedule, .patchSchedule, .deleteSchedule, .timeZone: self = .none
        case .searchAttributes, .adoptFunctions, .resetPiece, .raiseLevel, .registerNamespace, .updateNamespace,
            .deleteNamespace:
            self = .none
        }
    }

    init(_ command: Command) {
        switch command {
        case .start(let start): self = .workflow(id: start.workflowID, runID: "")
        case .checkpoint(let checkpoint): self = .own(checkpoint.run.index)
        case .timerStart(let timer): self = .own(timer.run.index)
        case .timerFire(let timer): self = .own(timer.run.index)
        case .signalWait(let wait): self = .own(wait.run.index)
        case .delegation(let delegation): self = .own(delegation.run.index)
        case .end(let end): self = .own(end.run.index)
        case .ownerChange(let change): self = .own(change.run.index)
        case .stall(let stall): self = .own(stall.run.index)
        case .variablePut, .variableCompareAndSwap, .variableDelete, .settings, .execution: self = .none
        }
    }

    func name(in namespace: Namespace.Number) -> RunName? {
        switch self {
        case .none: nil
        case .own(let index), .task(let index): .index(index)
        case .caller(let name): name
        case .workflow(let id, let runID): RunName(workflowID: id, runID: runID, in: namespace)
        case .standalone(let kind, let id, let runID):
            RunName(workflowID: id, runID: runID, in: kind.section(of: namespace))
        }
    }
}

extension RunName {
    /// Without a run id: the newest run. Whoever looks for a run id checks the workflow id and the namespace of what is found.
    package init(workflowID: String, runID: String, in section: RunSection) {
        self = runID.isEmpty ? .newest(section, UTF8Key(workflowID)) : .runID(UTF8Key(runID))
    }
}

extension ExecutionMachine {
    /// - Parameter milliseconds: of the entry.
    package func collectNeeds(
        of command: ExecutionCommand, in name: String, at milliseconds: Int64, _ needs: inout Needs
    ) {
        if case .batchStep(let step) = command, let subject = step.subject {
            return collectNeeds(of: subject, in: name, at: milliseconds, &needs)
        }
        guard rules.readsStore, !cache.isComplete, let namespace = namespaces[name],
            let target = Target(command).name(in: namespace.number)
        else { return }
        let time = max(milliseconds, newestMilliseconds)
        let run = need(target, at: time, &needs)
        if let run { _ = affordable(receivers(of: command, run), beside: run) { need($0, at: time, &needs) } }
        guard case .reset(let reset) = command else { return }
        var histories: [LogIndex] = []
        readRuns(of: reset, in: namespace) {
            need($0, at: time, &needs)
        } hasHistory: { run in
            if !run.history.isWhole { histories.append(run.id.index) }
            return run.history.isWhole
        }
        needs.histories += histories
    }

    package func collectNeeds(of command: Command, at milliseconds: Int64, _ needs: inout Needs) {
        guard rules.readsStore, !cache.isComplete else { return }
        let time = max(milliseconds, newestMilliseconds)
        var namespace = namespaces.standard
        if case .start(let start) = command {
            guard let named = namespaces[start.namespace] else { return }
            namespace = named
            if !start.requestID.isEmpty { need(.request(named.number, UTF8Key(start.requestID)), at: time, &needs) }
        }
        guard let target = Target(command).name(in: namespace.number), let run = need(target, at: time, &needs) else {
            return
        }
        _ = affordable(receivers(of: command, run), beside: run) { need($0, at: time, &needs) }
    }

    @discardableResult
    private func need(_ name: RunName, at milliseconds: Int64, _ needs: inout Needs) -> Execution? {
        if let run = cache[name] { return exists(run, at: milliseconds) ? run : nil }
        if !cache.isAbsent(name) { needs.names.append(name) }
        return nil
    }

    // MARK: - Receivers of messages

    // An entry delivers messages only to these runs. They follow from the command and from the state of its run before the entry,
    // so all replicas agree on them. The leader has further entries deliver the rest.

    func receivers(of command: ExecutionCommand, _ run: Execution) -> [RunName] {
        switch command {
        case .advance: return run.receivers(of: run.state.outbox.lazy.compactMap(\.content))
        case .terminate, .delete: return run.receiversOfEnd
        case .batchStep(let step): return step.subject.map { receivers(of: $0, run) } ?? []
        case .completeWorkflowTask(let completion):
            var (messages, isEnd): ([OutgoingMessage.Content], Bool) = ([], false)
            for command in completion.request.commands {
                switch command.attributes {
                case .startChildWorkflowExecutionCommandAttributes(let child): messages.append(.startChild(child))
                case .signalExternalWorkflowExecutionCommandAttributes(let signal): messages.append(.signal(signal))
                case .requestCancelExternalWorkflowExecutionCommandAttributes(let cancel):
                    messages.append(.cancel(cancel))
                case .completeWorkflowExecutionCommandAttributes, .failWorkflowExecutionCommandAttributes,
                    .cancelWorkflowExecutionCommandAttributes, .continueAsNewWorkflowExecutionCommandAttributes:
                    isEnd = true
                default: continue
                }
            }
            return run.receivers(of: messages) + (isEnd ? run.receiversOfEnd : [])
        default: return []
        }
    }

    func receivers(of command: Command, _ run: Execution) -> [RunName] {
        switch command {
        case .end: run.receiversOfEnd
        case .delegation(let child) where !child.workflowID.isEmpty:
            [.newest(run.state.namespace, UTF8Key(child.workflowID))]
        default: []
        }
    }
}

extension Execution {
    /// All that the delivery of the message may look up.
    func names(for message: OutgoingMessage.Content) -> [RunName] {
        func names(_ execution: Temporal.WorkflowExecution?) -> [RunName] {
            guard let execution else { return [] }
            let newest = RunName.newest(state.namespace, UTF8Key(execution.workflowID))
            return execution.runID.isEmpty ? [newest] : [newest, .runID(UTF8Key(execution.runID))]
        }
        return switch message {
        case .startChild(let child): names(.init(workflowID: child.workflowID))
        case .signal(let signal): names(signal.execution)
        case .cancel(let cancel): names(cancel.execution)
        case .childEnd(let end): [.index(end.run)]
        case .parentClosed(let closed): names(closed.child)
        case .loan(let loan):
            names(.init(workflowID: loan.workflowID)) + (loan.step == .repay ? [.index(state.parent?.run ?? 0)] : [])
        case .adoption(let adoption):
            names(.init(workflowID: adoption.child.execution.workflowID, runID: adoption.runID))
        case .completion(let completion): [completion.caller.name]
        }
    }

    /// Of the first messages, as far as one entry can deliver them: it starts one child at most.
    fileprivate func receivers(of messages: some Sequence<OutgoingMessage.Content>) -> [RunName] {
        var (found, hasChild): ([RunName], Bool) = ([], false)
        for message in messages.prefix(ExecutionMachine.deliveryCountMax) {
            if case .startChild = message {
                if hasChild { break }
                hasChild = true
            }
            found += names(for: message)
        }
        return found
    }

    fileprivate var receiversOfEnd: [RunName] {
        let callers = state.callbacks.isEmpty ? [] : callersOfEnd
        guard state.parent != nil || !state.children.isEmpty else { return callers }
        let children = state.children.lazy.filter { $0.parentClosePolicy != .abandon && !$0.execution.runID.isEmpty }
        let lender =
            state.borrowedIndex == 0
            ? [] : names(for: .loan(.init(workflowID: state.parent?.execution.workflowID ?? "")))
        // The children that end with it report to this run.
        let family: [RunName] = [.index(id.index), .index(state.parent?.run ?? 0)]
        return family + lender + callers
            + receivers(of: children.map { .parentClosed(ParentClosed(child: $0.execution)) })
    }
}
