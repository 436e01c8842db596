import RaftoralEngineMessages
import RaftoralTemporalMessages

extension OperationPart {
    /// The run waits for the first operation that fails; else for the one that has waited longest for a handler; else for any.
    var wait: Wait? {
        let waits = open.map { $0.wait(in: run.state.listedColumns.queue) }
        return waits.first { $0.kind == .operationFails }
            ?? waits.filter { $0.kind == .queuedOperation }.min { $0.sinceMilliseconds < $1.sinceMilliseconds }
            ?? waits.first
    }
}

extension PendingOperation {
    fileprivate func wait(in queue: String) -> Wait {
        var wait = Wait(
            kind: .operation, queue: queue, sinceMilliseconds: scheduledMilliseconds,
            name: "\(scheduled.service)/\(scheduled.operation)")
        guard let attempts = currentAttempts, attempts.dueMilliseconds > 0 else { return wait }
        wait.attempt = attempts.endedCount + 1
        if attempts.isBackingOff { wait.untilMilliseconds = attempts.dueMilliseconds }
        if attempts.endedCount >= 2 {
            let failure = Temporal.Failure(reading: attempts.lastFailure)
            // SDKs wrap what a handler throws, under a message that says little.
            let cause = failure.flatMap { Temporal.Failure(reading: $0.cause) }?.message ?? ""
            (wait.kind, wait.failingActivity) = (.operationFails, scheduled.endpoint)
            wait.message = (cause.isEmpty ? failure?.message ?? "" : cause).shortened(to: Trouble.messageByteCountMax)
            if case .nexusHandlerFailureInfo(let info)? = failure?.failureInfo {
                wait.cause = info.type.shortened(to: Trouble.nameByteCountMax)
            }
        } else if !attempts.isBackingOff {
            (wait.kind, wait.failingActivity) = (.queuedOperation, scheduled.endpoint)
            wait.sinceMilliseconds = attempts.dueMilliseconds
        }
        return wait
    }
}

extension OperationPart {
    func settle(_ partner: Partner) {
        guard let index = operationIndex(ofEvent: partner.eventID), partner.fate != .unspecified else { return }
        run.state.operations[index].isLost = partner.fate != .alive
    }
}
