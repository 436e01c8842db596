import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// Commands about runs that functions inside nodes execute. What a function has done becomes an event at once: there are no workflow
// tasks, for its owner's runtime hears of every change.
extension ExecutionMachine {
    func perform(
        _ command: Command, _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        switch command {
        case .start(let start): return try begin(start, &change)
        case .checkpoint(let checkpoint):
            let (run, function) = try owned(checkpoint.run, checkpoint.epoch)
            guard checkpoint.value != nil || !checkpoint.failure.isEmpty else {
                throw .invalid("the checkpoint has neither a value nor a failure")
            }
            let record = HistoryEvent(checkpoint, change.context(in: group))
            return try self.record(record, in: run, function, &change) == nil ? .recorded : .alreadyRecorded
        case .timerStart(let timer):
            let (run, function) = try owned(timer.run, timer.epoch)
            let duration = Temporal.Duration(milliseconds: Int64(clamping: timer.durationMilliseconds)).milliseconds
            let record = HistoryEvent(timer, change.context(in: group), fireAtMilliseconds: change.now + duration)
            let known = try self.record(record, in: run, function, &change)
            if let known, !known.isPending { return .timerFired }
            return .timerStarted(fireAtMilliseconds: (known ?? record).fireAtMilliseconds)
        case .timerFire(let timer):
            // Proposed before the run came here.
            let (run, _) = try running(timer.run)
            update(run, &change) { $0.advance(&$1) }
            return .timerFired
        case .signalWait(let wait):
            let (run, function) = try owned(wait.run, wait.epoch)
            let duration = Temporal.Duration(milliseconds: Int64(clamping: wait.durationMilliseconds)).milliseconds
            let record = HistoryEvent(
                position: wait.position, kind: wait.isUpdate ? .update : .signal, key: wait.key, value: nil,
                failure: "", attempt: 1,
                epoch: wait.epoch, index: change.index, timeMilliseconds: change.now,
                fireAtMilliseconds: duration == 0 ? 0 : change.now + duration, isPending: true)
            return try self.record(record, in: run, function, &change) == nil ? .recorded : .alreadyRecorded
        case .delegation(let delegation):
            let (run, function) = try owned(delegation.run, delegation.epoch)
            return try begin(delegation, of: run, function, &change)
        case .end(let end):
            let (run, function) = try owned(end.run, end.epoch)
            try change.limits.check(end, of: function)
            let next = rules.obeysAllFields && end.status == .completed ? end.next : nil
            if let next { try change.limits.check(next) }
            update(run, &change) { run, change in
                if let next { run.continueAsNew(next, &change) } else { run.end(end, &change) }
                return .done
            }
            return .ended
        case .ownerChange(let new):
            let (run, function) = try owned(new.run, new.epoch)
            guard function.owner == new.oldOwner else { throw .staleEpoch(current: function.epoch) }
            if new.newOwner == .none { throw .invalid("the run's new owner is none") }
            update(run, &change) { run, _ in
                _ = run.changeOwner(new)
                return .done
            }
            return .ownerChanged(function.epoch)
        case .stall(let stall):
            let (run, function) = try owned(stall.run, stall.epoch)
            if stall.reason.isEmpty { throw .invalid("the reason of the stall is empty") }
            try change.limits.require(failure: stall.reason)
            guard function.stalled.isEmpty else { return .alreadyRecorded }
            update(run, &change) { run, change in
                run.stall(stall.reason, change)
                return .done
            }
            return .stalled
        case .variablePut, .variableCompareAndSwap, .variableDelete, .settings, .execution:
            throw .invalid("the command is not one of a run")
        }
    }

    private func begin(
        _ start: Command.Start, _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        if !start.requestID.isEmpty, let known = lookUp(.request(scope.number, UTF8Key(start.requestID))) {
            return .started(known.id, workflowID: known.request.workflowID)
        }
        let limits = change.limits
        try limits.check(start)
        if scope.record.isDeprecated {
            throw .invalid("the namespace '\(scope.name)' is deprecated, and starts no workflow")
        }
        if rules.obeysAllFields, let options = start.options {
            let run = try begin(ExecutionCommand.Start(start, change), with: options, &change)
            return .started(RunID(group: group, index: run), workflowID: start.workflowID)
        }
        if let last = lookUp(workflowID: start.workflowID), last.isRunning { throw .alreadyExists(last.id) }
        if let other = formerRuns?.runningRun(workflowID: start.workflowID) { throw .alreadyExists(other) }
        try limits.require(.runningCount, runningCount + 1, max: limits.runningCountMax)
        // Runs in flight keep the last eighth to come to their ends in.
        if !rules.readsStore {
            try limits.require(
                .stateByteCount, usedByteCount + WorkflowRun.byteCount(of: start), max: limits.stateByteCountMax / 8 * 7
            )
        }
        let command = ExecutionCommand.Start(start, change)
        do throws(ExecutionRejection) { _ = try begin(command, &change) } catch {
            throw .invalid("the run cannot begin: \(error)")
        }
        return .started(RunID(group: group, index: change.index), workflowID: start.workflowID)
    }

    /// Nil, or what is recorded in this place already, under the same kind and key.
    private func record(
        _ record: HistoryEvent, in run: Execution, _ function: WorkflowRun, _ change: inout Change
    ) throws(CommandRejection) -> HistoryEvent? {
        if let known = try function.known(record) { return known }
        try change.limits.check(record, of: function, stateByteCount: stateByteCount(beside: record))
        update(run, &change) { run, change in
            run.add(record, change)
            return .done
        }
        return nil
    }

    /// From level 7 on no record counts for the limit of the state.
    func stateByteCount(beside record: HistoryEvent) -> Int { rules.readsStore ? -record.byteCount : usedByteCount }

    /// The run, when `epoch` is its current one and it is not over.
    private func owned(
        _ id: RunID, _ epoch: Epoch
    ) throws(CommandRejection) -> (run: Execution, function: WorkflowRun) {
        let (run, function) = try running(id)
        guard function.epoch == epoch || injectedBugs.ignoresEpochs else { throw .staleEpoch(current: function.epoch) }
        return (run, function)
    }

    private func running(_ id: RunID) throws(CommandRejection) -> (run: Execution, function: WorkflowRun) {
        guard id.group == group, let run = lookUp(.index(id.index)), let function = run.function else {
            throw .unknownRun(id)
        }
        guard run.isRunning else { throw .runEnded(id, function.status) }
        return (run, function)
    }

    // MARK: - Finding

    /// The nodes that runs of functions need, in order.
    public var functionOwners: [NodeID] { owners.nodes }

    /// Nil also when the run is only in the store.
    public func function(_ id: RunID) -> WorkflowRun? { id.group == group ? run(id.index)?.function : nil }

    /// The runs that need this node, in the incarnations that are asked for.
    public func functions(
        ownedBy node: NodeID, limit: Int = .max, where isAsked: (Incarnation) -> Bool = { _ in true }
    ) -> [RunID] {
        owners.runs(of: node, limit: limit, where: isAsked).map { RunID(group: group, index: $0) }
    }

    /// The run has gone with its namespace.
    package func dropOwner(of id: RunID, _ node: NodeID) { owners.remove(id.index, of: node) }
}

extension ExecutionCommand.Start {
    fileprivate init(_ start: Command.Start, _ change: borrowing Change) {
        self.init(
            runID: change.makeRunID(start.workflowID, seed: change.rules.makesUniqueKeys ? start.seed : 0),
            request: Temporal.StartWorkflowExecutionRequest(
                workflowID: start.workflowID, workflowType: Temporal.WorkflowType(name: start.type),
                taskQueue: Temporal.TaskQueue(name: Execution.functionQueue, kind: .normal), input: start.input.list,
                identity: "node \(start.owner)", requestID: start.requestID),
            function: FunctionState(
                version: start.version, owner: start.owner, ownerIncarnation: start.ownerIncarnation, epoch: 1,
                trace: start.trace?.description ?? ""))
    }
}
