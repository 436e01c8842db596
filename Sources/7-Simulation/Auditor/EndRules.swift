import RaftoralTemporalMessages

// No surprises: nothing ends or begins unless somebody has asked for it.
extension Auditor {
    /// The first word of the input of a schedule's runs.
    package static let scheduledTag = "scheduled"

    func checkTerminations(_ evidence: Evidence) {
        let asked = Set(calls.filter { !$0.isRefused }.map(\.effect))
        for run in evidence.runs {
            guard let reason = run.terminationReason, !hasCause(run, reason, asked, evidence) else { continue }
            report(.endsHaveCauses, "\(run.name) was terminated '\(reason)'")
        }
    }

    private func hasCause(_ run: Run, _ reason: String, _ asked: Set<Effect>, _ evidence: Evidence) -> Bool {
        let id = run.workflowID
        if asked.contains(Effect(.termination, reason)) || incompleteIDs.contains(id) { return true }
        if asked.contains(Effect(.reset, reason)) { return evidence.reset(ending: run) != nil }
        switch reason {
        case "by parent close policy":
            return incompleteIDs.contains(run.start.parentWorkflowExecution?.workflowID ?? "")
                || evidence.closedParents(of: run).contains {
                    ($0.policy == .terminate || $0.policy == .requestCancel && isUnrecorded(run, in: $0.run))
                        && (!hasOneClock || $0.run.end?.time ?? 0 <= run.end?.time ?? 0)
                }
        case "TerminateIfRunning WorkflowIdReusePolicy":
            return evidence.runs(of: id).contains { $0.beginsChain && $0.beginTime == run.end?.time }
        default: return terminatingSchedules.contains(where: id.hasPrefix)
        }
    }

    /// No task of such a child could handle a cancellation.
    private func isUnrecorded(_ child: Run, in parent: Run) -> Bool {
        !child.hasHadTask && !parent.steps.contains { $0.childRunID == child.start.firstExecutionRunID }
    }

    /// The id of a scheduled workflow ends with its nominal time, such as `T00:00:09Z`. No plan lasts for a day.
    func checkSchedulePauses(_ evidence: Evidence) {
        let day: Int64 = 86_400_000
        for (prefix, begin, end) in schedulePauses where hasOneClock {
            for run in evidence.runs where run.workflowID.hasPrefix(prefix) && run.workflowID.hasSuffix("Z") {
                let time =
                    run.workflowID.dropLast().suffix(8).split(separator: ":").reduce(0) { $0 * 60 + (Int64($1) ?? 0) }
                    * 1_000
                if begin % day < time, time < end % day {
                    report(.pausesHold, "\(run.name) has a time in the pause of its schedule")
                }
            }
        }
    }

    /// A reset may revive an ended action beside the next one, but no action may begin beside an open run.
    func checkSchedule(_ prefix: String, _ evidence: Evidence) {
        guard hasOneClock, !incompleteIDs.contains(where: { $0.hasPrefix(prefix) }) else { return }
        let runs = evidence.runs.filter { $0.workflowID.hasPrefix(prefix) }
        let actions = runs.filter { $0.beginsChain && $0.tag == Self.scheduledTag }
        let chains = Set(actions.map(\.runID))
        for (place, action) in actions.enumerated() {
            for run in runs where chains.contains(run.start.firstExecutionRunID) && run.runID != action.runID {
                guard run.beginTime < action.beginTime, action.beginTime < run.end?.time ?? .max,
                    run.start.firstExecutionRunID == actions[max(0, place - 1)].runID
                else { continue }
                report(.schedulesKeepPolicy, "\(action.name) begins while \(run.name) is open")
            }
        }
    }
}
