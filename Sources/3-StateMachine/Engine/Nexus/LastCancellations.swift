import RaftoralEngineMessages

// A run that has ended keeps the operations that it has asked to cancel, until their handlers have heard of it. It adds no events
// for them, and starts none: of an operation that has not started, it only awaits the answer to an attempt that may be under way.
extension OperationPart {
    /// For how long a workflow that has ended tries to deliver its requests to cancel Nexus operations.
    static let lastCancellationMillisecondsMax: Int64 = 86_400_000
    /// For how long a workflow that has ended waits to hear that an operation has started which it has asked to cancel.
    static let lastStartMillisecondsMax: Int64 = 30_000

    /// The run ends. After a reset, its operations are those of the new run.
    func didClose(_ change: borrowing Change) {
        guard !open.isEmpty else { return }
        awaitLateResults(change)
        let keeps = change.rules.cancelsOperationsAfterEnd && run.kind == .workflow && run.state.resetRun == 0
        run.state.operations.removeAll { !keeps || !$0.owesCancellation }
        // The timeouts would shorten the attempts, and nobody waits for the result any more.
        for index in open.indices {
            run.state.operations[index].scheduled.scheduleToCloseTimeout = nil
            run.state.operations[index].scheduled.scheduleToStartTimeout = nil
            run.state.operations[index].scheduled.startToCloseTimeout = nil
        }
    }

    /// The attempt that the leader has to make.
    package func dueAttempt(of operation: PendingOperation) -> DueAttempt? {
        run.isRunning || operation.isStarted ? operation.dueAttempt : nil
    }

    /// A deadline keeps the state store from deleting it.
    var backgroundDeadline: Int64? {
        open.isEmpty || run.isRunning
            ? nil : open.map { min($0.deadlineMilliseconds, expiry(of: $0)) }.min()
    }

    private func expiry(of operation: PendingOperation) -> Int64 {
        run.state.closedMilliseconds
            + (operation.isStarted ? Self.lastCancellationMillisecondsMax : Self.lastStartMillisecondsMax)
    }

    func advanceBackground(to now: Int64) {
        guard !run.isRunning else { return }
        run.state.operations = open.filter { $0.owesCancellation && now < expiry(of: $0) }
        for index in open.indices where open[index].deadlineMilliseconds <= now {
            _ = run.state.operations[index].advance(to: now)
        }
    }

    /// An ended run must not cancel an operation that the new run of its reset awaits.
    func yield(toReset next: ResetRun) {
        let awaited = Set(next.state.operations.map(\.scheduledEventID))
        if !run.isRunning { run.state.operations.removeAll { awaited.contains($0.scheduledEventID) } }
    }

    /// A deleted run gives up its cancellations.
    func removeAll() { run.state.operations = [] }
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
    package var hasCallbacks: Bool { !callbacks.isEmpty }
}
