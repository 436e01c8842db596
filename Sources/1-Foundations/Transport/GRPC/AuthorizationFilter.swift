import RaftoralCNGHTTP2

/// Takes the field `authorization` out of HEADERS frames before nghttp2 reads them, and decodes it only when it changes.
///
/// Most clients keep this field out of HPACK's table, and send it whole with each call. Decoding a JWT from Huffman's code would
/// then cost more than the rest of the transport. Such a field neither reads nor changes the table (RFC 7541 §6.2.2, §6.2.3), so
/// the other fields mean the same without it. A frame that is split, padded, continued or malformed passes unchanged.
struct AuthorizationFilter {
    /// RFC 7541, appendix A.
    private static let staticIndex = 23

    private var encoded: [UInt8] = []
    private var decoded: Authorization?
    private var shortened: [UInt8] = []

    /// Returns a plain frame without the field, and the field's value. Nil: the frame has to stay as it is.
    mutating func shorten(_ frame: UnsafeRawBufferPointer) -> (frame: [UInt8], token: Authorization)? {
        guard let range = Self.findField(in: frame) else { return nil }
        let field = UnsafeRawBufferPointer(rebasing: frame[range])
        if !encoded.withUnsafeBytes({ $0.isSameSecret(as: field) }) {
            (encoded, decoded) = (Array(field), Self.decode(field, after: decoded))
        }
        guard let decoded else { return nil }
        shortened.removeAll(keepingCapacity: true)
        shortened.append(contentsOf: UnsafeRawBufferPointer(rebasing: frame[..<range.lowerBound]))
        shortened.append(contentsOf: UnsafeRawBufferPointer(rebasing: frame[range.upperBound...]))
        let length = shortened.count - HeaderFrames.headerLength
        (shortened[1], shortened[2]) = (UInt8(length >> 8), UInt8(length & 0xFF))
        return (shortened, decoded)
    }

    /// Steps over the fields (RFC 7541 §6) to the first authorization that is not indexed.
    private static func findField(in frame: UnsafeRawBufferPointer) -> Range<Int>? {
        var cursor = FieldCursor(frame)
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
}
