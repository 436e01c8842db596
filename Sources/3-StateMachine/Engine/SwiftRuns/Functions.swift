import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

extension ExecutionMachine { var swiftCommands: SwiftCommands { SwiftCommands(engine: self) } }

/// Commands about runs that functions inside nodes execute. What a function has done becomes an event at once: there are no workflow
/// tasks, for its owner's runtime hears of every change.
struct SwiftCommands {
    let engine: ExecutionMachine

    func perform(
        _ command: Command, _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        switch command {
        case .start(let start): return try begin(start, &change)
        case .checkpoint(let checkpoint):
            let (run, function) = try owned(checkpoint.run, checkpoint.epoch)
            var record = HistoryEvent(checkpoint, change.context(in: engine.group))
            function.mark(&record, with: checkpoint.call)
            if let slot = checkpoint.slot { return try take(slot, for: record, in: run, function, &change) }
            if function.namesCalls, checkpoint.announcement > 0 {
                return try announce(record, by: checkpoint, in: run, function, &change)
            }
            if checkpoint.takesTime { record.value = Payload(data: Array(String(change.now).utf8)) }
            guard checkpoint.value != nil || !checkpoint.failure.isEmpty else {
                throw .invalid("the checkpoint has neither a value nor a failure")
            }
            if !checkpoint.searchAttributes.isEmpty {
                return try upsert(checkpoint.searchAttributes, by: record, in: run, function, &change)
            }
            record.begunCount = checkpoint.begunCount
            if record.kind == .step {
                record.isFinal = checkpoint.isFinal && !record.failure.isEmpty
                record.undoneKey = checkpoint.undoneKey
            }
            if let exhaustion = checkpoint.exhaustion, record.kind == .step,
                !record.failure.isEmpty
            {
                if let result = try pause(record, after: exhaustion, in: run, function, &change) { return result }
                record.hasUsedUpAttempts = true
            }
            let next = step(after: checkpoint, in: run, function, change)
            let known = try self.record(record, in: run, function, &change) {
                $0.swift.endStream(of: checkpoint, $1)
                if let next { $0.swift.open(next, announcement: 1) }
            }
            return known == nil ? .recorded : .alreadyRecorded
        case .emittedBatch(let batch):
            let (run, function) = try owned(batch.run, batch.epoch)
            return try add(batch, to: run, function, &change)
        case .timerStart(let timer):
            let (run, function) = try owned(timer.run, timer.epoch)
            let end = change.endOfWait(lasting: timer.durationMilliseconds, until: timer.endMilliseconds)
            var record = HistoryEvent(timer, change.context(in: engine.group), fireAtMilliseconds: end)
            function.mark(&record, with: timer.call)
            let known = try self.record(record, in: run, function, &change)
            if let known, !known.isPending { return .timerFired }
            return .timerStarted(fireAtMilliseconds: (known ?? record).fireAtMilliseconds)
        case .timerFire(let timer):
            // Proposed before the run came here.
            let (run, _) = try running(timer.run)
            engine.update(run, &change) { $0.advance(&$1) }
            return .timerFired
        case .signalWait(let wait):
            let (run, function) = try owned(wait.run, wait.epoch)
            let end = change.endOfWait(lasting: wait.durationMilliseconds, until: wait.endMilliseconds)
            var record = HistoryEvent(
                position: wait.position, kind: wait.isUpdate ? .update : .signal, key: wait.key, value: nil,
                failure: "", attempt: 1,
                epoch: wait.epoch, index: change.index, timeMilliseconds: change.now,
                fireAtMilliseconds: wait.durationMilliseconds == 0 ? 0 : max(end, change.now + 1), isPending: true)
            // Also in a run without marks, a replay has to know whether a handler could begin without a verdict.
            if engine.rules.namesCalls, wait.isUpdate, wait.call?.traits.contains(.hasValidator) == true {
                record.call.traits = .hasValidator
            }
            function.mark(&record, with: wait.call)
            let known = try self.record(record, in: run, function, &change)
            return known == nil ? .recorded : .alreadyRecorded
        case .delegation(let delegation):
            let (run, function) = try owned(delegation.run, delegation.epoch)
            return try begin(delegation, of: run, function, &change)
        case .updateVerdict(let verdict):
            let (run, _) = try owned(verdict.run, verdict.epoch)
            return engine.update(run, &change) { run, change in run.updates.take(verdict, &change) }
        case .end(let end):
            let (run, function) = try owned(end.run, end.epoch)
            try change.limits.check(end, of: function)
            if run.isPaused, end.status != .terminated, end.status != .timedOut {
                throw .unavailable("workflow '\(function.workflowID)' is paused, and ends when it is unpaused")
            }
            let next = engine.rules.obeysAllFields && end.status == .completed ? end.next : nil
            if let next { try change.limits.check(next) }
            if next != nil, run.call.isOne {
                throw .invalid("a call of an object cannot continue as new: start another call")
            }
            engine.update(run, &change) { run, change in
                if let next { run.swift.continueAsNew(next, &change) } else { run.swift.end(end, &change) }
            }
            return .ended
        case .ownerChange(let new):
            let (run, function) = try owned(new.run, new.epoch)
            guard function.owner == new.oldOwner else { throw .staleEpoch(current: function.epoch) }
            if new.newOwner == .none { throw .invalid("the run's new owner is none") }
            engine.update(run, &change) { $0.swift.changeOwner(new, $1.rules) }
            return .ownerChanged(function.epoch)
        case .stall(let stall):
            let (run, function) = try owned(stall.run, stall.epoch)
            if stall.reason.isEmpty { throw .invalid("the reason of the stall is empty") }
            try change.limits.require(failure: stall.reason)
            guard function.stalled.isEmpty else { return .alreadyRecorded }
            engine.update(run, &change) { $0.swift.stall(stall.reason, $1) }
            return .stalled
        case .variablePut, .variableCompareAndSwap, .variableDelete, .settings, .execution:
            throw .invalid("the command is not one of a run")
        }
    }

    private func begin(
        _ start: Command.Start, _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        if !start.requestID.isEmpty, let known = engine.lookUp(.request(engine.scope.number, UTF8Key(start.requestID)))
        {
            // The request id of an earlier run keeps the answer that its release has given.
            if known.state.function?.followsContract == true, let first = known.chosenIDs.firstStart,
                RequestDigest(names: [start.type, Execution.functionQueue], payloads: start.input.list[...])
                    .likeness(to: first) == .other
            {
                throw known.isRunning ? .alreadyExists(known.id) : .alreadyEnded(known.id)
            }
            return .started(known.id, workflowID: known.request.workflowID)
        }
        let limits = change.limits
        try limits.check(start)
        if engine.scope.record.isDeprecated {
            throw .invalid("the namespace '\(engine.scope.name)' is deprecated, and starts no workflow")
        }
        if engine.rules.hasSwiftObjects, engine.scope.hasObjects, ObjectID.isCall(start.workflowID, type: start.type) {
            throw .invalid(
                "'\(start.workflowID)' is the id of a call of an object: call its method, or choose another id")
        }
        let last = engine.lookUp(workflowID: start.workflowID)
        let mayRepeat = last != nil && engine.rules.runsIDsOnce
        if engine.rules.obeysAllFields, let options = start.options ?? (mayRepeat ? RunOptions() : nil) {
            let run = try begin(ExecutionCommand.Start(start, change), with: options, &change)
            return .started(engine.runID(at: run), workflowID: start.workflowID)
        }
        if let last, last.isRunning { throw .alreadyExists(last.id) }
        if let other = engine.formerRuns?.runningRun(workflowID: start.workflowID) { throw .alreadyExists(other) }
        if let reason = engine.scope.refusalOfStart() { throw .quotaReached(reason) }
        try limits.require(.runningCount, engine.runningCount + 1, max: limits.runningCountMax)
        // Runs in flight keep the last eighth to come to their ends in.
        if !engine.rules.readsStore {
            try limits.require(
                .stateByteCount, engine.usedByteCount + WorkflowRun.byteCount(of: start),
                max: limits.stateByteCountMax / 8 * 7
            )
        }
        let command = ExecutionCommand.Start(start, change)
        if last == nil, engine.marks.refuses(command, change) { throw .removedID(start.workflowID) }
        do throws(ExecutionRejection) { _ = try engine.starts.begin(command, after: last, &change) } catch {
            throw .invalid("the run cannot begin: \(error)")
        }
        return .started(RunID(group: engine.group, index: change.index), workflowID: start.workflowID)
    }

    /// Adds the record. Returns the earlier one instead if its position has one of the same kind and key.
    /// - Parameter prepare: adds the events that precede it.
    private func record(
        _ record: HistoryEvent, in run: Execution, _ function: WorkflowRun, _ change: inout Change,
        prepare: (Execution, borrowing Change) -> Void = { _, _ in }
    ) throws(CommandRejection) -> HistoryEvent? {
        if let known = try function.known(record) {
            reached("a Swift run records a position twice")
            return known
        }
        try change.limits.check(record, of: function, stateByteCount: stateByteCount(beside: record))
        engine.update(run, &change) { run, change in
            prepare(run, change)
            run.swift.add(record, change)
        }
        return nil
    }

    /// Records that a call has failed. A refusal of its command would end the run, and its sagas would undo nothing.
    func fail(_ call: HistoryEvent, because reason: String, in run: Execution, _ change: inout Change) -> CommandResult
    {
        var record = call
        record.value = nil
        record.failure = reason.shortened(to: change.limits.failureByteCountMax)
        record.isPending = false
        engine.update(run, &change) { $0.swift.add(record, $1) }
        return .recorded
    }

    /// From level 7 on no record counts for the limit of the state.
    func stateByteCount(beside record: HistoryEvent) -> Int {
        engine.rules.readsStore ? -record.byteCount : engine.usedByteCount
    }

    /// The run, when `epoch` is its current one and it is not over.
    private func owned(
        _ id: RunID, _ epoch: Epoch
    ) throws(CommandRejection) -> (run: Execution, function: WorkflowRun) {
        let (run, function) = try running(id)
        guard function.epoch == epoch || engine.injectedBugs.contains(.ignoresEpochs) else {
            reached("a former owner of a Swift run proposes a command")
            throw .staleEpoch(current: function.epoch)
        }
        return (run, function)
    }

    private func running(_ id: RunID) throws(CommandRejection) -> (run: Execution, function: WorkflowRun) {
        guard let run = engine.lookUp(.index(id.index)), run.id == id, let function = run.function else {
            throw .unknownRun(id)
        }
        guard run.isRunning else { throw .runEnded(id, function.status) }
        return (run, function)
    }
}

extension WorkflowRun {
    func mark(_ record: inout HistoryEvent, with call: CallMarks?) {
        guard namesCalls, let call else { return }
        record.call = call
        if record.kind != .step { record.call.keyNumber = 0 }
    }
}

extension ExecutionCommand.Start {
    fileprivate init(_ start: Command.Start, _ change: borrowing Change) {
        self.init(
            runID: change.makeRunID(start.workflowID, seed: change.rules.makesUniqueKeys ? start.seed : 0),
            request: .init(
                workflowID: start.workflowID, workflowType: .init(name: start.type),
                taskQueue: .normal(Execution.functionQueue), input: start.input.list,
                identity: start.owner.isNode || !change.rules.hasSwiftWorkers ? "node \(start.owner)" : "raftoral",
                requestID: start.requestID),
            function: .init(
                version: start.version, owner: start.owner, ownerIncarnation: start.ownerIncarnation, epoch: 1,
                trace: start.trace?.description ?? ""))
    }
}

extension Change {
    /// - Parameter date: 0 if the wait has none. Otherwise its owner has computed the duration by a clock that may be wrong.
    fileprivate func endOfWait(lasting milliseconds: UInt64, until date: Int64) -> Int64 {
        let rest = date == 0 ? Int64(clamping: milliseconds) : max(0, date.saturatingSum(-now))
        return now + Temporal.Duration(milliseconds: rest).milliseconds
    }
}
