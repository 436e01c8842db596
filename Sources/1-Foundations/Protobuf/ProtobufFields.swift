/// The fields of an encoded message one after the other, for the few messages that have no generated code. Never traps
/// and never reads beyond its bytes, whatever they are.
package struct ProtobufFields {
    package enum Value {
        case number(UInt64)
        case bytes(ArraySlice<UInt8>)
    }

    package struct Malformed: Error {
        package init() {}
    }

    private var rest: ArraySlice<UInt8>

    package init(_ bytes: ArraySlice<UInt8>) { rest = bytes }

    package var leftByteCount: Int { rest.count }

    /// Nil at the end. Fields of fixed size come as numbers.
    package mutating func next() throws(Malformed) -> (field: UInt64, value: Value)? {
        guard !rest.isEmpty else { return nil }
        let key = try varint()
        guard key >> 3 > 0, key >> 3 < 1 << 29 else { throw Malformed() }
        switch key & 7 {
        case 0: return (key >> 3, .number(try varint()))
        case 1: return (key >> 3, .number(try fixed(8)))
        case 2:
            let count = try varint()
            guard count <= UInt64(rest.count) else { throw Malformed() }
            let bytes = rest.prefix(Int(count))
            rest = rest.dropFirst(Int(count))
            return (key >> 3, .bytes(bytes))
        case 5: return (key >> 3, .number(try fixed(4)))
        // Groups have not been in use for long.
        default: throw Malformed()
        }
    }

    private mutating func varint() throws(Malformed) -> UInt64 {
        var result: UInt64 = 0
        for shift in stride(from: UInt64(0), to: 70, by: 7) {
            guard let byte = rest.popFirst() else { throw Malformed() }
            guard shift < 63 || byte <= 1 else { throw Malformed() }
            result |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return result }
        }
        throw Malformed()
    }

    private mutating func fixed(_ count: Int) throws(Malformed) -> UInt64 {
        guard rest.count >= count else { throw Malformed() }
        var result: UInt64 = 0
        for (index, byte) in rest.prefix(count).enumerated() { result |= UInt64(byte) << UInt64(8 * index) }
        rest = rest.dropFirst(count)
        return result
    }
}

extension UnsafeRawBufferPointer {
    /// Returns the next field with a length in an encoded message, without any copy, and moves `offset` behind it. Returns nil at
    /// the end, and at a field that is malformed or has a fixed size.
    @inlinable @inline(__always)
    package func nextProtobufField(at offset: inout Int) -> (number: UInt64, content: Self)? {
        while let key = varint(at: &offset), let value = varint(at: &offset) {
            if key & 7 == 0 { continue }
            guard key & 7 == 2, value <= UInt64(count - offset) else { return nil }
            defer { offset += Int(value) }
            return (key >> 3, Self(rebasing: self[offset..<(offset + Int(value))]))
        }
        return nil
    }

    /// Returns the content of the first field of this number that `nextProtobufField` finds.
    package func protobufField(_ number: UInt64) -> Self? {
        var offset = 0
        while let field = nextProtobufField(at: &offset) { if field.number == number { return field.content } }
        return nil
    }

    /// Returns the varint field at `offset`, and moves `offset` behind it. Returns 0 if anything else is there.
    /// Precondition: `number` is below 16, so that its key has one byte.
    package func protobufNumber(_ number: UInt8, at offset: inout Int) -> UInt64 {
        var next = offset &+ 1
        guard offset < count, self[offset] == number &<< 3, let value = varint(at: &next) else { return 0 }
        offset = next
        return value
    }

    @inlinable @inline(__always)
    func varint(at offset: inout Int) -> UInt64? {
        guard offset < count else { return nil }
        var (value, shift): (UInt64, UInt64) = (UInt64(self[offset]), 7)
        offset &+= 1
        if _fastPath(value < 0x80) { return value }
        value &= 0x7F
        while offset < count, shift < 64 {
            let byte = self[offset]
            value |= UInt64(byte & 0x7F) &<< shift
            (offset, shift) = (offset &+ 1, shift &+ 7)
            if byte < 0x80 { return value }
        }
        return nil
    }
}
