import RaftoralBase
import RaftoralCoreMessages

// What commands are refused for because of their content, wherever the runs are kept.
extension WorkflowLimits {
    package func require(
        _ limit: CommandRejection.Limit, _ value: Int, max: Int
    ) throws(CommandRejection) {
        if value > max { throw .limitExceeded(limit, value: value, max: max) }
    }

    func require(identifier: String, _ name: String) throws(CommandRejection) {
        if identifier.isEmpty { throw .invalid("the \(name) is empty") }
        try require(.identifierByteCount, identifier.utf8.count, max: identifierByteCountMax)
    }

    package func require(payload: Payload?) throws(CommandRejection) {
        guard let payload else { return }
        try require(.identifierByteCount, payload.encoding.utf8.count, max: identifierByteCountMax)
        try require(.payloadByteCount, payload.data.count, max: payloadByteCountMax)
    }

    package func require(failure: String) throws(CommandRejection) {
        try require(.failureByteCount, failure.utf8.count, max: failureByteCountMax)
    }

    package func check(_ start: Command.Start) throws(CommandRejection) {
        try require(identifier: start.workflowID, "workflow id")
        try require(identifier: start.type, "workflow type")
        try require(.identifierByteCount, start.requestID.utf8.count, max: identifierByteCountMax)
        try require(payload: start.input)
        if start.owner == .none { throw .invalid("the run has no owner") }
    }

    package func check(_ end: Command.End, of run: WorkflowRun) throws(CommandRejection) {
        guard end.status.isEnded else { throw .invalid("a run cannot end as \(end.status)") }
        // The code of a stalled run does not match its history, so its result means nothing.
        if !run.stalled.isEmpty, end.status == .completed || end.status == .failed { throw .runStalled(run.id) }
        try require(payload: end.result)
        try require(payload: end.state)
        try require(failure: end.failure)
    }

    package func checkValues(of delegation: Command.Delegation) throws(CommandRejection) {
        try require(payload: delegation.input)
        try require(header: delegation.header)
        try require(.payloadByteCount, delegation.arguments.reduce(0) { $0 + $1.byteCount }, max: payloadByteCountMax)
        try require(.payloadByteCount, delegation.salt?.byteCount ?? 0, max: Self.runHeaderByteCountMax)
    }

    /// The header of a Swift workflow's child or next run. It names the objects whose keys the waiting ancestors hold.
    private static let runHeaderByteCountMax = 64 << 10

    private func require(header: [UInt8]) throws(CommandRejection) {
        try require(.payloadByteCount, header.count, max: Self.runHeaderByteCountMax)
    }

    package func check(_ next: NextRun) throws(CommandRejection) {
        try require(identifier: next.type, "workflow type of the next run")
        try require(payload: next.input)
        try require(.identifierByteCount, next.runKey.utf8.count, max: identifierByteCountMax)
        try require(header: next.header)
        if next.version == 0 { throw .invalid("the next run has the version 0; versions begin with 1") }
    }

    /// - Parameter stateByteCount: of all that counts for the limit of the state.
    package func check(
        _ record: HistoryEvent, of run: WorkflowRun, stateByteCount: Int
    ) throws(CommandRejection) {
        if record.kind != .child && record.kind != .childStart || !run.allowsLongID(record.key) {
            try require(identifier: record.key, "key of the checkpoint")
        }
        try require(.identifierByteCount, record.call.id.utf8.count, max: max(256, identifierByteCountMax))
        try require(payload: record.value)
        try require(failure: record.failure)
        let countMax = run.allowance(checkpointCountPerRunMax)
        guard record.position < UInt32(clamping: countMax) else {
            throw .limitExceeded(.position, value: Int(record.position), max: countMax - 1)
        }
        let byteCount = record.byteCount
        try require(.historyByteCount, run.byteCount + byteCount, max: run.allowance(historyByteCountPerRunMax))
        try require(.stateByteCount, stateByteCount + byteCount, max: stateByteCountMax)
    }
}

extension WorkflowRun {
    /// What this run gets of a limit of histories. A cancelled one needs room for its compensations, also after the messages of
    /// other runs have filled its history to twice the limit.
    package func allowance(_ limit: Int) -> Int {
        followsContract && cancelIndex > 0 ? min(limit, .max / 3) * 3 : limit
    }
}
