public struct WireLimits: Sendable {
    /// One gRPC message, also after decompression.
    public var messageByteCountMax = 4 << 20
    /// The headers of one call.
    public var headerListByteCountMax = 16 << 10
    /// A header block that continues beyond this ends its connection. Up to here, and above `headerListByteCountMax`, it is
    /// a call that fails.
    public var headerBlockByteCountMax = 64 << 10
    /// Announced to clients. They queue further calls without a word, so `openCallByteCountMax` should refuse them earlier.
    public var concurrentStreamCountMax: UInt32 = 262_144
    /// Memory for the open calls of one server: each counts with its headers, its request and `callOverheadByteCount`. A
    /// connection may take as much as all of them leave free, and always `reservedCallByteCount`. Further calls fail.
    public var openCallByteCountMax = 512 << 20
    /// Memory that every connection may use for open calls, whatever the others use.
    public var reservedCallByteCount = 256 << 10
    /// What an open call counts for, beside its headers and its request.
    public static let callOverheadByteCount = 2 << 10
    /// New calls after which a connection reads no more in this turn, so that their refusals or answers are written first.
    public var unsentRefusalCountMax = 1024
    /// Connections of one server, if file descriptors allow. Then a new one replaces one without calls.
    public var connectionCountMax = 16_384
    /// Connections looked at to find one without calls.
    public var idleSearchCountMax = 256
    /// The large requests of clients that one server receives and handles at a time. Those of workers may take as much again.
    /// Flow control keeps further ones at their senders.
    public var largeRequestByteCountMax = 16 << 20
    /// Unsent output of a connection from which its reads wait, instead of adding their answers.
    public var unreadAnswerByteCountMax = 4 << 20
    /// What one server handles of large messages in one turn. It applies to each of reading, decoding, answering reads, and writing.
    public var bulkByteCountPerTurnMax = 2 << 20
    /// The flow-control window of a stream. That of a unary request is 64 KiB until the server has room for the request.
    public var streamWindowByteCount: Int32 = 1 << 20
    /// The flow-control window of a connection.
    public var connectionWindowByteCount: Int32 = 8 << 20
    /// Silence after which a connection gets a PING.
    public var keepaliveIntervalMilliseconds: UInt64 = 30_000
    /// The time for the answer to that PING. Then the connection is closed.
    public var keepaliveTimeoutMilliseconds: UInt64 = 10_000
    /// Idle time after which a client checks a connection with a PING before it sends a call on it.
    public var idleConnectionTrustMilliseconds: UInt64 = 2_000
    /// The time for the answer to that PING. Then the client opens a new connection.
    public var idleProbeTimeoutMilliseconds: UInt64 = 2_000
    /// From accept to the end of the client preface and its SETTINGS.
    public var handshakeTimeoutMilliseconds: UInt64 = 10_000
    /// TLS handshakes of callers in progress; each has `handshakeTimeoutMilliseconds`. One more ends the oldest.
    public var handshakeCountMax = 1024
    /// Addresses of which a client remembers the names that their certificates have to bear.
    public var resolvedNameCountMax = 4096
    /// Output that the system has not taken yet beyond which a connection writes and reads no more.
    public var outputHighWatermarkByteCount = 1 << 20
    /// Output waiting in one stream beyond which its handler is asked to stop writing, until half of it is gone.
    public var streamOutputHighWatermarkByteCount = 256 << 10
    /// Output waiting in one stream beyond which the call fails: its handler did not stop writing.
    public var streamOutputByteCountMax = 64 << 20
    /// Received messages of one connection that no handler has taken yet. A call that needs more fails.
    public var inboundByteCountPerConnectionMax = 64 << 20
    /// The same for all connections of one server or channel.
    public var inboundByteCountMax = 512 << 20
    /// Unsent output of one connection, if the others leave as much free. A call that would add more fails.
    public var outboundByteCountPerConnectionMax = 128 << 20
    /// Unsent output of all connections of one server.
    public var outboundByteCountMax = 256 << 20
    /// Once calls fail for want of this room, connections that take nothing for so long are cut. Reads wait as long for
    /// the responses of other connections to be taken.
    public var stalledOutputMilliseconds: UInt64 = 2_000
    /// Memory of ended streams and frames that one server or channel keeps for reuse.
    public var keptSessionByteCountMax = 4 << 20
    /// What decompression of messages may read and write in one turn of one server or channel. What is over it waits
    /// for the next turn. Small messages may take as much again.
    public var inflatedByteCountPerTurnMax = 256 << 10
    /// The smallest answer that is compressed for a caller that compresses.
    public var compressedByteCountMin = 1 << 10
    /// Answers that one server compresses in one turn. It sends further ones uncompressed.
    public var compressedByteCountPerTurnMax = 256 << 10
    /// Frames that achieve nothing, such as RST_STREAM, which a connection may send or provoke at once.
    public var unproductiveFrameBurstMax: UInt64 = 4096
    /// The rate of such frames that a connection may keep up.
    public var unproductiveFramesPerSecondMax: UInt64 = 256
    /// A call that its caller cancels after this time, or at its deadline, does not count as such a frame.
    public var patienceMilliseconds: UInt64 = 10
    /// What such a call takes of its connection's budget, which is one second each second.
    public var abandonedCallMicroseconds: UInt64 = 20
    /// Calls of one channel that wait for a connection or for a free stream.
    public var queuedCallCountMax = 16_384
    /// The time for one attempt to connect, without its DNS lookup. A TLS handshake gets the same time again.
    public var connectTimeoutMilliseconds: UInt64 = 5_000
    /// The first pause between attempts to connect. It doubles each time, ±20 %.
    public var reconnectBackoffMillisecondsMin: UInt64 = 50
    /// The longest such pause.
    public var reconnectBackoffMillisecondsMax: UInt64 = 2_000

    public init() {}
}
