import RaftoralBase
import RaftoralCoreMessages

// All that the owner of a run has to know of a command's result, in a node as in a worker.
extension ProposalOutcome {
    public init(number: UInt64 = 0, _ answer: Result<CommandResult, CommandError>) {
        switch answer {
        case .success(.refused(let refusal)):
            self.init(number: number, kind: refusal.outcomeKind, reason: refusal.description)
        // Applied before, says the machine; if it was, the effect of it has been or will be seen.
        case .success(.duplicate): self.init(number: number, kind: .again)
        case .success(.started), .success(.ended), .success(.recorded), .success(.alreadyRecorded),
            .success(.timerStarted), .success(.timerFired), .success(.ownerChanged), .success(.stalled),
            .success(.variable), .success(.swapped), .success(.deleted):
            self.init(number: number, kind: .applied)
        // It would be too large the next time, too: the run must not try indefinitely.
        case .failure(.tooLarge(let reason)): self.init(number: number, kind: .refused, reason: reason)
        case .failure: self.init(number: number, kind: .again)
        }
    }
}

extension CommandRejection {
    fileprivate var outcomeKind: OutcomeKind {
        switch self {
        case .staleEpoch, .runEnded, .unknownRun, .runStalled: .lost
        case .superseded, .quotaReached, .unavailable, .moved, .limitExceeded(.stateByteCount, _, _),
            .limitExceeded(.runningCount, _, _):
            .again
        case .positionConflict: .conflict
        case .limitExceeded(.position, _, _), .limitExceeded(.historyByteCount, _, _): .fullHistory
        case .limitExceeded, .invalid, .alreadyExists, .alreadyEnded, .removedID, .unknownTimer, .timerNotDue:
            .refused
        }
    }
}
