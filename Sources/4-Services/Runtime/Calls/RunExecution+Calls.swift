import RaftoralBase
import RaftoralModel

extension RunExecution {
    /// Calls that the context refuses a cancelled Swift run before it stalls as an endless loop.
    static let refusedCallCountMax = 100_000

    /// Gives the call its position. Balance it by `endCall`.
    func begin(_ call: Call, in branch: Branch) throws -> Claim {
        var claim: Claim
        do { claim = try calls.claim(call, by: branch) } catch { throw stall(error) }
        try requireRoom(for: claim, call.kind)
        claim.mayHaveBegun =
            run.format.storesAttempts
            ? hasLostAttempt(at: claim.position)
            : claim.hasMarks && (mayHaveReceived(deliveredIndex) || run.openSteps[claim.position] != nil)
        branch.isInCall = true
        didBegin(call.kind, at: claim.position)
        if hasSagas, claim.hasMarks, let saga = WorkflowSaga.undone ?? WorkflowSaga.current {
            if !call.isCompensation { saga.didCall(call, in: branch) }
            // In another order, a loop could end before it reaches the step again, and nothing would undo it.
            if call.isCompensation ? !saga.subjects.isEmpty : call.hasID { claim.needsAnnouncement = true }
        }
        return claim
    }

    func endCall(at position: UInt32, in branch: Branch) {
        branch.isInCall = false
        openWork.remove(position)
        calls.gate?.didEndCall(at: position)
    }

    func willRun(_ owner: Branches.Owner, isForeign: Bool) {
        watch.reset()
        if branches.willRun(owner, isForeign: isForeign) {
            calls.gate?.didAdvance()
            if branches.current?.hasRunSinceStop == false { runtime.didReturnFromActor(self) }
        }
        if state == .stopped { branches.current?.hasRunSinceStop = true }
    }

    func requireRoom(for claim: Claim, _ kind: HistoryEventKind) throws {
        let countMax = run.allowance(limits.checkpointCountPerRunMax)
        if Int(claim.position) >= countMax {
            stall(Stall(cause: .fullHistory, rest: ": the run has reached the limit of \(countMax) checkpoints"))
        } else if claim.key.hasNUL {
            // Texts of the log end there.
            stall(
                Stall(cause: .refusedCall, rest: ": the name of the \(kind) \"\(claim.key)\" has a NUL character in it")
            )
        }
        guard isRunning else { throw CancellationError() }
    }

    /// Whether an earlier execution may have received the record of this entry, and have acted on it without a trace in the history.
    func mayHaveReceived(_ index: LogIndex) -> Bool {
        !run.format.storesAttempts && executedIndex.map { index <= $0 } ?? false
    }

    /// Whether an earlier execution has come further than this one is now. In a run that does not store its attempts, it may have.
    var mayHavePassedHere: Bool {
        if run.format.storesAttempts { return calls.isReplaying || runtime.checksEndedRun }
        return isCheck || calls.isReplaying || mayHaveReceived(deliveredIndex)
    }

    /// In a run without marks, a step whose task was cancelled has left a gap. It waits until the replay has shown that.
    func waitInGap(at position: UInt32) async throws {
        guard position < calls.replayEnd, run.pauses[position] == nil else { return }
        gapWaits.append(WaitID(position))
        try await waitForChange(as: WaitID(position))
    }

    /// Counts a refusal. True: the task must not continue.
    func isRefusedTooOften() -> Bool {
        refusedCallCount += 1
        // The tasks of an execution that is over have no result to reach.
        guard refusedCallCount > (isRunning ? Self.refusedCallCountMax : 1_000 + 4 * Int(calls.count)) else {
            return false
        }
        let rest =
            ": the code has ignored \(Self.refusedCallCountMax) cancellations of its calls, as `try?` in a loop does. "
            + "Let CancellationError pass"
        stall(Stall(cause: .endlessLoop, rest: rest))
        didEndTask()
        return true
    }
}
