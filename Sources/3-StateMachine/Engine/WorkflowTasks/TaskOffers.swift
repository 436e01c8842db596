import RaftoralBase
import RaftoralEngineMessages

// Workers that wait come with the commands that may bring them tasks. Such a task belongs to its worker from the entry on that has
// scheduled it; nothing else is different from a task that a command of its own hands out.
// An offer that names a run is for a task that waits already. It only shares the entry, and does not depend on its command.
extension ExecutionMachine {
    package func collectNeeds(of offers: [TaskOffer], at milliseconds: Int64, _ needs: inout Needs) {
        guard !cache.isComplete, rules.offersWaitingTasks else { return }
        for place in offers.indices where offers[place].run > 0 {
            need(.index(offers[place].run), at: max(milliseconds, newestMilliseconds), &needs)
        }
    }

    var handOuts: HandOuts { HandOuts(engine: self) }
}

/// Gives tasks to workers.
struct HandOuts {
    let engine: ExecutionMachine

    func handOut(to offers: [TaskOffer], _ change: inout Change) {
        guard offers.indices.contains(where: { offers[$0].run > 0 }) else {
            return handOutNewTasks(to: offers, &change)
        }
        handOutNewTasks(to: offers.filter { $0.run == 0 }, &change)
        guard engine.rules.offersWaitingTasks else { return }
        // The other runs may be in a namespace that must not learn the caller.
        change.principal = []
        for offer in offers where offer.run > 0 {
            guard let run = engine.lookUp(.index(offer.run)), let namespace = run.namespace, run.isRunning, !run.isHeld
            else { continue }
            engine.scope = namespace
            _ = handOut(offer.scheduledEventID, attempt: offer.attempt, of: run, to: offer, &change)
        }
    }

    private func handOutNewTasks(to offers: [TaskOffer], _ change: inout Change) {
        var (offers, place) = (offers, 0)
        // Effects that a hand-out adds are not offered. Most entries have one offer, which needs no copy of them.
        let earlier = offers.count > 1 ? change.effects : nil
        while !offers.isEmpty, place < (earlier ?? change.effects).count {
            let effect = (earlier ?? change.effects)[place]
            place += 1
            guard let (run, eventID, attempt, match) = task(of: effect, for: offers) else { continue }
            if handOut(eventID, attempt: attempt, of: run, to: offers[match], &change) { change.withdraw(effect) }
            guard offers.count > 1 else { return }
            offers.remove(at: match)
        }
    }

    /// Returns the task that the effect has queued, with the place of the first offer that may take it.
    private func task(of effect: ExecutionEffect, for offers: [TaskOffer]) -> (Execution, Int64, Int32, Int)? {
        switch effect {
        case .workflowTaskQueued(let index):
            guard let run = engine.cache[index], run.namespace === engine.scope, let task = run.state.workflowTask,
                !task.isStarted,
                let match = offers.firstIndex(where: { run.workflowTask.isQueued(for: $0, engine.rules) })
            else { return nil }
            return (run, task.scheduledEventID, task.attempt, match)
        case .activityQueued(let index, let scheduledEventID):
            guard let run = engine.cache[index], let activity = run.activities.element(ofEvent: scheduledEventID),
                let match = offers.firstIndex(where: {
                    $0.isForActivities && engine.rules.isSame($0.queue, activity.attributes.taskQueue.name)
                        && run.version.takes(activity, on: WorkerVersion($0.version))
                        && run.sdk.admits($0.sdkFormat, activity: scheduledEventID)
                })
            else { return nil }
            return (run, scheduledEventID, activity.attempt, match)
        default: return nil
        }
    }

    /// Returns false if the run refuses the hand-out.
    private func handOut(
        _ eventID: Int64, attempt: Int32, of run: Execution, to offer: TaskOffer, _ change: inout Change
    ) -> Bool {
        let result = try? handOut(run, offer.requestID, &change) { run, change throws(ExecutionRejection) in
            if offer.isForActivities {
                return try run.activities.handOut(
                    offer.activityStart(eventID, attempt: attempt, of: run.id.index), &change)
            }
            return try run.workflowTask.handOut(offer.taskStart(eventID, attempt: attempt, of: run.id.index), &change)
        }
        return result != nil
    }

    func handOut(
        _ run: Execution, _ requestID: String, _ change: inout Change,
        _ start: (Execution, inout Change) throws(ExecutionRejection) -> ExecutionResult
    ) throws(ExecutionRejection) -> ExecutionResult {
        let result = try engine.update(run, &change, start)
        if case .task(let token) = result { change.effects.append(.handedOut(requestID: requestID, token)) }
        return result
    }
}

extension TaskOffer {
    /// The command that hands out the waiting task of this offer in an entry of its own.
    package var command: ExecutionCommand {
        isForActivities
            ? .startActivity(activityStart(scheduledEventID, attempt: attempt, of: run))
            : .startWorkflowTask(taskStart(scheduledEventID, attempt: attempt, of: run))
    }

    fileprivate func taskStart(_ eventID: Int64, attempt: Int32, of index: LogIndex)
        -> ExecutionCommand.StartWorkflowTask
    {
        .init(
            run: index, scheduledEventID: eventID, attempt: attempt, identity: identity, requestID: requestID,
            isFromStickyQueue: isFromStickyQueue, version: version, sdkFormat: sdkFormat)
    }

    /// Only an activity that has waited can have moved to another queue.
    fileprivate func activityStart(_ eventID: Int64, attempt: Int32, of index: LogIndex)
        -> ExecutionCommand.StartActivity
    {
        .init(
            run: index, scheduledEventID: eventID, attempt: attempt, identity: identity, requestID: requestID,
            taskQueue: run > 0 ? queue : "", version: version, sdkFormat: sdkFormat)
    }
}

extension WorkflowTaskPart {
    /// The poll that the task belongs to gets it under a new token.
    func reclaim(_ token: TaskToken, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard var task = try? startedTask(token) else { return try run.activities.reclaim(token, &change) }
        reached("a poll reclaims a workflow task whose answer was lost")
        (task.startedIndex, task.startedMilliseconds, task.tokenCheck) = (
            change.index, change.now, run.makeTokenCheck(change)
        )
        run.state.workflowTask = task
        return .task(run.token(of: task))
    }

    /// Whether the worker polls the queue in which the workflow task waits.
    fileprivate func isQueued(for offer: TaskOffer, _ rules: Rules) -> Bool {
        if offer.isForActivities || !run.sdk.admits(offer.sdkFormat) { return false }
        if let sticky = run.state.sticky?.workerTaskQueue?.name {
            return offer.isFromStickyQueue && rules.isSame(offer.queue, sticky)
        }
        return !offer.isFromStickyQueue && rules.isSame(offer.queue, run.request.taskQueue.name)
    }
}
