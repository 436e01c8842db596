import RaftoralBase
import RaftoralEngineMessages

// An operator's command for several activities of a workflow changes all of them or none.
extension ControlCommand {
    /// Leaves out the activities that have ended since the command was proposed.
    func controls(in run: Execution) -> [ActivityControl] {
        guard !scheduledEventIDs.isEmpty else { return [control] }
        return scheduledEventIDs.compactMap { run.activities.element(ofEvent: $0) }.map { control.naming($0.id) }
    }
}

extension ActivityControl {
    fileprivate func naming(_ activityID: String) -> Self {
        switch self {
        case .pause(var request):
            request.activityID = activityID
            return .pause(request)
        case .unpause(var unpause):
            unpause.request.activityID = activityID
            return .unpause(unpause)
        case .reset(var request):
            request.activityID = activityID
            return .reset(request)
        case .options(var request):
            request.activityID = activityID
            return .options(request)
        }
    }
}

extension ActivityPart {
    /// Returns the result for the last activity.
    func apply(together controls: [ActivityControl], _ change: inout Change) throws(ExecutionRejection)
        -> ExecutionResult
    {
        guard !controls.isEmpty else { throw .notFound("the workflow has no such open activity") }
        try rehearse(controls, change)
        let entropy = change.entropy
        defer { change.entropy = entropy }
        var result = ExecutionResult.done
        for control in controls {
            if let repeated = answer(toRepeated: control, change.rules) {
                result = repeated
                continue
            }
            result = try apply(control, &change)
            remember(control, change.rules)
            // Each activity gets its own jitter.
            change.entropy &+= 1
        }
        return result
    }

    /// Throws what one of the controls would throw, and changes nothing. An open activity can refuse only new options, and a
    /// repetition of its single attempt.
    fileprivate func rehearse(_ controls: [ActivityControl], _ change: Change) throws(ExecutionRejection) {
        let before = run.activityMemory
        defer { run.activityMemory = before }
        var unused = change
        for control in controls where answer(toRepeated: control, change.rules) == nil {
            try requireNoRepetition(by: control, change.rules)
            guard case .options = control, open.index(of: control.names.activityID, change.rules) != nil else {
                continue
            }
            _ = try apply(control, &unused)
        }
    }
}

extension [ExecutionCommand] {
    /// For the step of a batch job, which has one command for each activity of its run.
    func rehearseControls(in engine: ExecutionMachine, _ change: Change) throws(ExecutionRejection) {
        var controls: [ActivityControl] = []
        for case .activityOptions(let asked) in self { controls.append(asked.control) }
        guard engine.rules.controlsActivitiesTogether, controls.count > 1 else { return }
        try engine.running(controls[0].names.run).activities.rehearse(controls, change)
    }
}
