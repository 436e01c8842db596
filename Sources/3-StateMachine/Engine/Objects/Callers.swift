import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

extension Execution { package var calling: CallerPart { CallerPart(run: self) } }

/// What a run knows of the calls of objects that it and its descendants have made.
///
/// A run *keeps* its calls while it is open, and for one retention of calls after its end. While the newest run of a workflow id
/// is that of a reset, it also keeps those of the earlier runs, because its code may come to them at any time. The same test answers
/// the question of a call and judges a reset, both in the caller's shard. So no call expires between a verdict and its reset.
///
/// No run keeps the calls of its children or successors, or an endless workflow would keep all of them.
///
/// The calls of a saga, and those that compensate, are final. The run of a reset to before one may end without reaching it, so that
/// nothing undoes it. Or it joins a call that was undone, and counts that as done. A parent's run would do the same through the
/// restarted child. So no consent allows such a reset.
/// - State: `madeCalls`.
package struct CallerPart: RunPart {
    package let run: Execution

    /// Calls that the run of a reset expects to join. With more, it assumes that some are always left.
    private static let pendingJoinCountMax = 1_000

    private var made: MadeCalls { run.state.madeCalls ?? MadeCalls() }
    /// This run, an earlier one of its workflow id, or a descendant has made a call.
    package var knowsCalls: Bool { run.state.madeCalls != nil }

    /// One of them was a call of a saga.
    package var knowsSagaCalls: Bool { lastSagaRun > 0 }

    /// The run that has begun this history. Resets keep it.
    private var originID: String {
        guard case .workflowExecutionStartedEventAttributes(let start)? = run.history[1] else { return "" }
        return start.originalExecutionRunID
    }

    private var isOfReset: Bool { originID != run.state.runID }

    /// The last run of the workflow id that has made a call, itself or by a child.
    private var lastCallingRun: LogIndex { run.hold.isImported && made.lastEventID > 0 ? run.id.index : made.lastRun }

    /// The same for a call of a saga.
    private var lastSagaRun: LogIndex {
        run.hold.isImported && made.sagaEventID > 0 ? run.id.index : made.lastSagaRun
    }

    /// For how long the run keeps its calls at least. Once this is 0, it stays so.
    private func keptMilliseconds(at now: Int64, _ jumps: TimeJumps) -> Int64 {
        if run.isRunning { return run.namespace?.callRetentionMilliseconds ?? 1 }
        guard made.retentionMilliseconds > 0 else { return 0 }
        return max(0, run.state.closedMilliseconds - jumps.time(made.retentionMilliseconds, before: now))
    }

    // MARK: - Making calls

    func didInitiate(_ child: Temporal.StartChildWorkflowExecutionCommandAttributes, _ eventID: Int64) {
        guard ObjectID.isCall(child.workflowID, type: child.workflowType.name), run.namespace?.hasObjects == true else {
            return
        }
        noteCall { made in
            made.lastEventID = eventID
            if let index = made.pendingJoins.firstIndex(of: Self.hash(of: child.workflowID)) {
                made.pendingJoins.remove(at: index)
            }
        }
        if Self.isCompensation(control: child.control) || SagaMark(header: child.header) != nil {
            noteSagaCall(at: eventID)
        }
    }

    /// - Parameter control: of the start of a call. Our SDKs put the id of the operation there, and Swift runs their marks.
    package static func isCompensation(control: String) -> Bool {
        control.hasPrefix("undo ") || HistoryEvent.traits(of: control).contains(.isCompensation)
    }

    /// Nil for a call, which a reset of its parent joins instead of starting it again.
    private var noticeForParent: ParentExecution? {
        guard !run.call.isOne, let parent = run.state.parent else { return nil }
        return .init(initiatedEventID: parent.initiatedEventID, execution: parent.execution)
    }

    /// A reset of the parent would start this run again. So the parent hears of the first call.
    private func noteCall(_ body: (inout MadeCalls) -> Void) {
        var made = self.made
        if made.lastRun != run.id.index, let notice = noticeForParent { run.outbox.send(.callNotice(notice)) }
        made.lastRun = run.id.index
        body(&made)
        run.state.madeCalls = made
    }

    private func noteSagaCall(at eventID: Int64) {
        var made = self.made
        if made.lastSagaRun != run.id.index, let notice = noticeForParent { run.outbox.send(.sagaNotice(notice)) }
        made.lastSagaRun = run.id.index
        made.sagaEventID = max(made.sagaEventID, eventID)
        run.state.madeCalls = made
    }

    static func hash(of text: String) -> Int64 {
        var hash = StableHash()
        hash.add(text)
        return Int64(hash.mixed >> 1)
    }

    // MARK: - Messages

    static func answer(for caller: Temporal.WorkflowExecution, in engine: ExecutionMachine, at now: Int64)
        -> MessageAnswer
    {
        let jumps = engine.scope.jumps
        let named = engine.lookUp(workflowID: caller.workflowID, runID: caller.runID)
        var kept = named?.calling.keptMilliseconds(at: now, jumps) ?? 0
        if let newest = engine.lookUp(workflowID: caller.workflowID)?.calling, newest.isOfReset {
            kept = max(kept, newest.keptMilliseconds(at: now, jumps))
        }
        return MessageAnswer(outcome: .done, keptMilliseconds: kept)
    }

    /// The event of the notice has led to a call that its run does not keep. That run may have been reset or continued since.
    static func take(notice: ParentExecution, isOfSaga: Bool, in engine: ExecutionMachine, _ change: inout Change) {
        func mark(_ parent: Execution, _ change: inout Change) {
            engine.update(parent, &change) { parent, _ in
                parent.calling.noteCall { made in
                    made.unkeptEventID = max(made.unkeptEventID, notice.initiatedEventID)
                    // The notice may be about a call that a reset has removed from the history.
                    if !made.pendingJoins.isEmpty || made.hasOtherJoins { made.hasLapsed = true }
                }
                if isOfSaga { parent.calling.noteSagaCall(at: notice.initiatedEventID) }
            }
        }
        let named = engine.lookUp(workflowID: notice.execution.workflowID, runID: notice.execution.runID)
        if let named { mark(named, &change) }
        guard let newest = engine.lookUp(workflowID: notice.execution.workflowID), newest !== named else { return }
        if newest.calling.isOfReset { return mark(newest, &change) }
        guard let index = named?.id.index, isOfSaga || newest.calling.made.lastRun < index else { return }
        var made = newest.calling.made
        made.lastRun = max(made.lastRun, index)
        if isOfSaga { made.lastSagaRun = max(made.lastSagaRun, index) }
        engine.update(newest, &change) { newest, _ in newest.state.madeCalls = made }
    }

    // MARK: - Resets

    /// Why a reset that `dropsSagaCall` is refused. It continues the words "cannot be reset to this event, because".
    package static let sagaObstacle =
        "a saga has called an object since then, in this run, a child or a later run. The new run could leave that call "
        + "uncompensated, or count an undone one as done: choose a later event of the newest run, or cancel it and start anew"

    /// Whether the run of a reset to this event would not know of a call of a saga.
    /// - Parameter newest: of the workflow id.
    package func dropsSagaCall(from pointID: Int64, newest: Execution?) -> Bool {
        made.sagaEventID >= pointID || newest?.calling.lastSagaRun ?? 0 > run.id.index
    }

    /// Whether a reset to this event may make a call again that has expired, or that no run keeps until then.
    /// - Parameter newest: of the workflow id. Unless it is this run, both need their first events.
    package func mayRepeatCalls(from pointID: Int64, newest: Execution?, at now: Int64, _ jumps: TimeJumps) -> Bool {
        let hasPending = !made.pendingJoins.isEmpty || made.hasOtherJoins
        if made.unkeptEventID >= pointID || hasPending && made.hasLapsed { return true }
        guard made.lastEventID >= pointID || hasPending || hasLaterCalls(upTo: newest) else { return false }
        return !areKept(newest: newest, at: now, jumps)
    }

    private func hasLaterCalls(upTo newest: Execution?) -> Bool { newest?.calling.lastCallingRun ?? 0 > run.id.index }

    /// Whether the calls of this run, and those of later ones, have been kept until now.
    private func areKept(newest: Execution?, at now: Int64, _ jumps: TimeJumps) -> Bool {
        guard let last = newest?.calling else { return false }
        if last.run.id == run.id { return keptMilliseconds(at: now, jumps) > 0 }
        guard last.originID == originID else {
            return !isOfReset && !hasLaterCalls(upTo: newest) && keptMilliseconds(at: now, jumps) > 0
        }
        let hasUnkept = last.made.unkeptEventID > 0 && hasLaterCalls(upTo: newest)
        return last.keptMilliseconds(at: now, jumps) > 0 && !last.made.hasLapsed && !hasUnkept
    }

    func pass(toReset next: ResetRun, _ change: borrowing Change) throws(ExecutionRejection) {
        guard next.namespace.hasObjects, knowsCalls || next.newest?.calling.knowsCalls == true else { return }
        // A repair may retry a failed compensation, and then joins those after it. Its planner refuses all other cases.
        if next.command.repair == nil, !change.injectedBugs.contains(.dropsSagaCalls),
            dropsSagaCall(from: next.pointID, newest: next.newest)
        {
            throw .precondition(
                "workflow '\(run.request.workflowID)' cannot be reset to this event, because \(Self.sagaObstacle)"
            )
        }
        let jumps = next.namespace.jumps
        let repeats = mayRepeatCalls(from: next.pointID, newest: next.newest, at: change.now, jumps)
        guard !repeats || next.command.repeatsCalls else {
            throw .precondition(
                "the new run of workflow '\(run.request.workflowID)' may repeat a call of an object that has expired by then, "
                    + "so that it acts twice: choose a later event, or consent with 'raftoral workflow reset --allow-repeats'"
            )
        }
        let hasLapsed = !areKept(newest: next.newest, at: change.now, jumps)
        var passed = MadeCalls()
        passed.sagaEventID = min(made.sagaEventID, next.pointID - 1)
        var pending = Set(made.pendingJoins)
        for id in 1...run.history.count {
            guard case .startChildWorkflowExecutionInitiatedEventAttributes(let child)? = run.history[id] else {
                continue
            }
            let isCall = ObjectID.isCall(child.workflowID, type: child.workflowType.name)
            if id >= next.pointID {
                if isCall { pending.insert(Self.hash(of: child.workflowID)) }
                continue
            }
            if isCall { passed.lastEventID = id }
            if id <= made.unkeptEventID || isCall && hasLapsed { passed.unkeptEventID = id }
        }
        passed.hasLapsed = hasLapsed || repeats || made.hasLapsed
        passed.hasOtherJoins =
            made.hasOtherJoins || hasLaterCalls(upTo: next.newest) || pending.count > Self.pendingJoinCountMax
        if !passed.hasOtherJoins { passed.pendingJoins = pending.ordered() }
        next.state.madeCalls = passed
    }

    // MARK: - As a part

    var byteCount: Int { run.state.madeCalls.map { 100 + 8 * $0.pendingJoins.count } ?? 0 }

    /// A longer retention must not seem to bring an expired call back.
    func didClose(_: borrowing Change) {
        guard knowsCalls, let retention = run.namespace?.callRetentionMilliseconds else { return }
        run.state.madeCalls?.retentionMilliseconds = retention
    }

    /// Nothing tells whether the calls of an imported run have come with it.
    func replay(_ past: PastEvent) {
        guard past.isImport, case .startChildWorkflowExecutionInitiatedEventAttributes(let child) = past.attributes,
            ObjectID.isCall(child.workflowID, type: child.workflowType.name)
        else { return }
        run.state.madeCalls = MadeCalls(lastEventID: past.id, unkeptEventID: past.id)
    }

    func pass(toNextRun next: inout ExecutionState, _: borrowing Change) {
        guard knowsCalls else { return }
        var passed = next.madeCalls ?? MadeCalls()
        passed.lastRun = lastCallingRun
        passed.lastSagaRun = lastSagaRun
        next.madeCalls = passed
    }

    func pass(toSuccessor _: Successor, _: borrowing Change) {}
    func obstacle(to _: Move) -> Move.Obstacle? { nil }
}
