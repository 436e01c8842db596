import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel

// Only a termination ends a Swift run without its compensations. A limit stalls it, and a cancellation leads out of that stall.
extension SwiftPart {
    /// False for a run that began below protocol level 11, and for the run of a worker.
    var endsSafely: Bool { run.state.function?.followsContract == true }

    private var stallCause: StallCause? { run.function.flatMap { StallCause(reason: $0.stalled) } }

    /// No step can have begun. The history cannot tell, because it has a step only when that has ended.
    var isUnexecuted: Bool {
        guard let function = run.function, function.records.isEmpty else { return false }
        let isUnclaimed =
            function.ownerIncarnation == 0 && function.epoch.rawValue == function.unexecutedEpoch.rawValue &+ 1
        return isUnclaimed || run.state.firstTaskMilliseconds > 0
    }

    /// The signals of other runs and the large results of children wait with their senders.
    var isFull: Bool { endsSafely && run.isRunning && stallCause == .fullHistory }

    /// Another cause must not replace the mark of a run that has stopped a node.
    var stallsWhenTooLong: Bool { endsSafely && stallCause?.isFatal != true }

    func stallForLength(_ change: borrowing Change) {
        let limit = change.limits.historyByteCountPerRunMax
        guard !isFull, let function = run.function, run.history.byteCount >= function.allowance(limit) else { return }
        stall(
            "\(StallCause.fullHistory.rawValue): it has \(run.history.byteCount) bytes; at most \(limit) are allowed",
            change)
    }

    /// For a request to cancel. The code then makes no call that could be refused again, and has room for its compensations.
    func retryRefusal(_ rules: Rules) {
        guard endsSafely, stallCause == .refusedCall || stallCause == .fullHistory, let function = run.function else {
            return
        }
        changeOwner(.init(run: run.id, newOwner: function.owner, newOwnerIncarnation: function.ownerIncarnation), rules)
    }
}
