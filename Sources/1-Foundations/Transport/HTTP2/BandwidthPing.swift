/// Decides when to answer the PING by which gRPC-Go measures whether its flow-control window is too small.
///
/// The client sends the next one as soon as it has the answer and gets data, so each response would cost both sides another read
/// and write. The answer therefore waits until the client has got enough data for the window to matter, or until the connection's
/// next sweep. Other PINGs are answered at once.
struct BandwidthPing {
    static let payload: UInt64 = 0x0204_1010_090E_0707
    /// A Go client's PING for measuring bandwidth is answered once the client has got this much since the previous answer.
    static let sampleByteCount = 32 << 10

    private var isOwed = false
    private var sentByteCount = 0

    /// Returns false if the PING has to be answered now.
    mutating func postpone() -> Bool {
        guard !isOwed, sentByteCount < Self.sampleByteCount else {
            sentByteCount = 0
            return false
        }
        isOwed = true
        return true
    }

    /// Returns true if a postponed answer is due.
    mutating func didSend(byteCount: Int) -> Bool {
        sentByteCount &+= byteCount
        return sentByteCount >= Self.sampleByteCount && takeOwed()
    }

    mutating func takeOwed() -> Bool {
        guard isOwed else { return false }
        self = BandwidthPing()
        return true
    }
}
