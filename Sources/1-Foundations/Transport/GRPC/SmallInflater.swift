import RaftoralCZlib

/// Inflates a small message in one step, so that it does not wait behind the large ones of `MessageInflater`.
final class SmallInflater {
    /// A compressed message up to this size, before and after decompression, does not wait behind larger ones.
    static let smallMessageByteCountMax = 32 << 10

    private let stream: UnsafeMutablePointer<z_stream>
    private let isReady: Bool
    private var budget: TurnBudget

    init(byteCountPerTurnMax: Int) {
        budget = TurnBudget(byteCountPerTurnMax)
        stream = .allocate(capacity: 1)
        stream.initialize(to: z_stream())
        isReady = inflateInit2_(stream, MAX_WBITS + 16, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size)) == Z_OK
    }

    deinit {
        if isReady { inflateEnd(stream) }
        stream.deallocate()
    }

    /// The size that a gzip member states at its end (RFC 1952 §2.3.1). zlib refuses a member that states a wrong one.
    static func statedByteCount(of member: UnsafeRawBufferPointer) -> Int {
        member.count < 4
            ? 0 : Int(UInt32(littleEndian: member.loadUnaligned(fromByteOffset: member.count - 4, as: UInt32.self)))
    }

    /// Returns nil for a message that is large, malformed, or too much for this turn.
    func inflate(_ member: UnsafeRawBufferPointer, byteCountMax: Int, turn: UInt64) -> [UInt8]? {
        let byteCount = Self.statedByteCount(of: member)
        guard isReady, max(member.count, byteCount) <= min(byteCountMax, Self.smallMessageByteCountMax),
            budget.take(member.count + byteCount, turn: turn), inflateReset(stream) == Z_OK
        else { return nil }
        var isDone = false
        // zlib's fast loop needs room for its longest match.
        let capacity = byteCount + 258
        let message = [UInt8](byteCountMax: capacity) { target, count in
            stream.pointee.next_in = UnsafeMutablePointer(
                mutating: member.assumingMemoryBound(to: UInt8.self).baseAddress)
            stream.pointee.avail_in = UInt32(member.count)
            stream.pointee.next_out = target.baseAddress
            stream.pointee.avail_out = UInt32(capacity)
            isDone = RaftoralCZlib.inflate(stream, Z_FINISH) == Z_STREAM_END && stream.pointee.avail_in == 0
            count = capacity - Int(stream.pointee.avail_out)
        }
        return isDone ? message : nil
    }
}
