import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// An outcome that the code has received before the cluster has it. The code then calls its next step, whose first attempt is stored
/// by the same entry, and so costs no commit.
///
/// Until the outcome is recorded, the code receives nothing else, no body begins and no other command leaves. The code gets an outcome
/// early only if it waits for nothing else, so only a cancellation can come first in the log. In that case a replay takes over.
final class EarlyOutcome {
    /// As the cluster gets it.
    fileprivate var checkpoint: Command.Checkpoint
    fileprivate var isSent = false
    fileprivate var heldCommands: [(command: Command, settle: RunExecution.Settle)] = []
    /// Of tasks that have come back from outside the run. The history says which entry they had received by then.
    fileprivate var heldJobs: [RunExecutor.Item] = []
    fileprivate var waits: [WaitID] = []

    fileprivate init(_ checkpoint: Command.Checkpoint) { self.checkpoint = checkpoint }
}

extension RunExecution {
    /// Returns the record for the code, or nil if the code has to wait until the checkpoint is recorded.
    ///
    /// A trap in the code that follows loses the outcome. So only a first attempt that may be repeated qualifies.
    func deliverEarly(_ plain: Command.Checkpoint) -> HistoryEvent? {
        guard run.format.storesAttempts, let value = plain.value, plain.failure.isEmpty, plain.attempt == 1,
            plain.call?.traits.contains(.runsOnce) == false, plain.searchAttributes.isEmpty, !plain.takesTime,
            earlyOutcome == nil, run.cancelIndex == 0, !run.isPaused, hasNothingElseToDo,
            case .checkpoint(let stored)? = hasCodec ? encoded(.checkpoint(plain)) : .checkpoint(plain),
            !hasStore || values(toUploadOf: .checkpoint(stored)).isEmpty
        else { return nil }
        earlyOutcome = EarlyOutcome(stored)
        unfinishedWorkCount += 1
        deliveredByteCount += stored.value.map(weight) ?? 0
        var record = HistoryEvent(
            position: plain.position, kind: HistoryEventKind(plain.kind), key: plain.key, value: value, failure: "",
            attempt: 1, epoch: epoch, index: deliveredIndex, timeMilliseconds: 0, fireAtMilliseconds: 0,
            isPending: false)
        record.call = plain.call ?? CallMarks()
        return record
    }

    /// Returns false if there is none, or it has left already.
    /// - Parameter next: a step whose first attempt travels with it.
    @discardableResult
    func sendEarlyOutcome(with next: Claim? = nil) -> Bool {
        guard let early = earlyOutcome, !early.isSent else { return false }
        early.isSent = true
        early.checkpoint.nextStep = next.map { NextStep(position: $0.position, key: $0.key, call: $0.marks) }
        unfinishedWorkCount -= 1
        let (command, position) = (Command.checkpoint(early.checkpoint), early.checkpoint.position)
        submit(command) { execution, result in
            if execution.isRecorded(position) {
                execution.recordEvent(at: position)
                return .settled
            }
            if [.conflict, .fullHistory, .refused].contains(result.kind) { execution.dropEarlyOutcome() }
            return execution.judge(result, of: command)
        }
        return true
    }

    /// Returns when no outcome is early any more.
    func waitForEarlyOutcome() async throws {
        sendEarlyOutcome()
        guard let early = earlyOutcome else { return }
        let wait = makeDelayID()
        early.waits.append(wait)
        try await waitForChange(as: wait, outlastsTask: true)
    }

    /// True: the command leaves when the early outcome is recorded.
    func holds(_ command: Command, _ settle: @escaping Settle) -> Bool {
        sendEarlyOutcome()
        earlyOutcome?.heldCommands.append((command, settle))
        return earlyOutcome != nil
    }

    /// True: the job, which has come from outside the run, runs when the early outcome is recorded.
    func holds(foreign job: RunExecutor.Item) -> Bool {
        sendEarlyOutcome()
        earlyOutcome?.heldJobs.append(job)
        return earlyOutcome != nil
    }

    /// Something may have been recorded at this position.
    func followEarlyOutcome(at position: UInt32) {
        guard let early = earlyOutcome, early.checkpoint.position == position, let record = run.record(at: position)
        else { return }
        // An earlier execution in this epoch may have recorded another value.
        guard record.value == early.checkpoint.value, record.failure.isEmpty,
            run.cancelIndex == 0 || run.cancelIndex > record.index
        else {
            reached("a Swift run has received an outcome early, and the log has something else first")
            return runtime.replay(self)
        }
        deliveredIndex = max(deliveredIndex, record.index)
        endEarlyOutcome()
        for wait in early.waits { wake(wait) }
        for (command, settle) in early.heldCommands { propose(command, settle) }
        executor.scheduler.wake(executor)
    }

    /// The cluster has refused it, so nothing that the code has done since then counts, except for a stall.
    private func dropEarlyOutcome() {
        guard let early = earlyOutcome else { return }
        endEarlyOutcome()
        markers = Markers()
        for (command, settle) in early.heldCommands { if case .stall = command { propose(command, settle) } }
    }

    func endEarlyOutcome() {
        guard let early = earlyOutcome.take() else { return }
        for job in early.heldJobs { executor.scheduler.enqueue(job, on: executor) }
    }
}
