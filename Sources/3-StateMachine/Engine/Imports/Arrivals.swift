import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// What has become of a run that an import has brought.
public enum Arrival: Equatable, Sendable {
    case ended
    case held
    /// The cluster has the run already, and does not hold it.
    case present
    /// The run has ended longer ago than the namespace retains runs, and is not stored.
    case expired
}

extension ExecutionCommand {
    /// The commands that import a run. Each has to be applied before the next one is proposed.
    /// - Parameters:
    ///   - pieceID: differs from that of each other attempt.
    ///   - byteCountMax: of the run's content in one command.
    package static func importing(
        _ state: ExecutionState, history: [UInt8], description: [UInt8], stage: RunStage, epoch: Epoch, pieceID: String,
        byteCountMax: Int, stateVersion: String = "", unrecorded: UnrecordedState? = nil
    ) -> [ExecutionCommand] {
        let isSaved = stage == .saved && state.status == .running
        let content = ImportContent(
            state: state.encoded(), history: history, sourceDescription: isSaved ? description : [],
            stateVersion: stateVersion, unrecorded: unrecorded?.encoded() ?? []
        ).encoded()
        var (commands, offset): ([ExecutionCommand], Int) = ([], 0)
        while case let end = offset + max(1, byteCountMax), end < content.count {
            commands.append(.resetPiece(runID: pieceID, offset: UInt64(offset), content: Array(content[offset..<end])))
            offset = end
        }
        let last = ImportRun(
            epoch: epoch, execution: .init(workflowID: state.request.workflowID, runID: state.runID), stage: stage,
            content: Array(content[offset...]), pieceID: offset > 0 ? pieceID : "", pieceByteCount: UInt64(offset))
        return commands + [.importRun(last)]
    }
}

extension ExecutionCommand.ImportRun: TransferCommand {
    var runTarget: Target { Target(execution) }
    var traits: CommandTraits { .passesHolds }

    func collectNeeds(
        in namespace: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs
    ) {
        engine.need(.newest(namespace.number, UTF8Key(execution.workflowID)), at: milliseconds, &needs)
        guard execution.workflowID.utf8.starts(with: ObjectID.prefix.utf8) else { return }
        let objectID = ObjectID.text(ofCall: execution.workflowID) ?? execution.workflowID
        engine.need(.state(of: objectID, in: namespace.number), at: milliseconds, &needs)
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let beginning = try engine.resetPieces.take(pieceID, byteCount: pieceByteCount)
        let journal = try engine.imports.current(epoch)
        try engine.scope.requireDecision(on: execution.workflowID, change.rules)
        guard let whole = try? ImportContent(stored: beginning + content),
            let state = try? ExecutionState(stored: whole.state), let history = EventLog(whole.history),
            history.count > 0, !state.runID.isEmpty, state.runID.isExactly(execution.runID),
            state.request.workflowID.isExactly(execution.workflowID), state.function == nil,
            state.kind == .workflow || state.kind == .object && (stage == .fenced || stage == .copied),
            state.status != .running || [.saved, .fenced, .copied].contains(stage)
        else { throw .invalid("run \(execution.runID) has a malformed state, or no stage that an import can give") }
        guard state.kind == .workflow else {
            let key = ArrivingKey(engine: engine, objectID: execution.workflowID)
            return .imported(try key.take(state, history, stage, journal, &change))
        }
        var arrival = ArrivingRun(
            engine: engine, journal: journal, state: state, history: history, stateVersion: whole.stateVersion)
        arrival.prepare(stage, whole.sourceDescription, change)
        if change.rules.movesUnrecordedState, !whole.unrecorded.isEmpty {
            guard let unrecorded = try? UnrecordedState(stored: whole.unrecorded) else {
                throw .invalid("run \(execution.runID) has a malformed state")
            }
            arrival.state = unrecorded.added(to: arrival.state, at: change.now)
        }
        if !change.rules.passesUnreadSignals { arrival.state.forgetUnreadSignals() }
        if !change.rules.keepsChosenIDs { arrival.state.forgetChosenIDs() }
        if !change.rules.listsAbandonedSteps { arrival.state.forgetAbandonedSteps() }
        return .imported(try arrival.apply(&change))
    }
}

/// A run that the entry imports.
private struct ArrivingRun {
    let engine: ExecutionMachine
    let journal: ImportJournal
    var state: ExecutionState
    let history: EventLog
    let stateVersion: String

    private var isRunning: Bool { state.status == .running }
    private var name: String { "run \(state.runID) of workflow '\(state.request.workflowID)'" }

    /// Adds what only this cluster knows.
    mutating func prepare(_ stage: RunStage, _ description: [UInt8], _ change: borrowing Change) {
        state.namespace = engine.scope.number
        if !change.rules.pausesSteps { state.makeOrdinaryPauses() }
        if !change.rules.knowsSDKFormats { state.forgetSDKFormat() }
        if !change.rules.endsBlockedRuns { state.forgetEnd() }
        state.limitsBox = engine.scope.runLimits.map { .limits($0) }
        if isRunning {
            state.joinLine(ifDueAt: change.now)
            state.transfer = RunTransfer(
                stage: stage, holder: journal.id, heldMilliseconds: change.now, sourceDescription: description,
                isImported: true, isFinal: stage == .fenced)
            return
        }
        state.transfer = RunTransfer(isImported: true)
        // The source's clock may be ahead, but the store relies on later runs ending later.
        let end = min(state.closedMilliseconds, change.now)
        state.closedMilliseconds = engine.scope.retainedEnd(ofImported: end, at: change.now)
        (state.closedIndex, state.eventCount) = (change.index, history.count)
        state.historyByteCount = Int64(history.byteCount)
    }

    mutating func apply(_ change: inout Change) throws(ExecutionRejection) -> Arrival {
        let known = engine.lookUp(.runID(UTF8Key(state.runID)))
        // After an abort, the group would have two runs with one id.
        if let other = engine.cache[RunName.runID(UTF8Key(state.runID))], engine.isFrozen(other) {
            throw .unavailable("a namespace that is moving has the id of \(name): try again after the split")
        }
        if let known, let outcome = try outcome(keeping: known) {
            known.reset.takeDecisions(of: state, isMove: journal.closesNamespace, in: engine, &change)
            return outcome
        }
        let isLate = journal.phase == .releasing || journal.phase == .released
        guard journal.phase == .copying || isLate && !isRunning else {
            throw engine.imports.refusal(to: "take \(name)")
        }
        let limits = state.limits
        guard !isRunning || history.count < limits.eventCount && history.byteCount < limits.historyByteCount else {
            throw .invalid("\(name) has a longer history than the namespace allows: raise its limits")
        }
        if let known {
            try requireKey()
            replace(known, &change)
        } else if isRunning || state.isRetainedCall || state.closedMilliseconds >= engine.scope.expiry(at: change.now) {
            try requireKey()
            try insert(&change)
        } else {
            return .expired
        }
        count(at: change.now)
        return isRunning ? .held : .ended
    }

    /// The id of a call acts once, so only its own resets share it.
    private func requireKey() throws(ExecutionRejection) {
        if let objectID = state.calledObjectID {
            try ArrivingKey(engine: engine, objectID: objectID).admit(
                call: state, lastMilliseconds: history.lastMilliseconds, stateVersion: stateVersion)
        }
        let isCall = state.calledObjectID != nil
        guard let other = engine.lookUp(workflowID: state.request.workflowID), isCall || other.call.isOne else {
            return
        }
        guard isCall == other.call.isOne, other.state.firstRunID == state.firstRunID else {
            throw .exists("\(name) cannot come, because run \(other.state.runID) has used its id here: delete that one")
        }
    }

    /// Nil: this read replaces the one that the cluster has.
    private func outcome(keeping known: Execution) throws(ExecutionRejection) -> Arrival? {
        guard engine.isRun(known, of: state.request.workflowID, in: engine.scope.number),
            known.request.workflowType.name.isExactly(state.request.workflowType.name)
        else {
            throw .exists("another namespace or workflow of this cluster has the id of \(name): delete that run first")
        }
        if known.state.isDeleted { throw .exists("\(name) is still being deleted here: try again in a minute") }
        guard let hold = known.hold.current else {
            reached("an import meets a run that is here and not held")
            return .present
        }
        if hold.stage == .exported { throw .exists("an export holds \(name) here: release or delete it first") }
        // A first read may arrive after the second one. A later import takes over what an earlier one has left.
        let isTakeover = hold.holder != journal.id && state.hold?.isFinal == true
        return hold.isFinal && !isTakeover ? .held : nil
    }

    /// The run keeps its index, by which callers wait for it. No quota applies, because the source may have ended it.
    private mutating func replace(_ run: Execution, _ change: inout Change) {
        if let hold = run.hold.current { engine.imports.didEnd(hold) }
        state.parent?.run = run.state.parent?.run ?? 0
        state.firstGroup = run.id.group
        state.transfer?.arrivedMilliseconds = run.state.transfer?.arrivedMilliseconds ?? 0
        run.version.passCounts(to: &state)
        engine.update(run, &change) { [state, history] run, _ in
            run.signals.keepSignalIDs(last: 0)
            run.state = state
            run.replaceHistory(by: history)
            run.reduceParts((), Parts.Load())
            run.didChangeRequest()
        }
    }

    private mutating func insert(_ change: inout Change) throws(ExecutionRejection) {
        if let newest = engine.lookUp(workflowID: state.request.workflowID) {
            let isBackdated = try precedes(newest)
            state.transfer?.isBackdated = isBackdated
        }
        if change.rules.notesArrivals { state.transfer?.arrivedMilliseconds = change.now }
        try engine.scope.requireQuota(isReplacement: !isRunning)
        if isRunning { try engine.requireCapacity(change) }
        let run = Execution(id: RunID(group: engine.group, index: change.index), state: state)
        run.history = history
        engine.insert(run, isNewest: !state.isBackdated)
        if !isRunning { engine.countAsClosed(run) }
        engine.update(run, &change) { _, _ in }
    }

    /// Whether `newest` stays the newest run of the workflow id.
    private func precedes(_ newest: Execution) throws(ExecutionRejection) -> Bool {
        guard newest.isRunning else {
            if isRunning || newest.nextRunID == state.runID { return false }
            return history.last?.nextRunID == newest.state.runID
                || (history.lastMilliseconds, state.startedMilliseconds)
                    < (newest.history.lastMilliseconds, newest.state.startedMilliseconds)
        }
        // A held copy may have ended on the source, and this one may have followed it.
        let mayFollow = newest.hold.isProvisional && state.startedMilliseconds > newest.history.lastMilliseconds
        guard isRunning || mayFollow else { return true }
        throw .exists(
            "\(name) cannot come while run \(newest.state.runID) has its workflow id here: "
                + (newest.isHeld ? "import that run again, or delete it" : "end one of them"))
    }

    private func count(at milliseconds: Int64) {
        guard var journal = engine.imports.journal else { return }
        if isRunning { journal.heldCount += 1 } else { journal.endedCount += 1 }
        if state.hold?.stage == .saved, journal.deadlineMilliseconds == 0, journal.sourceRetentionMilliseconds > 0 {
            journal.deadlineMilliseconds = milliseconds + min(journal.sourceRetentionMilliseconds, 1 << 44)
        }
        engine.imports.journal = journal
    }
}

extension EventLog {
    fileprivate var lastMilliseconds: Int64 { event(count)?.eventTime?.milliseconds ?? 0 }
}
