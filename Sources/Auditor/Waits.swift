import RaftoralTemporalMessages

/// Something that an open run waits for, and that has to happen without any further call of a client.
package struct Wait: Hashable, CustomStringConvertible {
    package let workflowID: String
    package let runID: String
    package let rule: Rule
    private let subject: String

    init(_ run: Run, for subject: String, _ rule: Rule = .waitsEnd) {
        (workflowID, runID, self.subject, self.rule) = (run.workflowID, run.runID, subject, rule)
    }

    package var description: String { "run \(runID) of \(workflowID) waits for \(subject)" }
}

// Progress: with workers at work and nothing paused, all these waits end.
extension Auditor {
    /// - Parameter limit: how many of the runs may work at the same time.
    package func waits(in stored: [Run], limit: Int?) -> [Wait] {
        let evidence = evidence(stored)
        let open = evidence.runs.filter(\.isOpen)
        let isFull = limit.map { open.count(where: \.hasHadTask) >= $0 } ?? false
        return open.flatMap { run in
            if run.isOfSwift { return waits(ofSwift: run) }
            return (isFull && !run.hasHadTask ? [] : ownWaits(of: run, evidence))
                + waitsForClosePolicy(of: run, evidence)
        }
    }

    private func ownWaits(of run: Run, _ evidence: Evidence) -> [Wait] {
        var waits: [Wait] = []
        let unseen = run.events.reversed().prefix { $0.eventType != .workflowTaskCompleted }
        if let event = unseen.last(where: \.needsWorkflowTask) {
            waits.append(Wait(run, for: "a workflow task after event \(event.eventID)"))
        }
        for step in run.steps where step.end == nil {
            guard let childRunID = step.childRunID, let id = step.child?.workflowID else {
                waits.append(Wait(run, for: "the end of event \(step.begin.eventID), \(step.begin.eventType)"))
                continue
            }
            if !evidence.runs(of: id).contains(where: { $0.isOpen && $0.start.firstExecutionRunID == childRunID }) {
                waits.append(Wait(run, for: "the child of event \(step.begin.eventID)", .awaitedChildrenLive))
            }
        }
        return waits
    }

    private func waits(ofSwift run: Run) -> [Wait] {
        let timers = run.steps.filter { $0.end == nil }.map { Wait(run, for: "the end of event \($0.begin.eventID)") }
        let isCancelled = run.events.contains { $0.eventType == .workflowExecutionCancelRequested }
        return timers + (isCancelled ? [Wait(run, for: "its cancellation")] : [])
    }

    /// An operator's reset of either side may outlast the policy.
    private func waitsForClosePolicy(of child: Run, _ evidence: Evidence) -> [Wait] {
        let ids = [child.workflowID, child.start.parentWorkflowExecution?.workflowID ?? ""]
        guard ids.allSatisfy({ !incompleteIDs.contains($0) && evidence.runs(of: $0).allSatisfy { $0.origin == nil } })
        else { return [] }
        return evidence.closedParents(of: child).filter { $0.policy == .terminate }.map {
            Wait(child, for: "its termination by \($0.run.name)")
        }
    }
}

extension Temporal.HistoryEvent {
    fileprivate var needsWorkflowTask: Bool {
        switch eventType {
        case .workflowExecutionStarted, .workflowExecutionSignaled, .workflowExecutionCancelRequested,
            .childWorkflowExecutionStarted, .workflowExecutionUpdateAdmitted:
            true
        case .timerCanceled: false
        default: isOfWorkflowTask || endedEventID != nil
        }
    }
}
