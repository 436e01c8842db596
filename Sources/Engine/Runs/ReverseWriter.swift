/// Writes an encoded message from its end to its beginning: the length of what stands within is known when it is its turn. For the
/// events that every step of a function has, where the general way takes ten times as long.
struct ReverseWriter {
    /// Where the written part begins.
    private(set) var start: UnsafeMutablePointer<UInt8>

    /// The bytes that `write` gives. `byteCountMax`: more than it can give.
    static func append(
        to bytes: inout [UInt8], byteCountMax: Int, _ write: (inout ReverseWriter) -> Void
    ) {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: byteCountMax) { buffer in
            guard let base = buffer.baseAddress else { return }
            let end = base + byteCountMax
            var writer = ReverseWriter(start: end)
            write(&writer)
            precondition(writer.start >= base, "the bound holds")
            bytes.append(contentsOf: UnsafeBufferPointer(start: writer.start, count: end - writer.start))
        }
    }

    mutating func write(_ bytes: UnsafeRawBufferPointer) {
        start -= bytes.count
        if let base = bytes.baseAddress {
            UnsafeMutableRawPointer(start).copyMemory(from: base, byteCount: bytes.count)
        }
    }

    mutating func write(literal text: StaticString) {
        write(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    mutating func write(_ text: String) {
        var text = text
        text.withUTF8 { write(UnsafeRawBufferPointer($0)) }
    }

    mutating func write(_ bytes: [UInt8]) { bytes.withUnsafeBytes { write($0) } }

    /// As decimal digits.
    mutating func write(digitsOf number: UInt64) {
        var rest = number
        repeat {
            start -= 1
            start.pointee = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        } while rest > 0
    }

    private mutating func write(varint: UInt64) {
        var count = 1
        var rest = varint >> 7
        while rest > 0 {
            count += 1
            rest >>= 7
        }
        start -= count
        rest = varint
        for place in 0..<count {
            start[place] = UInt8(truncatingIfNeeded: rest & 0x7F) | (place == count - 1 ? 0 : 0x80)
            rest >>= 7
        }
    }

    /// 0 is the default and not written.
    mutating func number(_ field: UInt64, _ value: UInt64) {
        guard value != 0 else { return }
        write(varint: value)
        write(varint: field << 3)
    }

    /// What `write` gives becomes the content of a field.
    mutating func field(_ field: UInt64, _ write: (inout ReverseWriter) -> Void) {
        let end = start
        write(&self)
        self.write(varint: UInt64(end - start))
        self.write(varint: field << 3 | 2)
    }
}
