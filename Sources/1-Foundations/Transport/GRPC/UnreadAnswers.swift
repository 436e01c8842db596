import RaftoralBase

/// Keeps the answers that one connection has not read small.
///
/// A read whose answer finds no room waits here without it, and runs again when the client has caught up. Other calls cannot run
/// twice, so a client that keeps calling and takes no data at all gets its new calls refused.
final class UnreadAnswers {
    private var reads = WaitingReservations()
    /// The expected answers of the reads that run again.
    private var promisedByteCount = 0
    /// The DATA frames that the client has been sent.
    private(set) var frameCount = 0
    /// The memory of the calls that have both begun and been answered since the last of these frames.
    private var ignoredByteCount = 0
    private(set) var refusesCalls = false

    static let refusal = GRPCStatus(
        .resourceExhausted, "this connection does not read its responses: read them, then call again")

    func didSendData() { (frameCount, ignoredByteCount) = (frameCount &+ 1, 0) }

    func didAnswer(byteCount: Int, frameCountAtStart: Int) {
        if frameCountAtStart == frameCount { ignoredByteCount += byteCount + WireLimits.callOverheadByteCount }
    }

    /// Whether a new read may be answered now.
    func admitsRead(on connection: HTTP2Connection) -> Bool { reads.isEmpty && hasRoom(on: connection) }

    private func hasRoom(on connection: HTTP2Connection) -> Bool {
        connection.heldOutputByteCount + promisedByteCount < connection.context.limits.unreadAnswerByteCountMax
    }

    func add(_ read: Reservation, on connection: HTTP2Connection) {
        reads.append(read)
        connection.flushLater()
    }

    /// Call it when the connection has written all that it can.
    func didFlush(_ connection: HTTP2Connection) {
        if connection.outboundByteCount == 0 { ignoredByteCount = 0 }
        refusesCalls = ignoredByteCount / 2 > connection.context.limits.unreadAnswerByteCountMax
        while !reads.isEmpty, hasRoom(on: connection), let read = reads.popFirst() {
            promisedByteCount += read.byteCount
            read.onEnd = { [self, byteCount = read.byteCount] in
                promisedByteCount -= byteCount
                connection.flushLater()
            }
            connection.context.repeatedReads.add(read, of: connection)
        }
    }
}
