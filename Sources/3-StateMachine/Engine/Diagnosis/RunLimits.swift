import RaftoralBase
import RaftoralEngineMessages

/// A limit that a run meets by living long. Continue-as-new resets all of them.
package enum RunLimit: String, CaseIterable, Sendable {
    case events, signals, updates, checkpoints
    case bytes = "history bytes"

    /// The part of a limit of its history, signals or updates from which a run is reported as near that limit.
    package static let nearPercentMin = 80

    /// The flag of `raftoral namespace update` that raises it.
    package var flag: String {
        switch self {
        case .events, .checkpoints: "--max-history-events"
        case .bytes: "--max-history-bytes"
        case .signals: "--max-signals"
        case .updates: "--max-updates"
        }
    }

    package static func isNear(_ count: Int, _ limit: Int) -> Bool { count * 100 / nearPercentMin >= limit }
}

extension ExecutionState {
    /// The kind of messages of which it may get no further one.
    package var reachedMessageLimit: RunLimit? {
        ownSignalCount >= limits.signalCount
            ? .signals : updateCount >= limits.updateCount ? .updates : nil
    }

    /// The limit that the run approaches or has reached; of several, one that ends it.
    /// - Parameter count: of its events, or of the checkpoints of a Swift workflow.
    package func nearLimit(count: Int64, historyByteCount: Int, _ limits: WorkflowLimits) -> RunLimit? {
        guard status == .running else { return nil }
        let (isSwiftWorkflow, own) = (function != nil, self.limits)
        if RunLimit.isNear(
            historyByteCount, isSwiftWorkflow ? limits.historyByteCountPerRunMax : Int(own.historyByteCount))
        {
            return .bytes
        }
        if RunLimit.isNear(Int(count), isSwiftWorkflow ? limits.checkpointCountPerRunMax : Int(own.eventCount)) {
            return isSwiftWorkflow ? .checkpoints : .events
        }
        if RunLimit.isNear(ownSignalCount, Int(own.signalCount)) { return .signals }
        return RunLimit.isNear(updateCount, Int(own.updateCount)) ? .updates : nil
    }
}

extension EventLog {
    /// The reason, if the last event says that the cluster has terminated the run for a limit. Nobody has asked for that, unlike for
    /// the terminations by resets, deletions and policies.
    package var limitTermination: String? {
        guard case .workflowExecutionTerminatedEventAttributes(let end)? = event(count)?.attributes,
            end.identity == ExecutionMachine.identity,
            end.reason == "GrpcMessageTooLarge" || end.reason.hasSuffix("exceeds limit.")
        else { return nil }
        return end.reason.shortened(to: Trouble.nameByteCountMax)
    }
}
