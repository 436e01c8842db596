/// Of trace contexts, by the standard. Not to be set: what a run came with has to be read alike on every node.
public enum TraceLimits {
    /// The length of a `traceparent`.
    public static let traceparentByteCount = 55
    /// What is kept of a `tracestate`.
    public static let tracestateByteCountMax = 512
    /// Members of a `tracestate` that are kept.
    public static let tracestateMemberCountMax = 32
    /// Members with more than this are the first to go when there is no room for all.
    public static let shortMemberByteCountMax = 128
    /// A `tracestate` beyond this is not looked at.
    public static let receivedTracestateByteCountMax = 8 << 10
}

/// Bounds of the message codec, which takes no configuration.
public enum CodecLimits {
    /// A decoding may take this much memory for its structs, whatever the length of its input.
    public static let decodingByteCountMin = 64 << 10
    /// Further memory that decoding may take for each byte of input. The smallest Raft entry needs about 22.
    public static let decodingByteCountPerInputByte = 32
    /// What each thread keeps between messages.
    public static let keptArenaByteCountMax = 4 << 20
    /// Identifiers on the wire stay below 2^63, so that arithmetic on them cannot overflow.
    public static let identifierMax = UInt64(Int64.max)
}
