import RaftoralEngineMessages
import RaftoralTemporalMessages

// Workers and operators reach a standalone activity by the calls for activities of workflows, with an empty
// workflow id.
extension ExecutionMachine {
    /// Finds the running workflow, which a run id alone may name, too; or else the standalone activity.
    func run(ofActivity id: String, in execution: Temporal.WorkflowExecution) throws(ExecutionRejection) -> Execution {
        guard rules.hasStandaloneActivities, execution.workflowID.isEmpty,
            execution.runID.isEmpty || lookUp(workflowID: "", runID: execution.runID) == nil
        else { return try running(execution) }
        return try find(.activity, id: id, runID: execution.runID)
    }
}

extension Execution { package var asActivity: StandaloneActivityRun { StandaloneActivityRun(run: self) } }

/// The rules of a standalone activity, where they differ from those of an activity in a workflow.
package struct StandaloneActivityRun {
    package let run: Execution

    /// The index of the run's only activity.
    func openIndex() throws(ExecutionRejection) -> Int {
        guard let index = run.activityMemory.open.index(ofEvent: 1) else {
            throw .precondition("activity '\(run.request.workflowID)' is in terminal state \(run.state.status)")
        }
        return index
    }

    /// Unlike within a workflow, a command that does not fit the state of the activity is refused.
    func apply(
        _ control: ActivityControl, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        // Protocol level 7 keeps one request id, and none of a change of options.
        let requestID = if case .options = control { "" } else { control.names.requestID }
        if requestID.repeats(run.standaloneActivity.controlRequestID) { return .done }
        let index = try openIndex()
        let (activity, name) = (run.activities[index], "activity '\(run.request.workflowID)'")
        switch control {
        case .options(let request): return try changeStandaloneOptions(request, index, &change)
        case _ where activity.cancelRequestedEventID > 0: throw .precondition("\(name) has a pending cancellation")
        case .pause where activity.pause != nil: throw .precondition("\(name) is paused already")
        case .unpause where activity.pause == nil: throw .precondition("\(name) is not paused")
        case .reset(let request) where request.restoreOriginalOptions:
            delay(index, by: run.standaloneActivity.firstDelayMilliseconds, change)
        default: break
        }
        let result = try run.activities.apply(control, &change)
        if !change.rules.remembersControls { run.standaloneActivity.controlRequestID = requestID }
        followQueue()
        return result
    }

    private func changeStandaloneOptions(
        _ asked: Temporal.UpdateActivityExecutionOptionsRequest, _ index: Int, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        var others = asked
        others.updateMask?.paths.removeAll { $0 == "start_delay" || $0 == "startDelay" }
        var milliseconds = asked.restoreOriginal ? run.standaloneActivity.firstDelayMilliseconds : nil
        if others.updateMask?.paths.count != asked.updateMask?.paths.count {
            let span = asked.activityOptions?.startDelay
            if let reason = Validation.duration(span, "StartDelay") { throw .invalid(reason) }
            guard run.activities[index].startedMilliseconds == 0 else {
                throw .precondition("cannot update start_delay: the first activity attempt has already been dispatched")
            }
            milliseconds = span.milliseconds
        }
        defer { followQueue() }
        _ = try run.activities.apply(.options(others), &change)
        if let milliseconds { delay(index, by: milliseconds, change) }
        return .options(run.activities.answeredOptions(of: run.activities[index], change.rules))
    }

    /// Sets the start delay, which counts from the start. It has no effect once an attempt has begun.
    private func delay(_ index: Int, by milliseconds: Int64, _ change: borrowing Change) {
        let (due, now) = (run.state.startedMilliseconds + milliseconds, change.now)
        guard run.activities[index].startedMilliseconds == 0, due != run.state.executionMilliseconds else { return }
        // A time in the past would use up the timeouts at once.
        let isWaiting = run.state.executionMilliseconds > now
        run.state.executionMilliseconds = due
        guard isWaiting || due > now else { return }
        run.activities.withdraw(run.activities[index])
        run.activities.modify(index) {
            ($0.scheduledMilliseconds, $0.attemptMilliseconds, $0.isQueued) = (max(due, now), max(due, now), false)
        }
    }

    /// - Parameter wait: as a workflow would wait for this activity.
    func adjusted(_ wait: Wait) -> Wait {
        var wait = wait
        // Lists show a run with this wait as paused, which it is only once its attempt has ended.
        if wait.kind == .paused, run.activityMemory.open.contains(where: { $0.isStarted }) { wait.kind = .activity }
        if wait.kind == .activity, wait.untilMilliseconds == run.state.executionMilliseconds {
            wait.kind = .delayedStart
        }
        return wait
    }

    /// Lists have the queue of the run.
    private func followQueue() {
        guard let activity = run.activityMemory.open.element(ofEvent: 1) else { return }
        run.state.request.taskQueue = .init(name: activity.attributes.taskQueue.name)
    }
}

extension StandaloneActivity {
    var byteCount: Int {
        attachedLinks.reduce(
            200 + nexusContext.count + controlRequestID.utf8.count + (cancellation?.reason.utf8.count ?? 0)
        ) {
            $0 + $1.count
        }
    }

    mutating func countHeartbeat(at milliseconds: Int64) {
        (heartbeatCount, heartbeatMilliseconds) = (heartbeatCount + 1, milliseconds)
    }
}

extension Execution {
    /// Empty for a run of another kind.
    package internal(set) var standaloneActivity: StandaloneActivity {
        get { if case .activity(let activity) = state.standalone { activity } else { StandaloneActivity() } }
        set { state.standalone = .activity(newValue) }
    }
}
