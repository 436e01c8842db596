/// Reads varints and fields without copying them. A read returns nil if the bytes are not as expected.
struct RowInput {
    private let bytes: UnsafeRawBufferPointer
    private(set) var offset = 0

    init(_ bytes: UnsafeRawBufferPointer) { self.bytes = bytes }

    var isAtEnd: Bool { offset == bytes.count }
    var rest: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: bytes[offset...]) }

    /// Accepts only the shortest encoding, so that writing the number again gives the same bytes.
    @inline(__always) mutating func varint() -> UInt64? {
        guard offset < bytes.count else { return nil }
        var value = UInt64(bytes[offset])
        offset &+= 1
        if value < 0x80 { return value }
        value &= 0x7F
        var shift: UInt64 = 7
        while offset < bytes.count, shift < 63 {
            let byte = bytes[offset]
            offset &+= 1
            value |= UInt64(byte & 0x7F) &<< shift
            if byte < 0x80 { return byte == 0 ? nil : value }
            shift &+= 7
        }
        return nil
    }

    @inline(__always) mutating func count(upTo limit: Int) -> Int? {
        guard let value = varint().map({ Int(truncatingIfNeeded: $0) }), value <= limit else { return nil }
        return value
    }

    @inline(__always) mutating func take(_ count: Int) -> UnsafeRawBufferPointer? {
        guard count <= bytes.count &- offset, let start = bytes.baseAddress else { return nil }
        defer { offset &+= count }
        return UnsafeRawBufferPointer(start: start + offset, count: count)
    }

    /// Reads a length and that many bytes.
    @inline(__always) mutating func string() -> UnsafeRawBufferPointer? {
        guard let count = count(upTo: .max) else { return nil }
        return take(count)
    }

    /// Advances only if the next byte is this one.
    @inline(__always) mutating func skip(_ byte: UInt8) -> Bool {
        guard offset < bytes.count, bytes[offset] == byte else { return false }
        offset &+= 1
        return true
    }

    /// Also skips negative numbers, which `varint` refuses.
    mutating func skipVarint() {
        while offset < bytes.count {
            offset &+= 1
            if bytes[offset &- 1] < 0x80 { return }
        }
    }
}

/// Writes into a buffer of fixed size. Bytes that do not fit are only counted, so one check at the end is enough.
struct RowOutput {
    private let bytes: UnsafeMutableRawBufferPointer
    private(set) var count = 0

    init(_ bytes: UnsafeMutableRawBufferPointer) { self.bytes = bytes }

    @inline(__always) static func byteCount(ofVarint value: UInt64) -> Int {
        (70 &- (value | 1).leadingZeroBitCount) / 7
    }

    @inline(__always) mutating func append(_ byte: UInt8) {
        if count < bytes.count { bytes[count] = byte }
        count &+= 1
    }

    @inline(__always) mutating func append(varint value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest &>>= 7
        }
        append(UInt8(truncatingIfNeeded: rest))
    }

    @inline(__always) mutating func append(tag: UInt8, _ value: UInt64) {
        append(tag)
        append(varint: value)
    }

    @inline(__always) mutating func append(string: UnsafeRawBufferPointer) {
        append(varint: UInt64(string.count))
        if string.count <= bytes.count &- count, let target = bytes.baseAddress, let source = string.baseAddress {
            (target + count).copyMemory(from: source, byteCount: string.count)
        }
        count &+= string.count
    }
}
