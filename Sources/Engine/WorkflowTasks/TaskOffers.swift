import RaftoralTemporalMessages

// Workers that wait come with the commands that may bring them tasks. Such a task belongs to its worker from the entry on that has
// scheduled it; nothing else is different from a task that a command of its own hands out.
extension ExecutionMachine {
    func handOut(to offers: [TaskOffer], _ change: inout Change) {
        var offers = offers
        for effect in change.effects {
            guard !offers.isEmpty else { return }
            switch effect {
            case .workflowTaskQueued(let index):
                guard let run = cache[index], run.space === scope, let task = run.state.workflowTask,
                    task.startedIndex == 0,
                    let place = offers.firstIndex(where: { run.isWorkflowTask(for: $0, rules) })
                else { continue }
                let offer = offers.remove(at: place)
                let start = ExecutionCommand.StartWorkflowTask(
                    run: index, scheduledEventID: task.scheduledEventID, attempt: task.attempt,
                    identity: offer.identity, requestID: offer.requestID, isFromStickyQueue: offer.isFromStickyQueue,
                    version: offer.version)
                let result = try? handOut(run, offer.requestID, &change) { run, change throws(ExecutionRejection) in
                    try run.startWorkflowTask(start, &change)
                }
                if result != nil { change.effects.removeAll { $0 == effect } }
            case .activityQueued(let index, let scheduledEventID):
                guard let run = cache[index],
                    let activity = run.activities.element(ofEvent: scheduledEventID),
                    let place = offers.firstIndex(where: {
                        $0.isForActivities && rules.isSame($0.queue, activity.attributes.taskQueue?.name ?? "")
                            && run.takes(activity, on: WorkerVersion($0.version))
                    })
                else { continue }
                let offer = offers.remove(at: place)
                let start = ExecutionCommand.StartActivity(
                    run: index, scheduledEventID: scheduledEventID, attempt: activity.attempt,
                    identity: offer.identity, requestID: offer.requestID, version: offer.version)
                let result = try? handOut(run, offer.requestID, &change) { run, change throws(ExecutionRejection) in
                    try run.startActivity(start, &change)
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

extension Execution {
    /// The poll that the task belongs to gets it under a new token.
    func reclaim(_ token: TaskToken, _ change: borrowing Change) throws(ExecutionRejection) -> ExecutionResult {
        let (index, now, check) = (change.index, change.now, makeTokenCheck(change))
        if var task = try? workflowTask(token) {
            (task.startedIndex, task.startedMilliseconds, task.tokenCheck) = (index, now, check)
            state.workflowTask = task
            return .task(self.token(of: task))
        }
        let place = try activity(ActivityTarget(token: token), change.rules)
        activities.modify(place) {
            ($0.startedIndex, $0.startedMilliseconds, $0.tokenCheck) = (index, now, check)
            $0.heartbeatMilliseconds = now
        }
        return .task(self.token(of: activities[place]))
    }

    /// Whether the worker polls the queue in which the workflow task waits.
    fileprivate func isWorkflowTask(for offer: TaskOffer, _ rules: Rules) -> Bool {
        if offer.isForActivities { return false }
        if let sticky = state.sticky?.workerTaskQueue?.name {
            return offer.isFromStickyQueue && rules.isSame(offer.queue, sticky)
        }
        return !offer.isFromStickyQueue && rules.isSame(offer.queue, request.taskQueue?.name ?? "")
    }
}
