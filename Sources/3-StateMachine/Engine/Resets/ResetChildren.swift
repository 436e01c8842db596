import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The open children of a run that is reset, as far as the entry of the reset reads them.
struct ResetChildren {
    enum LastRun {
        case found(Execution)
        /// The run has expired, or was deleted.
        case gone
        /// A further entry continues the search at this run.
        case unread(runID: String)
    }

    /// The last run of each child, by the id of its first run.
    fileprivate var lastRuns: [String: LastRun] = [:]
    /// The workflow id of a child whose result is unknown. A guess could make its parent do the work again.
    fileprivate(set) var lost: String?

    /// The children that the run of an earlier reset has from the same base, and that the new run takes over only after its entry.
    func adoptedLater(from earlier: Execution, by restored: ExecutionState) -> [PendingChild] {
        let workflowIDs = restored.childWorkflowIDs
        let inFlight = Set(restored.remoteMessages.map(\.message.initiatedEventID))
        let inherited = Set(
            earlier.outbox.remote.filter { $0.sender.run != earlier.id.index }.map(\.message.initiatedEventID))
        return earlier.children.open.filter { child in
            if case .unread? = lastRuns[child.execution.runID] { return true }
            // One of the two runs does not know the child's run id yet.
            return earlier.state.firstRunID == restored.firstRunID
                && workflowIDs[child.initiatedEventID]?.isExactly(child.execution.workflowID) == true
                && (child.execution.runID.isEmpty ? inherited : inFlight).contains(child.initiatedEventID)
        }
    }
}

// The run of a reset takes over the children from before the reset point.
extension Resets {
    /// Runs of one child that the entry of a reset follows, from the last one that its proposer has found.
    private static let followedRunCountMax = 4
    /// Imported runs of one child that its parent follows. Forged histories may name each other as their successors.
    static let importedRunCountMax: Int32 = 10_000

    func findChildren(
        of base: Execution, for reset: ExecutionCommand.Reset, in namespace: Namespace,
        _ lookUp: (RunName) -> Execution?
    ) -> ResetChildren {
        var (children, budget) = (ResetChildren(), EntryBudget(beside: base))
        let open = base.reset.openChildren(before: reset.request.workflowTaskFinishEventID, repair(in: reset))
        // The state also has the children whose starts wait for the end of a workflow task.
        for (index, child) in (open + base.children.open.map(\.execution)).enumerated() {
            guard !child.runID.isEmpty, children.lastRuns[child.runID] == nil else { continue }
            let known = (engine.rules.boundsEntries ? reset.lastChildRuns[child.runID] : nil) ?? child.runID
            var last = ResetChildren.LastRun.unread(runID: known)
            for _ in 0..<(engine.rules.boundsEntries ? Self.followedRunCountMax : .max) {
                guard namespace.owns(id: child.workflowID) else { break }
                guard case .unread(let runID) = last, !engine.rules.boundsEntries || !budget.isSpent else { break }
                last = lastRun(of: child, from: runID, in: namespace, followsIndexes: true) { name in
                    let run = lookUp(name)
                    budget.count(run)
                    return run
                }
            }
            children.lastRuns[child.runID] = last
            if case .gone = last, index < open.count, children.lost == nil { children.lost = child.workflowID }
        }
        return children
    }

    /// One step of the search for the last run of the chain that `child` began.
    /// - Parameter followsIndexes: a run that was reset below level 7 names the new run only by its index, which takes a further lookup.
    private func lastRun(
        of child: Temporal.WorkflowExecution, from runID: String, in namespace: Namespace, followsIndexes: Bool,
        _ lookUp: (RunName) -> Execution?
    ) -> ResetChildren.LastRun {
        func run(_ runID: String) -> Execution? {
            lookUp(RunName(workflowID: child.workflowID, runID: runID, in: namespace.number)).flatMap {
                engine.isRun($0, of: child.workflowID, in: namespace.number) ? $0 : nil
            }
        }
        if let newest = run(""), newest.state.firstRunID == child.runID { return .found(newest) }
        guard let known = run(runID) else { return .gone }
        if known.hold.isImported, !known.state.resetRunID.isEmpty { return .unread(runID: known.state.resetRunID) }
        guard known.state.resetRun > 0 else { return known.nextRunID.map { .unread(runID: $0) } ?? .found(known) }
        let next = followsIndexes ? lookUp(.index(known.state.resetRun))?.state.runID ?? "" : known.state.resetRunID
        return next.isEmpty ? .gone : .unread(runID: next)
    }

    func adopt(_ children: ResetChildren, for run: Execution, _ change: inout Change) {
        // A start that is in flight names an earlier run as the parent.
        let inFlight = Set(run.outbox.remote.map(\.message.initiatedEventID))
        let adoptions = run.children.open.compactMap {
            inFlight.contains($0.initiatedEventID)
                ? OutgoingMessage(adopting: $0)
                : adopt($0, children.lastRuns[$0.execution.runID] ?? .gone, for: run, &change)
        }
        // The adoptions come first, because a child takes other messages only from its parent.
        run.outbox.sendFirst(adoptions)
    }

    func deliver(_ adoption: Adoption, from parent: Execution, _ change: inout Change) {
        let last = lastRun(
            of: adoption.child.execution, from: adoption.runID, in: engine.scope, followsIndexes: false, engine.lookUp)
        engine.update(parent, &change) { parent, change in
            guard case .adoption(var next)? = adopt(adoption.child, last, for: parent, &change)?.content else { return }
            let isImported = engine.lookUp(.runID(UTF8Key(adoption.runID)))?.hold.isImported == true
            next.importedCount = adoption.importedCount + (isImported ? 1 : 0)
            if next.importedCount < Self.importedRunCountMax {
                parent.outbox.sendFirst([.init(content: .adoption(next))])
            }
        }
    }

    /// A running child reports to the new run from now on. One that has ended has reported to a run that is over.
    /// - Returns: the message that continues the search.
    private func adopt(_ child: PendingChild, _ last: ResetChildren.LastRun, for run: Execution, _ change: inout Change)
        -> OutgoingMessage?
    {
        if case .unread(let runID) = last {
            reached("an adoption continues its search in a later entry")
            return OutgoingMessage(content: .adoption(.init(child: child, runID: runID)))
        }
        guard case .found(let last) = last else { return nil }
        // The next run has not arrived. It finds its parent at its own release.
        if last.hold.isImported, last.nextRunID != nil { return nil }
        if let event = last.history.last, let end = last.children.childEnd(event, child.initiatedEventID) {
            reached("an adoption finds that its child has ended")
            run.children.didEnd(end, &change)
            return nil
        }
        if last.call.isOne || child.isJoined {
            let caller = ParentExecution(
                run: run.id.index, initiatedEventID: child.initiatedEventID, execution: run.execution)
            join(last, caller, &change)
            return nil
        }
        link(last, to: run.id.index, initiatedBy: child.initiatedEventID, &change)
        return nil
    }

    /// One step of an adoption by a parent in another shard.
    func act(on adoption: Adoption, by parent: ParentExecution, _ change: inout Change) -> MessageAnswer {
        let child = adoption.child
        switch lastRun(
            of: child.execution, from: adoption.runID, in: engine.scope, followsIndexes: false, engine.lookUp)
        {
        case .found(let last) where last.call.isOne || child.isJoined:
            var caller = parent
            caller.initiatedEventID = child.initiatedEventID
            join(last, caller, &change)
            return MessageAnswer(outcome: .done)
        case .found(let last)
        where last.state.parent?.execution.workflowID.isExactly(parent.execution.workflowID) == true:
            link(last, to: parent.run, initiatedBy: child.initiatedEventID, &change)
            return MessageAnswer(outcome: .done)
        case .unread(let runID) where adoption.importedCount < Self.importedRunCountMax:
            let isImported = engine.lookUp(workflowID: "", runID: adoption.runID)?.hold.isImported == true
            return MessageAnswer(
                outcome: .continued, runID: runID, importedCount: adoption.importedCount + (isImported ? 1 : 0))
        case .found, .unread, .gone: return MessageAnswer(outcome: .notFound)
        }
    }

    private func join(_ last: Execution, _ joiner: ParentExecution, _ change: inout Change) {
        engine.update(last, &change) { last, change in
            if last.call.isOne { last.call.join(joiner, &change) } else { last.joins.add(joiner) }
        }
    }

    /// The last run of a child reports its end to this parent, at once if it has ended already.
    func link(_ last: Execution, to parent: LogIndex, initiatedBy eventID: Int64, _ change: inout Change) {
        if last.hold.isImported, last.nextRunID != nil { return }
        engine.update(last, &change) { child, _ in
            if let end = child.history.last.flatMap({ child.children.childEnd($0, eventID) }) {
                reached("an adoption by message finds that its child has ended")
                return child.outbox.send(
                    .childEnd(.init(run: parent, event: .init(eventType: end.eventType, attributes: end))))
            }
            // A later reset may have taken the child already.
            if child.state.parent?.run ?? 0 < parent { child.state.parent?.run = parent }
            if engine.rules.lendsSlots, child.waitsForLimit { child.slot.askParent() }
        }
    }
}

extension ResetPart {
    /// The children from before event `finishID` whose ends the history does not have, or the repair drops.
    package func openChildren(before finishID: Int64, _ repair: Repair?) -> [Temporal.WorkflowExecution] {
        var (started, ended): ([(initiatedID: Int64, child: Temporal.WorkflowExecution?)], Set<Int64>) = ([], [])
        func note(_ event: EventAttributes?) {
            if case .childWorkflowExecutionStartedEventAttributes(let child)? = event, child.initiatedEventID < finishID
            {
                started.append((child.initiatedEventID, child.workflowExecution))
            }
            if let initiatedID = event?.endedChild { ended.insert(initiatedID) }
        }
        for id in 1...run.history.count { note(run.history[id]) }
        run.outbox.lateAnswers.forEach(note)
        ended.subtract(repair?.retriedEventIDs ?? [])
        return started.compactMap { ended.contains($0.initiatedID) ? nil : $0.child }
    }
}

extension ExecutionRejection {
    package static func resultUnknown(ofChild workflowID: String) -> Self {
        .precondition(
            "the result of child '\(workflowID)' is not known any more: reset a later run, or to an event before the child"
        )
    }
}
