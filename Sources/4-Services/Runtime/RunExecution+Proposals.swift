import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

// How the commands of an execution get into the log, and what it does when they are refused.
extension RunExecution {
    enum Verdict {
        case settled
        case again
    }

    typealias Settle = (RunExecution, ProposalOutcome) -> Verdict

    /// Proposes until something is recorded at `position`, by this command or another, or the run is lost.
    func propose(_ plain: Command, at position: UInt32) {
        if calls.gate?.keeps(plain, at: position) == true { return }
        if !hasCodec, markers.areRecorded { return propose(encoded: plain, at: position) }
        guard let command = encoded(plain) else { return }
        guard markers.areRecorded else { return markers.hold(command, at: position) }
        propose(encoded: command, at: position)
    }

    func propose(encoded command: Command, at position: UInt32) {
        propose(command) { execution, result in
            if execution.isRecorded(position) {
                execution.recordEvent(at: position)
                return .settled
            }
            return execution.judge(result, of: command)
        }
    }

    func propose(_ command: Command, _ settle: @escaping Settle) {
        if earlyOutcome == nil || !holds(command, settle) { submit(command, settle) }
    }

    /// As `propose(_:_:)`, without waiting for an early outcome.
    func submit(_ command: Command, failures: Int = 0, _ settle: @escaping Settle) {
        if run.isPaused, case .end = command {
            pause.heldEnd = command
            return
        }
        if hasStore, uploadsValues(of: command, then: { [self] in submit($0, settle) }) { return }
        let workCount = if case .checkpoint = command { 1 } else { 0 }
        unfinishedWorkCount += workCount
        runtime.propose(command) { [self] outcome in
            unfinishedWorkCount -= workCount
            guard state != .stopped else { return }
            if outcome.kind != .again, settle(self, outcome) == .settled { return }
            retry(after: runtime.proposalBackoff(failures: failures)) { execution in
                // A copy whose fate was unknown may have been applied in the meantime.
                if let position = command.recordedPosition,
                    execution.isRecorded(position) || execution.hasAnnouncement(command)
                {
                    reached("a Swift command with an unknown fate turns out to be applied")
                    return execution.recordEvent(at: position)
                }
                execution.submit(command, failures: failures + 1, settle)
            }
        }
    }

    private func hasAnnouncement(_ command: Command) -> Bool {
        guard case .checkpoint(let step) = command, step.announcement > 0 else { return false }
        return run.openSteps[step.position]?.announcement ?? 0 >= step.announcement
    }

    private func retry(after delay: Nanoseconds, _ action: @escaping (RunExecution) -> Void) {
        let retry = nextRetryID
        nextRetryID += 1
        retries[retry] = runtime.clock.schedule(after: delay) { [weak self] in
            guard let self, retries.removeValue(forKey: retry) != nil else { return }
            action(self)
        }
    }

    /// - Parameter command: names the call in the reason of a stall.
    func judge(_ outcome: ProposalOutcome, of command: Command? = nil) -> Verdict {
        switch outcome.kind {
        case .applied: break
        case .again, .unspecified, .unrecognized: return .again
        case .lost:
            reached("a refusal tells a node that it has lost its Swift run")
            runtime.lost(self)
        case .conflict, .fullHistory, .refused:
            if proposeHeldEnd() { break }
            let call =
                command?.callTitle ?? (isRunning ? "a call" : "the result of the run, or the input of the next one")
            let refusal = outcome.reason
            switch outcome.kind {
            case .conflict: stallInsteadOfEnd(Stall(cause: .nonDeterminism, rest: ": \(refusal)"))
            case .fullHistory:
                stallInsteadOfEnd(Stall(cause: .fullHistory, rest: ", and cannot take \(call): \(refusal)"))
            default: stallInsteadOfEnd(Stall(cause: .refusedCall, rest: ": \(call): \(withRemedy(refusal))"))
            }
        }
        return .settled
    }
}

extension Command {
    fileprivate var callTitle: String? {
        let name: String? =
            switch self {
            case .checkpoint(let checkpoint): checkpoint.key
            case .timerStart(let timer): timer.key
            case .signalWait(let wait): wait.key
            case .delegation(let delegation): delegation.key
            default: nil
            }
        return name.map { "\"\(shortened($0))\"" }
    }

    /// The place in the run's history that the command would fill.
    fileprivate var recordedPosition: UInt32? {
        switch self {
        case .checkpoint(let checkpoint): checkpoint.position
        case .timerStart(let timer): timer.position
        case .signalWait(let wait): wait.position
        case .delegation(let delegation): delegation.withdraws ? nil : delegation.position
        case .start, .timerFire, .end, .ownerChange, .stall, .variablePut, .variableCompareAndSwap, .variableDelete,
            .settings, .execution, .updateVerdict, .emittedBatch:
            nil
        }
    }
}
