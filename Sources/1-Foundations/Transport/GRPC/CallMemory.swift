import RaftoralBase

// Bounds the open calls of a server by the memory that they hold. A connection may take as much as all of them leave free: the
// more of them hold something, the less each may. Its reserve is always its own, so that no caller can shut out the others.
extension HTTP2Connection {
    final func charge(_ byteCount: Int, to call: HTTP2Stream) {
        call.chargedByteCount += byteCount
        callByteCount += byteCount
        context.callByteCount += byteCount
    }

    final func hasRoomForCall(byteCount: Int) -> Bool { callByteCount + byteCount <= callByteCountMax }

    /// The last quarter is for calls that end soon.
    final var hasRoomForWaiting: Bool { callByteCount <= callByteCountMax / 4 * 3 }

    private final var callByteCountMax: Int { context.callByteCountPerConnectionMax }

    final var tooManyCalls: GRPCStatus {
        GRPCStatus(
            .resourceExhausted,
            "the \(streams.count) open calls of this connection use up its part of the server's "
                + "\(context.limits.openCallByteCountMax) bytes for calls: "
                + "try again when some have ended")
    }
}

extension HTTP2Context {
    var callByteCountPerConnectionMax: Int {
        max(limits.reservedCallByteCount, limits.openCallByteCountMax - callByteCount)
    }

    /// A connection may hold as much output as all of them leave free: the more of them hold something, the less each may, and
    /// there is always room left for callers who take what they ask for.
    func hasRoomForOutput(ofConnection byteCount: Int) -> Bool {
        guard byteCount <= limits.outboundByteCountPerConnectionMax else { return false }
        if byteCount <= limits.outboundByteCountMax - outboundByteCount - unsentByteCount { return true }
        onOutputExceeded()
        return false
    }

    /// Reads can wait, so they leave half of the room for output to the calls that cannot run again. If that half stays
    /// full, slow readers hold it, and waiting longer would only stall the others.
    var hasRoomForReads: Bool {
        if outboundByteCount + unsentByteCount <= limits.outboundByteCountMax / 2 {
            readsWaitUntil = nil
            return true
        }
        onOutputExceeded()
        let deadline = readsWaitUntil ?? clock.now + .milliseconds(limits.stalledOutputMilliseconds)
        readsWaitUntil = deadline
        return clock.now > deadline
    }

    /// Whether a read may get an answer of this size now. If so, the answer counts for this turn.
    func admitsAnswer(byteCount: Int) -> Bool {
        (byteCount <= LargeMessageQueue.smallRequestByteCountMax || hasRoomForReads)
            && budgets.answering.takeAnySize(byteCount, turn: turnNumber)
    }
}
