import RaftoralTemporalMessages

// A run that has ended keeps the operations that it has asked to cancel, until their handlers have heard of it. It adds no events
// for them, and starts none: of an operation that has not started, it only awaits the answer to an attempt that may be under way.
extension Execution {
    /// For how long a workflow that has ended tries to deliver its requests to cancel Nexus operations.
    static let lastCancellationMillisecondsMax: Int64 = 86_400_000
    /// For how long a workflow that has ended waits to hear that an operation has started which it has asked to cancel.
    static let lastStartMillisecondsMax: Int64 = 30_000

    /// The run ends. After a reset, its operations are those of the new run.
    func keepCancellations(_ change: borrowing Change) {
        let keeps = change.rules.cancelsOperationsAfterEnd && kind == .workflow && state.resetRun == 0
        state.operations.removeAll { !keeps || !$0.owesCancellation }
        // The timeouts would shorten the attempts, and nobody waits for the result any more.
        for place in state.operations.indices {
            state.operations[place].scheduled.scheduleToCloseTimeout = nil
            state.operations[place].scheduled.scheduleToStartTimeout = nil
            state.operations[place].scheduled.startToCloseTimeout = nil
        }
    }

    /// The attempt that the leader has to make.
    package func dueAttempt(of operation: PendingOperation) -> DueAttempt? {
        isRunning || operation.isStarted ? operation.dueAttempt : nil
    }

    /// Precondition: the run has ended. A deadline keeps the state store from deleting it.
    var cancellationDeadlineMilliseconds: Int64? {
        state.operations.isEmpty ? nil : state.operations.map { min($0.deadlineMilliseconds, expiry(of: $0)) }.min()
    }

    private func expiry(of operation: PendingOperation) -> Int64 {
        state.closedMilliseconds
            + (operation.isStarted ? Self.lastCancellationMillisecondsMax : Self.lastStartMillisecondsMax)
    }

    /// Precondition: the run has ended.
    func advanceCancellations(to now: Int64) {
        state.operations = state.operations.filter { $0.owesCancellation && now < expiry(of: $0) }
        for place in state.operations.indices where state.operations[place].deadlineMilliseconds <= now {
            _ = state.operations[place].advance(to: now)
        }
    }
}

extension PendingOperation {
    fileprivate var owesCancellation: Bool {
        guard let cancellation else { return false }
        return isStarted ? cancellation.attempts.dueMilliseconds > 0 : !attempts.isBackingOff
    }
}

extension ExecutionState {
    /// The leader has requests to send for the run, which therefore stays, also when it has ended.
    package var hasOpenCalls: Bool { !operations.isEmpty || !callbacks.isEmpty && !openCallbacks.isEmpty }
}
