import RaftoralEngineMessages

// Workers that wait come with the commands that may bring them tasks. Such a task belongs to its worker from the entry on that has
// scheduled it; nothing else is different from a task that a command of its own hands out.
extension ExecutionMachine {
    func handOut(to offers: [TaskOffer], _ change: inout Change) {
        var offers = offers
        for effect in change.effects {
            guard !offers.isEmpty else { return }
            switch effect {
            case .workflowTaskQueued(let index):
                guard let run = cache[index], run.namespace === scope, let task = run.state.workflowTask,
                    !task.isStarted,
                    let match = offers.firstIndex(where: { run.workflowTask.isQueued(for: $0, rules) })
                else { continue }
                let offer = offers.remove(at: match)
                let start = ExecutionCommand.StartWorkflowTask(
                    run: index, scheduledEventID: task.scheduledEventID, attempt: task.attempt,
                    identity: offer.identity, requestID: offer.requestID, isFromStickyQueue: offer.isFromStickyQueue,
                    version: offer.version)
                let result = try? handOut(run, offer.requestID, &change) { run, change throws(ExecutionRejection) in
                    try run.workflowTask.handOut(start, &change)
                }
                if result != nil { change.effects.removeAll { $0 == effect } }
            case .activityQueued(let index, let scheduledEventID):
                guard let run = cache[index],
                    let activity = run.activities.element(ofEvent: scheduledEventID),
                    let match = offers.firstIndex(where: {
                        $0.isForActivities && rules.isSame($0.queue, activity.attributes.taskQueue.name)
                            && run.version.takes(activity, on: WorkerVersion($0.version))
                    })
                else { continue }
                let offer = offers.remove(at: match)
                let start = ExecutionCommand.StartActivity(
                    run: index, scheduledEventID: scheduledEventID, attempt: activity.attempt,
                    identity: offer.identity, requestID: offer.requestID, version: offer.version)
                let result = try? handOut(run, offer.requestID, &change) { run, change throws(ExecutionRejection) in
                    try run.activities.handOut(start, &change)
                }
                if result != nil { change.effects.removeAll { $0 == effect } }
            default: continue
            }
        }
    }

    func handOut(
        _ run: Execution, _ requestID: String, _ change: inout Change,
        _ start: (Execution, inout Change) throws(ExecutionRejection) -> ExecutionResult
    ) throws(ExecutionRejection) -> ExecutionResult {
        let result = try update(run, &change, start)
        if case .task(let token) = result { change.effects.append(.handedOut(requestID: requestID, token)) }
        return result
    }
}

extension WorkflowTaskPart {
    /// The poll that the task belongs to gets it under a new token.
    func reclaim(_ token: TaskToken, _ change: borrowing Change) throws(ExecutionRejection) -> ExecutionResult {
        guard var task = try? startedTask(token) else { return .task(try run.activities.reclaim(token, change)) }
        (task.startedIndex, task.startedMilliseconds, task.tokenCheck) = (
            change.index, change.now, run.makeTokenCheck(change)
        )
        run.state.workflowTask = task
        return .task(run.token(of: task))
    }

    /// Whether the worker polls the queue in which the workflow task waits.
    fileprivate func isQueued(for offer: TaskOffer, _ rules: Rules) -> Bool {
        if offer.isForActivities { return false }
        if let sticky = run.state.sticky?.workerTaskQueue?.name {
            return offer.isFromStickyQueue && rules.isSame(offer.queue, sticky)
        }
        return !offer.isFromStickyQueue && rules.isSame(offer.queue, run.request.taskQueue.name)
    }
}
