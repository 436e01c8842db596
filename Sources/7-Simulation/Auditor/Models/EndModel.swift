import RaftoralTemporalMessages

/// What the history of a function with one saga has to show. Its code begins the step `book`, and undoes that when it is cancelled.
package struct EndModel {
    package static let step = "book"
    package static let compensation = "undo book"

    private let run: Run

    package init(_ run: Run) { self.run = run }

    package func hasScheduled(_ id: String) -> Bool { step(id) != nil }
    package func hasCompleted(_ id: String) -> Bool { step(id)?.end?.eventType == .activityTaskCompleted }

    private func step(_ id: String) -> Run.Step? { run.steps.first { $0.activity?.activityID == id } }

    /// Only a termination may skip a compensation, and nobody has asked for one.
    package var problemOfEnd: String? {
        guard let end = run.end else { return nil }
        if let reason = run.terminationReason { return "\(run.name) was terminated '\(reason)'" }
        guard hasScheduled(Self.step), !hasCompleted(Self.compensation) else { return nil }
        return "\(run.name) has ended by \(end.eventType) without its compensation"
    }

    /// The timeout counts from the end of the start delay.
    package var problemOfTimeout: String? {
        let timeout = run.start.workflowExecutionTimeout.inMilliseconds
        let due = run.beginTime + run.start.firstWorkflowTaskBackoff.inMilliseconds + timeout
        let request = run.events.first { $0.eventType == .workflowExecutionCancelRequested }
        if let time = (request ?? run.end)?.time, time < due { return "\(run.name) times out \(due - time) ms early" }
        let bounded = run.steps.compactMap(\.activity).first { $0.scheduleToCloseTimeout.inMilliseconds > 0 }
        return bounded.map { "the timeout of \(run.name) bounds its step \($0.activityID)" }
    }

    package func problem(ofDelay milliseconds: Int64) -> String? {
        guard let time = run.firstTaskTime, time < run.beginTime + milliseconds else { return nil }
        return "\(run.name) begins after \(time - run.beginTime) ms, but its delay is \(milliseconds) ms"
    }
}
