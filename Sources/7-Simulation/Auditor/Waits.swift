import RaftoralTemporalMessages

/// Something that an open run waits for, and that has to happen without any further call of a client.
package struct Wait: Hashable, CustomStringConvertible {
    package let workflowID: String
    package let runID: String
    package let rule: Rule
    /// A reset has revived an operation whose result no run has kept, so the status may report it as lost.
    package fileprivate(set) var mayBeLost = false
    private let subject: String

    init(_ run: Run, for subject: String, _ rule: Rule = .waitsEnd) {
        (workflowID, runID, self.subject, self.rule) = (run.workflowID, run.runID, subject, rule)
    }

    package var description: String { "run \(runID) of \(workflowID) waits for \(subject)" }
}

// Progress: with workers at work and nothing paused, all these waits end.
extension Auditor {
    /// The code of this Swift workflow does not fit its own history, so only a termination ends it.
    package static let stallingType = "unreadable"

    /// - Parameter limits: how many runs of a type may work at the same time.
    package func waits(in stored: [Run], limits: [String: Int]) -> [Wait] {
        let evidence = evidence(stored)
        let open = evidence.runs.filter(\.isOpen)
        let full = limits.filter { type, limit in open.count { $0.type == type && $0.hasHadTask } >= limit }
        return waitsForWebhooks(evidence) + waitsForLastSignals(evidence)
            + open.flatMap { run in
                if run.isOfSwift { return waits(ofSwift: run) }
                return (full[run.type] != nil && !run.hasHadTask ? [] : ownWaits(of: run, evidence))
                    + waitsForClosePolicy(of: run, evidence)
            }
    }

    /// An ended run hears no answer. Its signal must arrive if the receiver has been open ever since.
    private func waitsForLastSignals(_ evidence: Evidence) -> [Wait] {
        let senders = evidence.runs.filter {
            !$0.isOpen && $0.terminationReason == nil && !deletedRunIDs.contains($0.runID)
                && !incompleteIDs.contains($0.workflowID)
        }
        return senders.flatMap { run in
            run.steps.compactMap { step in
                guard hasOneClock, step.end == nil, !run.isCopied(step.begin), let signal = step.signal,
                    !signal.childWorkflowOnly,
                    let id = signal.workflowExecution?.workflowID,
                    let receiver = evidence.runs(of: id).last, receiver.isOpen, receiver.beginTime < step.begin.time,
                    !incompleteIDs.contains(id), evidence.traces(of: Effect(.signal, signal.signalName)).isEmpty
                else { return nil }
                return Wait(receiver, for: "signal \(signal.signalName) of \(run.name)")
            }
        }
    }

    /// A deletion ends the attempts of a callback.
    private func waitsForWebhooks(_ evidence: Evidence) -> [Wait] {
        evidence.runs.compactMap { run in
            guard let url = run.start.completionCallbacks.first?.nexus?.url, url.hasSuffix("/\(run.tag)"),
                !webhooks.contains(url),
                !incompleteIDs.contains(run.workflowID),
                !evidence.hasOpenRun(of: run.workflowID, after: run.start.firstExecutionRunID),
                !evidence.runs(of: run.workflowID).contains(where: { deletedRunIDs.contains($0.runID) })
            else { return nil }
            return Wait(run, for: "its webhook")
        }
    }

    private func ownWaits(of run: Run, _ evidence: Evidence) -> [Wait] {
        // The time of a calendar may be days away.
        if run.isSample, !run.hasHadTask, run.start.firstWorkflowTaskBackoff.inMilliseconds > 30_000 { return [] }
        var waits: [Wait] = []
        let unseen = run.events.reversed().prefix { $0.eventType != .workflowTaskCompleted }
        if let event = unseen.last(where: \.needsWorkflowTask) {
            waits.append(Wait(run, for: "a workflow task after event \(event.eventID)"))
        }
        for step in run.steps where step.end == nil {
            if let first = step.handlerRunID, evidence.hasOpenRun(of: step.operation?.workflowID ?? "", after: first) {
                continue
            }
            guard let childRunID = step.childRunID, let id = step.child?.workflowID else {
                var wait = Wait(run, for: "the end of event \(step.begin.eventID), \(step.begin.eventType)")
                wait.mayBeLost = step.operation.map { evidence.hasAbandoned($0, in: run.workflowID) } ?? false
                waits.append(wait)
                continue
            }
            if !evidence.hasOpenRun(of: id, after: childRunID) {
                waits.append(Wait(run, for: "the child of event \(step.begin.eventID)", .awaitedChildrenLive))
            }
        }
        return waits
    }

    private func waits(ofSwift run: Run) -> [Wait] {
        guard run.type != Self.stallingType else { return [] }
        let timers = run.steps.filter { $0.end == nil }.map { Wait(run, for: "the end of event \($0.begin.eventID)") }
        if run.type == Self.pausingType, !run.events.contains(where: \.isWaitForSignal) {
            return [Wait(run, for: "its paused steps")]
        }
        return timers + (run.isAskedToCancel ? [Wait(run, for: "its cancellation")] : [])
    }

    /// An operator's reset of either side may outlast the policy.
    private func waitsForClosePolicy(of child: Run, _ evidence: Evidence) -> [Wait] {
        let ids = [child.workflowID, child.start.parentWorkflowExecution?.workflowID ?? ""]
        guard ids.allSatisfy({ !incompleteIDs.contains($0) && evidence.runs(of: $0).allSatisfy { $0.origin == nil } })
        else { return [] }
        let isAsked = evidence.runs(of: child.workflowID).contains {
            $0.start.firstExecutionRunID == child.start.firstExecutionRunID && $0.isAskedToCancel
        }
        return evidence.closedParents(of: child).filter {
            $0.policy == .terminate || $0.policy == .requestCancel && !isAsked
        }.map {
            Wait(child, for: "the close policy of \($0.run.name)")
        }
    }
}

extension Evidence {
    /// Only a run that can be repaired keeps the results that come after its end. A reset passes them to its new run, so a second
    /// reset of the same run finds none.
    fileprivate func hasAbandoned(_ operation: OperationName, in workflowID: String) -> Bool {
        let all = runs(of: workflowID)
        return all.contains { run in
            let isFinal = [.workflowExecutionCompleted, .workflowExecutionCanceled, .workflowExecutionContinuedAsNew]
                .contains(run.end?.eventType)
            let resetCount = all.count { $0.origin?.baseRunID == run.runID }
            return (isFinal || resetCount > 1)
                && run.steps.contains { $0.end == nil && $0.operation?.tag == operation.tag }
        }
    }

    fileprivate func hasOpenRun(of workflowID: String, after firstRunID: String) -> Bool {
        runs(of: workflowID).contains { $0.isOpen && $0.start.firstExecutionRunID == firstRunID }
    }
}

extension Temporal.HistoryEvent {
    var needsWorkflowTask: Bool {
        switch eventType {
        case .workflowExecutionStarted, .workflowExecutionSignaled, .workflowExecutionCancelRequested,
            .childWorkflowExecutionStarted, .workflowExecutionUpdateAdmitted:
            !isStreamBatch
        case .timerCanceled: false
        default: isOfWorkflowTask || endedEventID != nil
        }
    }
}

extension Temporal.HistoryEvent {
    fileprivate var isWaitForSignal: Bool {
        guard case .markerRecordedEventAttributes(let marker) = attributes else { return false }
        return marker.markerName.hasPrefix("signal/")
    }
}
