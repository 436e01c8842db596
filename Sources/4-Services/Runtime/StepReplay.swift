import RaftoralBase
import RaftoralModel

/// In tests and in development, a replay takes the place of an execution before that receives the result of its step. So the first
/// run behaves as after a restart: what a body has changed in its workflow's data is gone, and code that differs in a replay stalls.
struct StepReplay {
    /// Records of a Swift run up to which tests and workers in development replay it after every step. Then they do so after each
    /// further quarter.
    static let closelyReplayedRecordCountMax = 100

    /// Whether a step has ended since the execution began.
    fileprivate(set) var isDue = false
    /// The records that the run had when this execution took the place of another. It is 0 for any other execution.
    fileprivate(set) var recordCount = 0

    static func isDue(atRecordCount count: Int, after lastCount: Int) -> Bool {
        count <= closelyReplayedRecordCountMax || 4 * count >= 5 * lastCount
    }
}

extension RunExecution {
    /// The outcome of a step is about to be proposed. Only a run that stores its attempts has all its progress in the history.
    func requestReplay() {
        guard run.format.storesAttempts else { return }
        if StepReplay.isDue(atRecordCount: run.records.count, after: stepReplay.recordCount) { stepReplay.isDue = true }
    }

    /// Returns false while a replay would interrupt a body, repeat a proposal, or have to wait for the tasks that await actors.
    /// The execution then tries again at its next record. Precondition: the tasks are at rest.
    func continueFromReplay() -> Bool {
        guard isRunning, openBodyCount == 0, areAllWaitsRecorded, retries.isEmpty, markers.areRecorded,
            largeValues.isIdle, !openWork.cancelsChildren, calls.gate == nil, calls.isOrderReliable
        else { return false }
        let next = RunExecution(run: run, runtime: runtime, definition: definition, executedIndex: executedIndex)
        next.stepReplay.recordCount = run.records.count
        next.span = span.take()
        next.spanTrace = spanTrace
        runtime.start(next)
        return true
    }
}
