import RaftoralTemporalMessages

// What happens in a run because time passes. A command says that something is due; what it is stands in the state.
extension Execution {
    /// When the leader has to propose that the run advances. What it has to tell others is due at once, unless it was put off.
    package var wakeMilliseconds: Int64? {
        var next = isRunning ? nextDeadlineMilliseconds : cancellationDeadlineMilliseconds
        if !state.lingeringAttempts.isEmpty, let due = lingeringDeadlineMilliseconds { next = min(due, next ?? .max) }
        if !state.callbacks.isEmpty, let callback = callbackDeadlineMilliseconds { next = min(callback, next ?? .max) }
        return state.outbox.isEmpty ? next : min(state.outboxMilliseconds, next ?? .max)
    }

    var nextDeadlineMilliseconds: Int64? {
        var next = Int64.max
        if state.expiresMilliseconds > 0 { next = state.expiresMilliseconds }
        if let task = state.workflowTask {
            if task.startedIndex > 0 { next = min(next, deadline(of: task)) }
        } else if state.firstTaskMilliseconds > 0, !waitsForLimit, !isPaused {
            next = min(next, state.firstTaskMilliseconds)
        }
        if let first = activities.firstDeadline { next = min(next, first.milliseconds) }
        if let first = timers.firstDeadline { next = min(next, first.milliseconds) }
        if !state.operations.isEmpty, let first = firstOperationDeadline { next = min(next, first.milliseconds) }
        return next == .max ? nil : next
    }

    /// Does all that is due at the time of the command, in the order in which it was due.
    func advance(_ change: inout Change) -> ExecutionResult {
        if !state.callbacks.isEmpty { advanceCallbacks(to: change.now) }
        if !isRunning { advanceCancellations(to: change.now) }
        if !isRunning { endLingering { [now = change.now] in $0.dueMilliseconds <= now } }
        while isRunning, let due = nextDeadlineMilliseconds, due <= change.now {
            if state.expiresMilliseconds == due {
                timeOut(&change)
            } else if let task = state.workflowTask, task.startedIndex > 0, deadline(of: task) == due {
                timeOutWorkflowTask(&change)
            } else if timers.firstDeadline?.milliseconds == due {
                while let first = timers.firstDeadline, first.milliseconds == due {
                    fire(timers.remove(at: first.place), &change)
                }
            } else if let first = activities.firstDeadline, first.milliseconds == due {
                _ = advance(activityAt: first.place, &change)
            } else if let first = firstOperationDeadline, first.milliseconds == due {
                step(operationAt: first.place, &change) { $0.advance(to: $1) }
            } else {
                scheduleWorkflowTask(&change)
            }
        }
        return .done
    }

    private func fire(_ timer: PendingTimer, _ change: inout Change) {
        record(
            [
                .timerFiredEventAttributes(
                    Temporal.TimerFiredEventAttributes(timerID: timer.timerID, startedEventID: timer.startedEventID))
            ], &change)
    }
}
