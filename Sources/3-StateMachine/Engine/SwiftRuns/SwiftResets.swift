import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

// A Swift run has no workflow tasks. Its reset keeps the events before a checkpoint, and the owner replays them.
extension SwiftPart {
    /// Whether an ordinary reset may drop this event and all later ones. A run that has continued as new has passed its unread
    /// signals on, so they would arrive twice.
    func hasResetPoint(before eventID: Int64) -> Bool {
        run.isSwiftWorkflow && !hasContinued && run.history.event(eventID)?.checkpoint != nil
    }

    /// A Swift workflow accepts each update at once.
    func reapply(update event: EventAttributes, _ change: borrowing Change) {
        let eventID = run.append(event, change)
        run.state.replayUpdates(event, id: eventID, change.rules)
    }

    func pass(toReset next: ResetRun, _: borrowing Change) {
        next.state.function = run.state.function?.successor
        // The newest run may have made one.
        if run.function?.objects.salt == nil { next.state.function?.callSalt = [] }
        if let function = run.state.function, function.namesCalls {
            next.state.function?.keyOrigins = function.keyOrigins + [origin(for: next)]
            return
        }
        guard let function = run.state.function, let repair = next.resumed else { return }
        next.state.function?.keyOrigins = function.keyOrigins.continued(
            by: function.hasUniqueKeys ? run.state.runID : run.id.description, upTo: Int64(repair.keptKeyCount))
    }

    /// A repair renews the keys of the steps that it forgets. An ordinary reset keeps only those of the steps before its point,
    /// which their compensations need.
    private func origin(for next: ResetRun) -> Origin {
        let history = next.resumed == nil ? next.history : run.history
        let staying = Set(next.resumed?.keptEventIDs ?? [])
        let listed = stride(from: 1, through: history.count, by: 1).compactMap { id -> UInt64? in
            guard let step = history.event(id)?.checkpoint, step.kind == .step else { return nil }
            guard let repair = next.resumed else { return step.call.keyNumber }
            let stays = staying.contains(id) || id <= next.history.count && !repair.blankedEventIDs.contains(id)
            return step.position >= repair.keptKeyCount && !stays ? step.call.keyNumber : nil
        }
        return Origin(runID: run.state.runID, keyNumbers: Set(listed).ordered(), keepsListed: next.resumed == nil)
    }

    func obstacle(to _: Move) -> Move.Obstacle? {
        run.isSwiftWorkflow ? .lasting("is a Swift workflow, which cannot move: let it end") : nil
    }

    func pass(toNextRun next: inout ExecutionState, _: borrowing Change) { passSalt(to: &next) }

    /// The owner replays the checkpoints.
    func replay(_: PastEvent) {}
    /// A successor has its function from the beginning, because `continueAsNew` chooses its version.
    func pass(toSuccessor _: Successor, _: borrowing Change) {}
}

extension Temporal.HistoryEvent {
    /// What a Swift workflow has recorded, or has begun to wait for, with this event.
    package var checkpoint: RaftoralModel.HistoryEvent? { RaftoralModel.HistoryEvent(self) }
}

extension ExecutionState {
    /// Whether the run is one of a Swift workflow, wherever it was executed. `Execution.isSwiftWorkflow` says that it was here.
    var isOfSwift: Bool { kind == .workflow && request.taskQueue.name == Execution.functionQueue }
}

extension Execution {
    /// A history does not have the version of a Swift workflow's code, so no node can execute such a run.
    package var isImportedSwiftRun: Bool { !isSwiftWorkflow && state.isOfSwift }

    /// Why no reset or repair of this run is possible, at any event. Nil: nothing forbids it.
    package var obstacleToReset: String? {
        guard isImportedSwiftRun else { return nil }
        return
            "run \(state.runID) of Swift workflow '\(request.workflowID)' was imported, and an import keeps only its "
            + "history: reset or repair it on the cluster that it comes from, or start the workflow again"
    }
}
