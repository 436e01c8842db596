import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// A worker does not know that the run of its activity has ended. So the attempt keeps its slot until it reports its end or times out.
// Its version stays draining as long.
extension ActivityPart {
    /// How long an attempt without a heartbeat timeout keeps its slot after a heartbeat has told it that its run has ended. SDKs
    /// do not report the end of such an attempt, and send a heartbeat at least this often while it continues.
    static let lingeringMillisecondsMax: Int64 = 60_000

    /// The run ends with this status. False: nothing waits for the end of the attempt.
    func keepLingering(
        _ activity: PendingActivity, at status: Temporal.WorkflowExecutionStatus, _ change: borrowing Change
    ) -> Bool {
        // All other ends of a standalone activity are those of its attempt.
        guard change.rules.keepsLingeringAttempts, run.kind == .workflow || status == .terminated,
            isLimited(activity.slot) || activity.isStarted && !activity.version.isEmpty,
            let due = activity.nextDeadline?.milliseconds, due > change.now
        else { return false }
        let expires = activity.startedMilliseconds + activity.attributes.startToCloseTimeout.milliseconds
        run.state.lingeringAttempts.append(
            LingeringAttempt(
                token: run.token(of: activity), activityID: activity.attributes.activityID, slot: activity.slot,
                dueMilliseconds: due,
                expiresMilliseconds: shorter(expires, activity.closeDeadlineMilliseconds),
                heartbeatTimeoutMilliseconds: activity.attributes.heartbeatTimeout.milliseconds))
        return true
    }

    private func isLimited(_ slot: Slot?) -> Bool {
        slot.flatMap { run.namespace?.settings(.activity, $0.queue) }?.isLimited == true
    }

    /// A deleted run stays as long as its attempts linger. Only a limit is worth that for a silent one.
    func shortenLingering(_ change: borrowing Change) {
        let latest = change.now + Self.lingeringMillisecondsMax
        for (index, attempt) in lingering.enumerated() where !isLimited(attempt.slot) {
            run.state.lingeringAttempts[index].dueMilliseconds = min(attempt.dueMilliseconds, latest)
        }
    }

    var backgroundDeadline: Int64? { lingering.isEmpty ? nil : lingering.map(\.dueMilliseconds).min() }

    func advanceBackground(to now: Int64) { if !run.isRunning { endLingering { $0.dueMilliseconds <= now } } }

    func endLingering(where isOver: (LingeringAttempt) -> Bool) {
        for attempt in lingering where isOver(attempt) { run.slot.free(attempt.slot) }
        run.state.lingeringAttempts.removeAll(where: isOver)
    }
}

extension ExecutionMachine {
    /// Takes a heartbeat or the end of an attempt whose run has ended. False: there is no such attempt.
    @discardableResult
    func noteLingering(_ target: ActivityTarget, hasEnded: Bool, _ change: inout Change) -> Bool {
        func isMeant(_ attempt: LingeringAttempt) -> Bool {
            target.token?.isSame(as: attempt.token) ?? attempt.activityID.isExactly(target.activityID)
        }
        guard rules.keepsLingeringAttempts, target.originRunID.isEmpty,
            let run = Target(target).name(in: scope.number).flatMap(lookUp),
            run.namespace === scope, let index = run.state.lingeringAttempts.firstIndex(where: isMeant)
        else { return false }
        reached("a lingering attempt reports after the end of its run")
        update(run, &change) { run, change in
            let attempt = run.state.lingeringAttempts[index]
            let timeout = attempt.heartbeatTimeoutMilliseconds
            run.state.lingeringAttempts[index].dueMilliseconds = min(
                attempt.expiresMilliseconds,
                change.now + (timeout > 0 ? timeout : ActivityPart.lingeringMillisecondsMax))
            if hasEnded { run.activities.endLingering(where: isMeant) }
        }
        return true
    }

    /// The run of the attempt that a worker reports about. A report that comes after the end of the run is refused, but still
    /// tells whether the attempt needs its slot.
    func activityRun(_ target: ActivityTarget, hasEnded: Bool, _ change: inout Change) throws(ExecutionRejection)
        -> Execution
    {
        do throws(ExecutionRejection) {
            if let token = target.token { return try task(token.run) }
            let execution = Temporal.WorkflowExecution(workflowID: target.workflowID, runID: target.runID)
            let run = try run(ofActivity: target.activityID, in: execution)
            if !run.isRunning { noteLingering(target, hasEnded: hasEnded, &change) }
            return run
        } catch {
            noteLingering(target, hasEnded: hasEnded, &change)
            throw error
        }
    }
}

extension ExecutionState {
    var hasLingeringAttempts: Bool { !lingeringAttempts.isEmpty }
}
