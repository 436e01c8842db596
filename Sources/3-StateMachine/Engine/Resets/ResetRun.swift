import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The new run of a reset or a repair, before the engine has it. The parts of the old run complete it.
final class ResetRun {
    var state: ExecutionState
    /// The history gets these after the events that the reset applies again.
    var events: [(event: EventAttributes, links: [[UInt8]])] = []
    let command: ExecutionCommand.Reset
    /// The events that the new run keeps.
    let history: EventLog
    /// Nil unless the steps that the new run takes over continue as their next attempts would have.
    let resumed: Repair?
    /// The newest run of the workflow id. The reset terminates it.
    let newest: Execution?
    /// The newest run of the old run's chain. It knows the present parent, and callers that came after the reset point.
    let last: Execution
    let namespace: Namespace
    let flaw: ImportRefusal?

    /// Replays the events of `base` before `pointID`. The timeouts begin again.
    init(
        _ command: ExecutionCommand.Reset, of base: Execution, before pointID: Int64, newest: Execution?,
        in namespace: Namespace, _ change: Change
    ) {
        (self.command, self.newest, self.namespace) = (command, newest, namespace)
        resumed = change.rules.resumesSteps ? command.repair : nil
        last = newest.flatMap { $0.state.firstRunID == base.state.firstRunID ? $0 : nil } ?? base
        let kept = base.history.prefix(through: pointID - 1, blanking: Set(resumed?.blankedEventIDs ?? []))
        history = kept.keepingKeys(of: base.history, change.rules)
        let timeout = base.request.workflowExecutionTimeout.milliseconds
        var rebuild = Rebuild(
            ExecutionState(
                runID: command.runID, request: base.request, status: .running, startedMilliseconds: change.now,
                nextAttempt: 1, firstTaskMilliseconds: change.now, firstRunID: base.state.firstRunID,
                chainExpiresMilliseconds: timeout == 0 ? 0 : change.now + timeout, attempt: base.state.attempt,
                parent: last.state.parent, root: base.state.root, lastCompletionResult: base.state.lastCompletionResult,
                resetRequestID: command.request.requestID, executionMilliseconds: change.now), isImport: false)
        for id in 1..<history.nextEventID { if let event = history.event(id) { rebuild.take(event, change) } }
        state = rebuild.run.state
        flaw = rebuild.flaw
    }

    /// The new run has the events before this one.
    var pointID: Int64 { history.nextEventID }
}
