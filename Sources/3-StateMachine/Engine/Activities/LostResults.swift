import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

// A step of a durable function may have acted, and have a result that cannot be stored. A retry would act again, and a failure
// would start its compensation. So it pauses at once, whatever it has chosen.
extension ActivityPart {
    /// By a failure with this source, a worker asks for such a pause.
    private static let pausingSource = SDKName.pauseSource
    /// The part of its history's size beyond which a result pauses its step, so that the run can still end.
    private static let resultsPercentMax: Int64 = 98

    /// Returns nil if the report is an ordinary one.
    func failureThatPauses(_ end: ExecutionCommand.EndActivity, at index: Int, _ rules: Rules) -> Temporal.Failure? {
        guard rules.pausesSteps, run.kind == .workflow else { return nil }
        if end.outcome == .completed {
            let byteCount = end.content.count
            guard run.sdk.format > 0, let excess = excess(ofResult: byteCount), self[index].isStarted else {
                return nil
            }
            let stalls = run.room.stalls(rules)
            if stalls, byteCount <= HistoryRoom.smallResultByteCountMax { return nil }
            // The other activities of a function fail for the size of a result, but must not overrun its history either.
            guard run.sdk.isStep(self[index].scheduledEventID) || stalls && byteCount <= run.limits.payloadByteCount
            else { return nil }
            return Temporal.Failure(
                message: "the result has \(byteCount) bytes, \(excess)",
                failureInfo: .applicationFailureInfo(.init(type: StepPause.unstorableType, nonRetryable: true)))
        }
        guard end.outcome == .failed, end.content.count <= run.limits.payloadByteCount,
            var failure = Temporal.Failure(reading: end.content), failure.source == Self.pausingSource
        else { return nil }
        // An SDK that finds the source in a history concludes that the server could not pause, and stalls the run.
        failure.source = ""
        return failure
    }

    /// A worker knows neither a limit that has just changed, nor the results of other workers.
    private func excess(ofResult byteCount: Int) -> String? {
        let limits = run.limits
        if byteCount > limits.payloadByteCount {
            return "and may have \(limits.payloadByteCount): store it elsewhere, and return its address"
        }
        let total = Int64(run.history.byteCount + run.bufferedByteCount + byteCount)
        guard total > limits.historyByteCount / 100 * Self.resultsPercentMax else { return nil }
        return "and would overrun the history: raise its limit with 'raftoral namespace update --max-history-bytes'"
    }
}
