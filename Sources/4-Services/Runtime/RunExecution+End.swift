import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

// How the outcome of the function ends the run.
extension RunExecution {
    func returned(_ outcome: Result<Payload, any Error>) {
        executor.execution = nil
        didEndTask()
        if case .failure(let error) = outcome, let flaw = flaw(of: error) { stall(flaw, of: "the run's error") }
        sendEarlyOutcome()
        guard mayEnd() else { return }
        switch outcome {
        case .success(let payload):
            if payload.data.count <= valueByteCountMax {
                conclude(.completed, payload, failure: "")
            } else if calls.isStrict || run.format.endsSafely {
                stall(UnstorableValue(excess(of: payload, "result")), of: "the run's result")
            } else {
                conclude(.failed, nil, failure: excess(of: payload, "result"))
            }
        case .failure(is CancellationError) where isCancelled:
            conclude(.cancelled, nil, failure: withFailedCompensations(run.cancelReason))
        case .failure(let error):
            let typed = typed(error)
            let failure = withFailedCompensations(runtime.bounded(describe(error)))
            conclude(.failed, typed, failure: failure, isFinal: typed != nil || error.isFinal)
        }
    }

    private func withFailedCompensations(_ reason: String) -> String {
        let parts = [reason].filter { !$0.isEmpty } + failedCompensations.map { "a compensation has failed: \($0)" }
        return parts.isEmpty ? "" : runtime.bounded(parts.joined(separator: "; "))
    }

    /// Ends the run, whatever its function does from here on, and has the next one begin.
    func end(before asked: NextRun) {
        guard mayEnd() else { return }
        var next = asked
        next.unreadPositions = messageWaits.unreadPositions
        if run.format.callsObjects { next.header = header(keys: nextKeys(for: "next run"), isAwaited: true) }
        conclude(.completed, nil, failure: "", next: next)
        cancelTasks()
    }

    /// Logs the signals that the code has not received. Returns the waits that may have some, which the cluster cannot tell.
    func reportUnreadSignals() -> [UInt32] {
        let positions = messageWaits.unreadPositions
        let names = run.unreadMessages(at: positions).filter { $0.kind == .signal }.map(\.name)
            .filter { !$0.hasPrefix(SDKName.reservedPrefix) }
        guard !names.isEmpty else { return positions }
        runtime.scheduler.logger(
            .warning, "a run ends with unread signals: only those of a start that reuses its id can begin the next run",
            [
                "workflow": run.workflowID, "count": "\(names.count)",
                "signals": runtime.bounded(Set(names).ordered().joined(separator: ", ")),
            ])
        return positions
    }

    /// False when the execution is over already, or stalls because the history continues.
    private func mayEnd() -> Bool {
        if isRunning, let missed = calls.missedCall(whileCode: "ends before it") { stall(missed) }
        return isRunning
    }

    /// Nil unless the run is strict, and the error is a `Failure` that would not come back as it is.
    func flaw(of error: any Error) -> UnstorableValue? { calls.isStrict ? definition.errors?.flaw(error) : nil }

    /// The error itself, for those who know its type.
    func typed(_ error: any Error) -> Payload? {
        guard let payload = definition.errors?.encode(error) else { return nil }
        return payload.data.count <= valueByteCountMax ? payload : nil
    }

    /// For a value beyond `valueByteCountMax`.
    func excess(of value: Payload, _ what: String) -> String {
        tooLarge(what, value.data.count, valueByteCountMax) + remedyForLargeValue
    }

    /// Empty if a store would not help this run.
    private var remedyForLargeValue: String { store == nil && run.format.usesStores ? ": \(Payload.storeRemedy)" : "" }

    /// The cluster's refusal of a command is only a text.
    func withRemedy(_ refusal: String) -> String {
        let isOfSize =
            refusal.hasPrefix("the command has") || refusal.contains(CommandRejection.Limit.payloadByteCount.rawValue)
        return refusal + (isOfSize ? remedyForLargeValue : "")
    }

    /// The error that was recorded so; nil when it is of another type.
    func error(in payload: Payload?) -> (any Error)? { payload.flatMap { definition.errors?.decode($0) } }
}

func tooLarge(_ what: String, _ byteCount: Int, _ byteCountMax: Int) -> String {
    "the \(what) has \(byteCount) bytes; at most \(byteCountMax) are allowed"
}
