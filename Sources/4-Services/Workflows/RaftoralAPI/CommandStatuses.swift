import RaftoralBase
import RaftoralModel
import RaftoralRouter
import RaftoralRuntime
import RaftoralTransport

extension CommandRejection {
    /// The status of a call whose command was refused.
    var status: GRPCStatus {
        if self == .moved { return .moved }
        let code: GRPCCode =
            switch self {
            case .alreadyExists, .alreadyEnded, .removedID: .alreadyExists
            case .unknownRun, .unknownTimer: .notFound
            case .runEnded, .runStalled, .staleEpoch, .positionConflict, .timerNotDue: .failedPrecondition
            case .limitExceeded(let limit, _, _): limit.isOfTheRequest ? .invalidArgument : .resourceExhausted
            case .quotaReached: .resourceExhausted
            case .unavailable, .moved: .unavailable
            case .superseded: .aborted
            case .invalid: .invalidArgument
            }
        if case .limitExceeded(.payloadByteCount, _, _) = self {
            return GRPCStatus(code: code, message: "\(description): \(Payload.storeRemedy)")
        }
        return GRPCStatus(code: code, message: description)
    }
}

extension CommandRejection.Limit {
    /// The request by itself is too large, whatever the state of the cluster.
    fileprivate var isOfTheRequest: Bool {
        switch self {
        case .identifierByteCount, .payloadByteCount, .failureByteCount, .variableKeyByteCount,
            .variableValueByteCount:
            true
        case .position, .historyByteCount, .runningCount, .stateByteCount, .variableCount, .requestByteCount: false
        }
    }
}

extension CommandResult {
    /// For results that are not the answer that was asked for.
    var status: GRPCStatus {
        switch self {
        case .refused(let refusal): refusal.status
        case .duplicate:
            GRPCStatus(
                .unavailable, "the command took effect, but its answer was lost: repeat it with the same request_id")
        default: GRPCStatus(.internalError, "unexpected result \(self)")
        }
    }
}
