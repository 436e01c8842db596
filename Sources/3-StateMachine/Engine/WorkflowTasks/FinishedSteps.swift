import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// One entry stores the result of a step, and gives the next workflow task to the same worker or completes it with that worker's
// decisions. The history is the same as after separate calls. docs/internals/formats.md has the rules for workers.
extension ExecutionCommand.FinishStep: EngineCommand {
    static var requiredLevel: UInt32 { Version.applicationsLevel }
    var runTarget: Target { .task(token.run, hash: token.workflowHash) }
    var traits: CommandTraits { .isFrequent }

    var expectedTasks: ExpectedTasks {
        if stickyQueue.isEmpty { return .nextWorkflowTask(of: token.run) }
        return decisions.map { .activities(of: token.run, commands: $0.commands) } ?? .none
    }

    func receivers(from run: Execution) -> [RunName] {
        decisions.map { ExecutionCommand.CompleteWorkflowTask(token: token, request: $0).receivers(from: run) } ?? []
    }

    func collectNeeds(in _: Namespace, of engine: ExecutionMachine, at _: Int64, _ needs: inout Needs) {
        decisions?.collectNeeds(of: token.run, in: engine, &needs)
    }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        if let run = engine.lookUp(.index(token.run)), run.namespace === engine.scope,
            let decided = run.state.decidedStep, decided.fingerprint == fingerprint
        {
            reached("a worker repeats a result whose decisions are stored")
            guard run.isRunning else { return .decided(decided, activities: []) }
            return engine.update(run, &change) { run, _ in
                .decided(decided, activities: run.activities.redeliver(after: callToken, to: identity))
            }
        }
        let run = try engine.activityRun(ActivityTarget(token: token), hasEnded: true, &change)
        if let task = run.workflowTask.pending, task.isStarted, task.requestID == taskRequestID,
            !run.workflowTask.mayBeStaleAtWorker(change)
        {
            reached("a repeated result gets its workflow task again")
            return .task(run.token(of: task))
        }
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.workflowTask.finishStep(self, &change)
        }
    }

    /// Names the call. The leader may remove its decisions from one copy, so only their assumption counts.
    fileprivate var fingerprint: UInt64 {
        var hash = StableHash(seed: token.check)
        hash.add(token.startedIndex.rawValue)
        hash.add(UInt64(bitPattern: token.scheduledEventID))
        hash.add(UInt64(bitPattern: lastEventID))
        hash.add(identity)
        return hash.mixed
    }

    /// The tasks of one entry share their index and check. With the attempt's own token, the repeated completion of another one
    /// would get this call's eager attempts.
    fileprivate var callToken: TaskToken { TaskToken(startedIndex: token.startedIndex, check: fingerprint) }

    fileprivate var taskRequestID: String { EagerRequestID.first(callToken) }
}

extension WorkflowTaskPart {
    /// The start and the completion of the activity, and the scheduled workflow task.
    private static var eventCountOfResult: Int64 { 3 }

    fileprivate func finishStep(_ finish: ExecutionCommand.FinishStep, _ change: inout Change)
        throws(ExecutionRejection) -> ExecutionResult
    {
        let (wasIdle, lastEventID) = (phase == .idle, run.history.count)
        let end = ExecutionCommand.EndActivity(
            target: ActivityTarget(token: finish.token), identity: finish.identity, content: finish.result)
        _ = try run.activities.finish(end, &change)
        if run.isRunning { run.endIfTooLong(&change) }
        // A task that was queued before is in a queue of the leader, or on its way to a poll.
        guard wasIdle, phase == .queued, sticky?.workerTaskQueue?.name.isExactly(finish.stickyQueue) == true,
            run.version.ofLastTask == run.version.ofNextTask, !mayBeStaleAtWorker(change)
        else { return .done }
        guard let decisions = finish.decisions, isAsAssumed(by: finish, lastEventID: lastEventID) else {
            return startEagerly(identity: finish.identity, requestID: finish.taskRequestID, &change).map { .task($0) }
                ?? .done
        }
        return decide(decisions, of: finish, &change)
    }

    /// The worker may have cached events that a rewind has lost. Then it has to poll, because only a poll gets an eviction task.
    fileprivate func mayBeStaleAtWorker(_ change: borrowing Change) -> Bool {
        guard let index = change.conditions.rewind?.rewoundIndex, run.id.index < index else { return false }
        return !isSticky(to: sticky?.workerTaskQueue?.name ?? "", after: index)
    }

    /// Equal ids alone prove nothing, because a restore uses them again. But the valid token of a step that the last workflow task
    /// has scheduled proves that the worker knows this history through that task's commands.
    private func isAsAssumed(by finish: ExecutionCommand.FinishStep, lastEventID: Int64) -> Bool {
        finish.lastEventID == lastEventID && finish.token.scheduledEventID > previousStartedEventID
            && run.history.count == lastEventID + Self.eventCountOfResult && !run.updates.areWaiting
            && finish.result.count <= run.limits.payloadByteCount
    }

    private func decide(
        _ decisions: Temporal.RespondWorkflowTaskCompletedRequest, of finish: ExecutionCommand.FinishStep,
        _ change: inout Change
    ) -> ExecutionResult {
        guard let token = startEagerly(identity: finish.identity, &change), let task = pending else { return .done }
        var request = decisions
        request.identity = finish.identity
        request.stickyAttributes = sticky
        // The response has no task beside the attempts, and this task has carried no query.
        request.returnNewWorkflowTask = false
        request.queryResults = [:]
        let completion = ExecutionCommand.CompleteWorkflowTask(
            token: token, request: request, functions: finish.functions)
        // Invalid commands fail the task. The worker learns the reason when it completes the next attempt.
        guard case .completed(_, let activities, _)? = try? complete(completion, calledWith: finish.callToken, &change)
        else { return .done }
        reached("one entry stores a result and the decisions after it")
        let decided = DecidedStep(
            fingerprint: finish.fingerprint, milliseconds: change.now, historyByteCount: task.historyByteCount,
            suggestsContinueAsNew: task.suggestsContinueAsNew)
        run.state.decidedStep = decided
        return .decided(decided, activities: activities)
    }
}
