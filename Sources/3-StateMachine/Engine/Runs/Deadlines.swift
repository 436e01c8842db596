// Time passes for a run through `Advance` commands. A command says only that something is due; the state says what.
extension Execution {
    /// The time at which the leader has to propose that the run advances.
    package var wakeMilliseconds: Int64? {
        if isHeld { return nil }
        let next = reduceParts(isRunning ? nextDeadline : .max, Parts.BackgroundDeadline())
        return next == .max ? nil : next
    }

    private var expiry: Int64 {
        state.expiresMilliseconds > 0 && !ending.hasTimedOut ? state.expiresMilliseconds : .max
    }

    private var nextDeadline: Int64 {
        var next = expiry
        if state.firstTaskMilliseconds > 0, workflowTask.phase == .idle, !waitsForLimit, !isPaused, !awaitsParent,
            !call.waitsForKey
        {
            next = min(next, state.firstTaskMilliseconds)
        }
        return reduceParts(next, Parts.Deadline())
    }

    /// Does all that is due at the time of the command, in the order of the deadlines.
    func advance(_ change: inout Change) {
        visitParts(Parts.AdvanceBackground(), &change)
        while isRunning, case let due = nextDeadline, due < .max, due <= change.now {
            guard expiry != due else {
                ending.timeOut(&change)
                continue
            }
            let advance = Parts.Advance(due: due)
            visitParts(advance, &change)
            // A deadline that no part has is the end of the start delay.
            if advance.due != nil { workflowTask.schedule(&change) }
        }
    }
}
