import RaftoralCNGHTTP2

/// Takes the field `authorization` out of HEADERS frames before nghttp2 reads them, and decodes it only when it changes.
///
/// Most clients keep this field out of HPACK's table, and send it whole with each call. Decoding a JWT from Huffman's code would
/// then cost more than the rest of the transport. Such a field neither reads nor changes the table (RFC 7541 §6.2.2, §6.2.3), so
/// the other fields mean the same without it. A frame that is split, padded, continued or malformed passes unchanged.
struct AuthorizationFilter {
    private static let frameHeaderLength = 9
    /// SETTINGS_MAX_FRAME_SIZE, which the server leaves at its default.
    private static let frameLength = 16_384
    /// RFC 7541, appendix A.
    private static let staticIndex = 23

    /// The bytes before the next frame's header. The client's preface comes first.
    private var skippedCount = 24
    /// The bytes of the next frame's length that have arrived, and their value.
    private var length = (byteCount: 0, value: 0)
    private var encoded: [UInt8] = []
    private var decoded: Authorization?
    private var shortened: [UInt8] = []

    /// Passes the bytes of a connection on, in order, until `pass` returns a negative number. Returns its last result.
    /// - Parameter pass: gets an authorization together with exactly the one frame that it was taken from.
    @inline(__always)
    mutating func read(_ bytes: UnsafeRawBufferPointer, pass: (UnsafeRawBufferPointer, Authorization?) -> Int) -> Int {
        var (offset, passed) = (0, 0)
        while let frame = nextWholeFrame(in: bytes, from: &offset) {
            guard shorten(UnsafeRawBufferPointer(rebasing: bytes[frame])) else { continue }
            let before = UnsafeRawBufferPointer(rebasing: bytes[passed..<frame.lowerBound])
            var result = before.isEmpty ? 0 : pass(before, nil)
            if result >= 0 { result = shortened.withUnsafeBytes { [decoded] in pass($0, decoded) } }
            guard result >= 0 else { return result }
            passed = frame.upperBound
        }
        return pass(UnsafeRawBufferPointer(rebasing: bytes[passed...]), nil)
    }

    private mutating func nextWholeFrame(in bytes: UnsafeRawBufferPointer, from offset: inout Int) -> Range<Int>? {
        while skippedCount < bytes.count - offset {
            offset += skippedCount + 1
            skippedCount = 0
            length = (length.byteCount + 1, length.value << 8 | Int(bytes[offset - 1]))
            guard length.byteCount == 3 else { continue }
            skippedCount = Self.frameHeaderLength - 3 + length.value
            length = (0, 0)
            if offset >= 3, offset + skippedCount <= bytes.count { return offset - 3..<offset + skippedCount }
        }
        skippedCount -= bytes.count - offset
        return nil
    }

    /// Sets `shortened` and `decoded`, unless the frame has to stay as it is.
    private mutating func shorten(_ frame: UnsafeRawBufferPointer) -> Bool {
        guard UInt32(frame[3]) == NGHTTP2_HEADERS.rawValue,
            UInt32(frame[4]) & ~NGHTTP2_FLAG_END_STREAM.rawValue == NGHTTP2_FLAG_END_HEADERS.rawValue,
            frame.count <= Self.frameHeaderLength + Self.frameLength, let range = Self.findField(in: frame)
        else { return false }
        let field = UnsafeRawBufferPointer(rebasing: frame[range])
        if !encoded.withUnsafeBytes({ $0.isSameSecret(as: field) }) {
            (encoded, decoded) = (Array(field), Self.decode(field, after: decoded))
        }
        guard decoded != nil else { return false }
        shortened.removeAll(keepingCapacity: true)
        shortened.append(contentsOf: UnsafeRawBufferPointer(rebasing: frame[..<range.lowerBound]))
        shortened.append(contentsOf: UnsafeRawBufferPointer(rebasing: frame[range.upperBound...]))
        let length = shortened.count - Self.frameHeaderLength
        (shortened[1], shortened[2]) = (UInt8(length >> 8), UInt8(length & 0xFF))
        return true
    }

    /// Steps over the fields (RFC 7541 §6) to the first authorization that is not indexed.
    private static func findField(in frame: UnsafeRawBufferPointer) -> Range<Int>? {
        var cursor = Cursor(bytes: frame, offset: frameHeaderLength)
        while cursor.offset < frame.count {
            let (start, first) = (cursor.offset, frame[cursor.offset])
            let mask = first >= 0x80 ? 0x7F : first >= 0x40 ? 0x3F : first >= 0x20 ? 0x1F : 0x0F
            guard let index = cursor.integer(mask: mask) else { return nil }
            // An indexed field and a change of the table's size are only this number.
            if mask == 0x7F || mask == 0x1F { continue }
            guard index > 0 || cursor.skipString() else { return nil }
            // The name's length of 13 is the byte \r.
            let isAuthorization =
                index == 0
                ? UnsafeRawBufferPointer(rebasing: frame[start + 1..<cursor.offset]) == "\rauthorization"
                : index == staticIndex
            guard cursor.skipString() else { return nil }
            if isAuthorization { return mask == 0x0F ? start..<cursor.offset : nil }
        }
        return nil
    }

    private static func decode(_ field: UnsafeRawBufferPointer, after earlier: Authorization?) -> Authorization? {
        var inflater: OpaquePointer?
        guard nghttp2_hd_inflate_new(&inflater) == 0 else { return nil }
        defer { nghttp2_hd_inflate_del(inflater) }
        var (pair, flags) = (nghttp2_nv(), Int32(0))
        let count = nghttp2_hd_inflate_hd2(
            inflater, &pair, &flags, field.baseAddress?.assumingMemoryBound(to: UInt8.self), field.count, 1)
        guard count == field.count, flags & Int32(NGHTTP2_HD_INFLATE_EMIT.rawValue) != 0 else { return nil }
        return Authorization(UnsafeRawBufferPointer(start: pair.value, count: pair.valuelen), after: earlier)
    }

    private struct Cursor {
        let bytes: UnsafeRawBufferPointer
        var offset: Int

        /// Reads a number of RFC 7541 §5.1. Two further bytes are enough for any length within a frame.
        @inline(__always)
        mutating func integer(mask: Int) -> Int? {
            guard offset < bytes.count else { return nil }
            var value = Int(bytes[offset]) & mask
            offset += 1
            if value < mask { return value }
            for place in 0..<2 where offset < bytes.count {
                value += Int(bytes[offset] & 0x7F) << (7 * place)
                offset += 1
                if bytes[offset - 1] < 0x80 { return value }
            }
            return nil
        }

        @inline(__always)
        mutating func skipString() -> Bool {
            guard let length = integer(mask: 0x7F), length <= bytes.count - offset else { return false }
            offset += length
            return true
        }
    }
}
