import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// Proposes the batches of one attempt, one at a time. Whatever goes wrong truncates the stream, and leaves the step alone. Confined
/// to the loop.
final class StreamSender {
    /// Values wait for others to join their batch.
    private static let batchMilliseconds: UInt64 = 100
    /// How long the outcome of a Swift step waits for its last batches. Then its stream is truncated.
    static let lastBatchSecondsMax: UInt64 = 60

    let serial: UInt64
    /// Also those that the cluster has refused.
    private(set) var batchCount: UInt32 = 0
    fileprivate let stream: StepStream
    private weak var execution: RunExecution?
    private var timer: (any ScheduledTimer)?
    private var isDue = false
    private var isSending = false
    /// The last batch is made.
    private var hasEnded = false
    private var wait: WaitID?

    fileprivate init(_ stream: StepStream, of execution: RunExecution) {
        self.stream = stream
        self.execution = execution
        // A split gives a run to another runtime of this process, in the same epoch. Only the clock is common to both.
        serial = max(execution.runtime.lastStreamSerial + 1, execution.runtime.clock.now / .milliseconds(1) * 1_000)
        execution.runtime.lastStreamSerial = serial
    }

    func advance() {
        guard let execution, execution.isRunning, !isSending else { return }
        let (byteCount, isClosed, truncation) = stream.status
        if hasEnded || byteCount == 0 && truncation == nil {
            if isClosed { wait.take().map(execution.wake) }
        } else if byteCount == 0 {
            end(because: truncation ?? "", execution)
            send(nil, execution)
        } else if isDue || isClosed || byteCount >= StepStream.emittedByteCountMax {
            let values = stream.takeBatch()
            do { send(try execution.codec?.stored(values) ?? values, execution) } catch {
                stream.truncate(because: "the codec cannot encode its values")
                advance()
            }
        } else if timer == nil {
            timer = execution.runtime.clock.schedule(after: .milliseconds(Self.batchMilliseconds)) { [weak self] in
                self?.isDue = true
                self?.advance()
            }
        }
    }

    private func send(_ values: Payload?, _ execution: RunExecution) {
        timer.take()?.cancel()
        isDue = false
        isSending = true
        batchCount += 1
        let claim = stream.claim
        let batch = Command.EmittedBatch(
            run: execution.id, epoch: execution.epoch, position: claim.position, key: claim.key, call: claim.marks,
            attempt: stream.attempt, serial: serial, sequence: batchCount, values: values)
        execution.propose(.emittedBatch(batch), settle)
    }

    private func settle(_ execution: RunExecution, _ outcome: ProposalOutcome) -> RunExecution.Verdict {
        switch outcome.kind {
        case .fullHistory:
            stream.truncate(because: "the history has no room for it: emit less, or continue as new earlier")
        case .conflict, .refused: stream.truncate(because: outcome.reason)
        case .applied, .again, .lost, .unspecified, .unrecognized:
            if execution.judge(outcome) == .again { return .again }
        }
        isSending = false
        advance()
        return .settled
    }

    private func end(because reason: String, _ execution: RunExecution) {
        hasEnded = true
        let fields = ["workflow": execution.run.workflowID, "step": stream.claim.key, "reason": reason]
        execution.runtime.scheduler.logger(.warning, "a stream is truncated, and its step continues", fields)
    }

    /// Returns when the cluster has all batches, or the step's record will say that it lacks some.
    fileprivate func finish(_ execution: RunExecution) async {
        let id = execution.makeDelayID()
        wait = id
        advance()
        guard wait != nil else { return }
        try? await execution.delay(.seconds(Self.lastBatchSecondsMax), as: id, outlastsTask: true)
        guard wait.take() != nil, execution.isRunning, !hasEnded else { return }
        let reason = "the cluster has not taken its last batches within \(Self.lastBatchSecondsMax) s"
        if stream.status.byteCount > 0 || stream.status.truncation != nil { batchCount += 1 }
        stream.truncate(because: reason)
        end(because: reason, execution)
    }
}

extension RunExecution {
    /// Nil: the attempt is over.
    func sender(of stream: StepStream) -> StreamSender? { stream.status.isClosed ? nil : makeSender(of: stream) }

    private func makeSender(of stream: StepStream) -> StreamSender? {
        if let sender = streamSenders[stream.claim.position], sender.stream === stream { return sender }
        // Nodes of an earlier level cannot apply a batch, and such a run would take it for a signal.
        guard run.format.hasStreams else {
            let reason = "the step \"\(stream.claim.key)\" has no stream, because its run began before the upgrade"
            if stream.status.truncation != reason { runtime.onMisuse?(id, reason) }
            stream.truncate(because: reason)
            return nil
        }
        let sender = StreamSender(stream, of: self)
        streamSenders[stream.claim.position] = sender
        return sender
    }

    func openStream(of claim: Claim, attempt: UInt32) -> StepStream {
        if !streamSenders.isEmpty { streamSenders[claim.position] = nil }
        return StepStream(of: claim, attempt: attempt)
    }

    /// Precondition: the stream is closed.
    func finish(_ stream: StepStream) async { if isRunning { await makeSender(of: stream)?.finish(self) } }
}
