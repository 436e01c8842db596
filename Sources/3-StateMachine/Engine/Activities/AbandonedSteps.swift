import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages

// A step that may have acted waits for an operator's answer. A cancellation or the end of its run takes it away without one, and then
// nobody knows its outcome. So the run keeps the name of the step, and the verdict reports it until an operator dismisses it.
// The same list has the operations that a cancelled context of TypeScript has not begun, because each may have been a clean-up.
// Such an entry is the name of the SDK's marker, which has a reserved prefix.
//
// A split and a move keep the names. After continue-as-new they stay with the old run. A reset ends the report.
extension ActivityPart {
    /// Different names of abandoned steps that a run keeps.
    private static let abandonedNameCountMax = 20
    /// The name of an abandoned step, as far as the run keeps it.
    fileprivate static let abandonedNameByteCountMax = 100

    var abandonedNameByteCount: Int { run.state.abandonedSteps.reduce(0) { $0 + 32 + $1.utf8.count } }

    /// The step ends without a result, and without an answer.
    func abandon(_ step: PendingActivity, _ change: borrowing Change) {
        guard change.rules.listsAbandonedSteps, run.kind == .workflow, mayHaveActed(step, change) else { return }
        reached("a step that may have acted is abandoned")
        keep(abandonedName: step.attributes.activityType.name)
    }

    func didRecord(marker name: String, _ change: borrowing Change) {
        guard change.rules.listsSkippedOperations, name.skippedOperation != nil else { return }
        keep(abandonedName: name)
    }

    /// A running attempt counts if its failure would have waited for an answer.
    private func mayHaveActed(_ step: PendingActivity, _ change: borrowing Change) -> Bool {
        // The lost cluster may have made the attempt, also if no entry has held it yet.
        if step.awaitsRelease || step.isSingleAttempt && run.restored.awaitsRelease(change) { return true }
        return step.mayHaveActed && (step.isExhausted || pausesWhenExhausted(step, change))
    }

    func keep(abandonedName whole: String) {
        let (name, known) = (whole.shortened(to: Self.abandonedNameByteCountMax), run.state.abandonedSteps)
        guard known.count < Self.abandonedNameCountMax, !known.contains(where: { $0.isExactly(name) }) else { return }
        run.state.abandonedSteps.append(name)
    }
}

extension String {
    /// For an entry of `reportedSteps`: the operation that a cancelled context has not begun. Nil for the name of an abandoned step.
    package var skippedOperation: String? {
        let prefix = SDKName.skippedPrefix.utf8
        return utf8.starts(with: prefix) ? String(decoding: utf8.dropFirst(prefix.count), as: UTF8.self) : nil
    }
}

extension PendingActivity {
    fileprivate var mayHaveActed: Bool {
        isExhausted ? isSingleAttempt || isOutcomeUnknown : awaitsRelease || isStarted && isSingleAttempt
    }
}

extension Execution {
    /// Why Raftoral's own calls do not delete the run: nobody would settle its step, and its id could make that step again.
    package var doubtAgainstDeletion: String? {
        let remedy = "and a deletion would hide that: find out whether it has, and"
        if let name = state.reportedSteps.first {
            if let operation = name.skippedOperation {
                return "workflow '\(request.workflowID)' has skipped \(operation) after a cancellation, and a deletion "
                    + "would hide that: find out whether it was needed, and run 'raftoral workflow dismiss'"
            }
            return "the cancelled step '\(name)' of workflow '\(request.workflowID)' may have acted, "
                + "\(remedy) run 'raftoral workflow dismiss'"
        }
        guard isRunning,
            let step = activities.open.first(where: \.mayHaveActed) ?? swift.pausedSteps.first(where: \.mayHaveActed)
        else { return nil }
        let name = step.attributes.activityType.name.shortened(to: ActivityPart.abandonedNameByteCountMax)
        return "the step '\(name)' of workflow '\(request.workflowID)' may have acted, "
            + "\(remedy) answer it by 'raftoral step', or end the run and dismiss the step"
    }
}

extension ExecutionState {
    /// The names of the abandoned steps that the verdict reports.
    package var reportedSteps: [String] { abandonedSteps.isEmpty || resetRun != 0 || isDeleted ? [] : abandonedSteps }

    mutating func forgetAbandonedSteps() { abandonedSteps = [] }
}
