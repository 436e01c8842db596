import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The streams of a Swift run's steps. They follow from its history, so resets, splits and restores need nothing more.
///
/// A Swift step has no event before its end, so a reader cannot tell which batches count. The engine therefore writes the labels. It
/// drops late and repeated batches, and ends a stream by a batch of its own if the step's last attempt has not said all.
struct SwiftStreams {
    fileprivate struct Stream {
        /// Of its last batch.
        var label: StreamLabel
        var index: LogIndex
        var isTruncated: Bool
    }

    /// By the key number of the step, which no other owner or position changes.
    fileprivate var byStep: [UInt64: Stream] = [:]
    fileprivate var names: Set<UTF8Key> = []

    mutating func follow(_ payloads: [UInt8], at index: LogIndex) {
        let parts = NumberedFields(payloads[...]).parts(PayloadsField.payloads)
        guard let label = parts.first.flatMap({ StreamLabel(json: Array($0.bytes(PayloadField.data))) }),
            let source = label.source
        else { return }
        byStep[source.keyNumber] = Stream(label: label, index: index, isTruncated: parts.count == 1)
        names.insert(UTF8Key(label.step))
    }
}

extension SwiftPart {
    /// Nil unless the step's last batch is of this epoch. Epochs begin anew after a reset.
    fileprivate func liveStream(of batch: Command.EmittedBatch) -> SwiftStreams.Stream? {
        guard let stream = run.swiftMemory.streams.byStep[batch.call?.keyNumber ?? 0] else { return nil }
        return stream.index > run.id.index && stream.label.source?.epoch == batch.epoch ? stream : nil
    }

    fileprivate func append(_ batch: Command.EmittedBatch, _ change: borrowing Change) {
        let source = StreamLabel.Source(keyNumber: batch.call?.keyNumber ?? 0, epoch: batch.epoch, serial: batch.serial)
        var label = StreamLabel(
            step: batch.key, began: change.now, attempt: Int64(batch.attempt), sequence: Int64(batch.sequence),
            source: source)
        if let former = run.swiftMemory.streams.byStep[source.keyNumber]?.label {
            label.step = former.step
            let isSameAttempt = liveStream(of: batch)?.label.source == source
            label.began = isSameAttempt ? former.began : max(change.now, former.began.saturatingSum(1))
        } else {
            if let id = batch.call?.id, !id.isEmpty { label.step += "/\(id)" }
            if run.swiftMemory.streams.names.contains(UTF8Key(label.step)) { label.step += "#\(batch.position)" }
        }
        let input = label.payload.list + (batch.values?.list ?? [])
        run.append(.workflowExecutionSignaledEventAttributes(.init(signalName: StreamBatch.name, input: input)), change)
    }

    /// Comes before the record of a step, and needs no room: it adds at most one short event for each step that has emitted.
    func endStream(of step: Command.Checkpoint, _ change: borrowing Change) {
        let streams = run.swiftMemory.streams.byStep
        guard step.streamBatchCount > 0 || !streams.isEmpty, step.kind == .step, endsSafely else { return }
        var last = Command.EmittedBatch(
            run: step.run, epoch: step.epoch, position: step.position, key: step.key, call: step.call,
            attempt: step.attempt, serial: step.streamSerial, sequence: 1)
        if let own = liveStream(of: last), own.label.source?.serial == step.streamSerial {
            guard !own.isTruncated, own.label.sequence < step.streamBatchCount else { return }
            last.attempt = UInt32(clamping: own.label.attempt)
            last.sequence = UInt32(clamping: own.label.sequence + 1)
        } else if step.streamBatchCount == 0 {
            guard streams[step.call?.keyNumber ?? 0] != nil else { return }
            // The values of an earlier attempt must not pass for those of this one.
            last.values = Payload(data: Array("[]".utf8))
        }
        append(last, change)
    }

    /// A repair keeps the outcome of a step, but not the batches behind its point.
    func truncateStream(ofKept step: HistoryEvent, of base: Execution, _ change: borrowing Change) {
        guard step.kind == .step, let whole = base.swiftMemory.streams.byStep[step.call.keyNumber]?.label,
            run.swiftMemory.streams.byStep[step.call.keyNumber]?.label != whole
        else { return }
        let notice = Command.EmittedBatch(
            run: run.id, position: step.position, key: step.key, call: step.call, attempt: step.attempt, sequence: 1)
        append(notice, change)
    }
}

extension SwiftCommands {
    func add(
        _ batch: Command.EmittedBatch, to run: Execution, _ function: WorkflowRun, _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        guard function.followsContract else {
            throw .invalid("a run that began below protocol level 11 has no streams")
        }
        guard batch.serial > 0, batch.sequence > 0 else { throw .invalid("the batch has no serial or no sequence") }
        let limits = change.limits
        try limits.require(.identifierByteCount, batch.key.utf8.count, max: limits.identifierByteCountMax)
        try limits.require(
            .identifierByteCount, batch.call?.id.utf8.count ?? 0, max: max(256, limits.identifierByteCountMax))
        try limits.require(payload: batch.values)
        if function.hasRecord(at: batch.position) { return .alreadyRecorded }
        if let last = run.swift.liveStream(of: batch)?.label,
            (batch.serial, Int64(batch.sequence)) <= (last.source?.serial ?? 0, last.sequence)
        {
            reached("a batch of a Swift step comes late or twice")
            return .alreadyRecorded
        }
        let percent = Int(batch.values == nil ? StreamBatch.noticePercent : StreamBatch.streamPercentMax)
        func share(of limit: Int) -> Int { min(limit, .max / 100) * percent / 100 }
        try limits.require(
            .historyByteCount, run.history.byteCount + (batch.values?.byteCount ?? 0),
            max: share(of: limits.historyByteCountPerRunMax))
        try limits.require(.position, Int(run.history.count), max: share(of: limits.checkpointCountPerRunMax))
        engine.update(run, &change) { $0.swift.append(batch, $1) }
        return .recorded
    }
}
