import RaftoralCNGHTTP2

/// Finds the frames with header fields in the bytes that a client sends, before nghttp2 reads them.
struct HeaderFrames {
    enum Frame {
        /// A HEADERS frame that has its whole block, and neither padding nor a priority.
        case plain(Range<Int>)
        /// The start of any other frame that may have fields.
        case other
    }

    static let headerLength = 9
    /// SETTINGS_MAX_FRAME_SIZE, which the server leaves at its default.
    private static let payloadLength = 16_384

    /// The bytes before the next frame's header. The client's preface comes first.
    private var skippedCount = 24
    /// The bytes of the next frame's length that have arrived, and their value.
    private var length = (byteCount: 0, value: 0)

    /// Call it with each piece of the connection's bytes until it returns nil.
    @inline(__always)
    mutating func next(in bytes: UnsafeRawBufferPointer, from offset: inout Int) -> Frame? {
        while skippedCount < bytes.count - offset {
            offset += skippedCount
            guard length.byteCount == 0, bytes.count - offset >= Self.headerLength else {
                takeLengthByte(bytes[offset])
                offset += 1
                return .other
            }
            let word = UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
            let (count, type) = (Int(word >> 8), word & 0xFF)
            skippedCount = Self.headerLength + count
            // A CONTINUATION is only valid after a HEADERS frame that is not plain.
            guard type == NGHTTP2_HEADERS.rawValue else { continue }
            let flags = UInt32(bytes[offset + 4]) & ~NGHTTP2_FLAG_END_STREAM.rawValue
            let isPlain = flags == NGHTTP2_FLAG_END_HEADERS.rawValue && count <= Self.payloadLength
            return isPlain && skippedCount <= bytes.count - offset ? .plain(offset..<offset + skippedCount) : .other
        }
        skippedCount -= bytes.count - offset
        return nil
    }

    private mutating func takeLengthByte(_ byte: UInt8) {
        length = (length.byteCount + 1, length.value << 8 | Int(byte))
        skippedCount = length.byteCount == 3 ? Self.headerLength - 3 + length.value : 0
        if length.byteCount == 3 { length = (0, 0) }
    }
}

/// Steps over the encoded fields of a plain HEADERS frame (RFC 7541 §6).
struct FieldCursor {
    let frame: UnsafeRawBufferPointer
    private(set) var offset = HeaderFrames.headerLength

    init(_ frame: UnsafeRawBufferPointer) { self.frame = frame }

    /// Reads a number of RFC 7541 §5.1. Two further bytes are enough for any length within a frame.
    @inline(__always)
    mutating func integer(mask: Int) -> Int? {
        guard offset < frame.count else { return nil }
        var value = Int(frame[offset]) & mask
        offset += 1
        if value < mask { return value }
        for place in 0..<2 where offset < frame.count {
            value += Int(frame[offset] & 0x7F) << (7 * place)
            offset += 1
            if frame[offset - 1] < 0x80 { return value }
        }
        return nil
    }

    @inline(__always)
    mutating func skipString() -> Bool {
        guard let length = integer(mask: 0x7F), length <= frame.count - offset else { return false }
        offset += length
        return true
    }

    /// Whether the frame certainly leaves HPACK's table as it is.
    static func keepsTable(_ frame: UnsafeRawBufferPointer) -> Bool {
        var cursor = FieldCursor(frame)
        while cursor.offset < frame.count {
            let first = frame[cursor.offset]
            if first >= 0x80 {
                guard cursor.integer(mask: 0x7F) != nil else { return false }
            } else {
                guard first < 0x20, let index = cursor.integer(mask: 0x0F), index > 0 || cursor.skipString(),
                    cursor.skipString()
                else { return false }
            }
        }
        return true
    }
}
