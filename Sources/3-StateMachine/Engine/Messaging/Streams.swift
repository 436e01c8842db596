import RaftoralEngineMessages
import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// What a step of a durable function emits for readers of the history: signals that mean nothing to the function itself.
///
/// A worker sends a batch as the details of a heartbeat, so the attempt's token proves it, and a former attempt is refused.
/// Batches stay in the history. A reset drops those after its point, and continue-as-new passes none on.
package enum StreamBatch {
    /// The name of the signals, and the encoding of a batch's first payload.
    package static let name = SDKName.streamSignal
    /// Streams may fill a history up to this part of its limits, so that the run itself can finish.
    static let streamPercentMax: Int64 = 75
    /// A batch without values says that its stream is truncated. It may go further.
    static let noticePercent: Int64 = 90

    static func isOne(_ payloads: [UInt8]) -> Bool {
        // The label is short, and other heartbeats are not worth decoding.
        var fields = ProtobufFields(payloads[...])
        guard case (_, .bytes(let label))? = try? fields.next(), label.count < 4_096 else { return false }
        return (try? Temporal.Payload(decoding: Array(label)))?.metadata["encoding"]?.elementsEqual(name.utf8) == true
    }

    static func requireRoom(for payloads: [UInt8], in run: Execution) throws(ExecutionRejection) {
        let percent =
            NumberedFields(payloads[...]).all(PayloadsField.payloads).count > 1 ? streamPercentMax : noticePercent
        let waitingByteCount = run.bufferedByteCount + payloads.count
        guard payloads.count <= min(Int(run.limits.payloadByteCount), Execution.bufferedByteCountMax / 2),
            100 * (run.history.count + Int64(run.state.bufferedEvents.count)) / percent < run.limits.eventCount,
            100 * Int64(run.history.byteCount + waitingByteCount) / percent < run.limits.historyByteCount
        else { throw .invalid("the history has no room for this batch of a stream: emit less, or continue as new") }
        // A full buffer would interrupt the workflow task.
        guard !run.workflowTask.isProtected, run.state.bufferedEvents.count < Execution.bufferedEventCountMax / 2,
            waitingByteCount <= Execution.bufferedByteCountMax / 2
        else { throw .exhausted("the workflow is busy with a workflow task: send the batch again") }
    }

    static func record(_ payloads: [UInt8], in run: Execution, _ change: inout Change) throws(ExecutionRejection) {
        try requireRoom(for: payloads, in: run)
        run.record(
            .workflowExecutionSignaledEventAttributes(.init(signalName: name, input: payloads)), needsWorker: false,
            &change)
    }
}

extension EventAttributes {
    package var isStreamBatch: Bool {
        if case .workflowExecutionSignaledEventAttributes(let signal) = self {
            signal.signalName == StreamBatch.name
        } else {
            false
        }
    }
}

extension ExecutionCommand.Heartbeat {
    func isStreamBatch(of run: Execution, _ rules: Rules) -> Bool {
        rules.hasStreams && run.kind == .workflow && !run.isSwiftWorkflow && StreamBatch.isOne(details)
    }
}
