import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

// What makes a repair unsafe.
extension RepairPoint {
    func drops(_ step: RunStep) -> Bool { step.eventID >= eventID && !kept.contains(step.eventID) }

    /// What the operator has to allow explicitly.
    func risks(for run: Execution, _ steps: RunSteps) -> [String] {
        let dropped = steps.all.filter { drops($0) && ($0.child != nil || !retried.contains($0.eventID)) }
        var risks: [String] = []
        if let step = dropped.first(where: { $0.eventID < faultID }) {
            risks.append("The \(step.title) began before the fault, and would run again.")
        }
        if failedStep != nil, let step = dropped.first(where: { $0.eventID > faultID }) {
            risks.append(
                "The \(step.title) ran after the failure, perhaps to compensate for earlier steps. It is not undone, and may run again."
            )
        }
        let wasStopped = run.state.status == .terminated || run.state.status == .timedOut
        if wasStopped, let step = dropped.first(where: { $0.eventID >= faultID && $0.outcome == .completed }) {
            risks.append("The \(step.title) would run again, although the code may match the history again by now.")
        }
        if run.state.isCancelRequested, steps.cancelRequestID >= eventID {
            risks.append("The workflow was asked to cancel. The new run would continue without that request.")
        }
        // A run that continues as new may wait for up to a second without anybody asking for a delay.
        if wasStopped, steps.taskIDs.isEmpty, run.state.executionMilliseconds - run.state.closedMilliseconds > 1_000 {
            risks.append("The workflow was stopped before it was due to start. The new run would start immediately.")
        }
        return risks
    }
}

extension Execution {
    /// A caller has terminated the run, and not a limit or a parent close policy. Precondition: the history is whole.
    var wasTerminatedOnPurpose: Bool {
        guard case .workflowExecutionTerminatedEventAttributes(let end)? = history.last else { return false }
        return end.identity != "history-service"
    }

    /// Predicts the refusal of a reset from the limits that the run had. Its namespace may have higher ones by now.
    func lacksRoom(forResetTo eventID: Int64) -> Bool {
        var limits = RunLimits.standard
        if case .limits(let kept)? = state.limitsBox { limits = kept }
        let byteCountMax = Int(limits.historyByteCount)
        let byteCount = history.slice(from: 1, through: min(eventID, history.count)).count
        return eventID + 8 >= limits.eventCount || byteCount + min(64 << 10, byteCountMax / 16) >= byteCountMax
    }
}
