import Glibc
import RaftoralBase

/// Writes an encoded message from its end to its beginning, so the length of a submessage is known when its header is written.
/// Callers write the field with the highest number first. The bytes are those that protobuf-c would pack
/// (docs/internals/decisions/0025-encoding.md). The format: protobuf.dev/programming-guides/encoding.
public struct FieldWriter: ~Copyable {
    /// The written part is `start..<end`, and `floor..<start` is free.
    @usableFromInline var start: UnsafeMutablePointer<UInt8>
    @usableFromInline var end: UnsafeMutablePointer<UInt8>
    @usableFromInline var floor: UnsafeMutablePointer<UInt8>
    @usableFromInline var isOnHeap: Bool

    /// Swift takes a temporary allocation of up to this size from the stack.
    private static var stackByteCount: Int { 1 << 10 }

    @inlinable
    init(_ floor: UnsafeMutablePointer<UInt8>, byteCount: Int) {
        self.floor = floor
        end = floor + byteCount
        start = end
        isOnHeap = false
    }

    /// What `write` gives, in one array of exactly the right size.
    @inline(never)
    public static func encode(_ write: (inout FieldWriter) -> Void) -> [UInt8] { withBytes(of: write) { Array($0) } }

    /// Adds what `write` gives behind what `bytes` hold.
    @inline(never)
    public static func append(to bytes: inout [UInt8], _ write: (inout FieldWriter) -> Void) {
        withBytes(of: write) { bytes.append(contentsOf: $0) }
    }

    /// Writes directly into the result, which saves a copy and all checks for room.
    /// Precondition: `write` uses only the `put` methods, and gives exactly `byteCount` bytes.
    @inlinable @inline(__always)
    package static func encode(measuredByteCount byteCount: Int, _ write: (inout FieldWriter) -> Void) -> [UInt8] {
        Array(unsafeUninitializedCapacity: byteCount) { buffer, count in
            guard let floor = buffer.baseAddress else { return }
            var writer = FieldWriter(floor, byteCount: byteCount)
            write(&writer)
            count = writer.count
            invariant(count == byteCount, "a message is as long as it was measured")
        }
    }

    @inline(__always)
    fileprivate static func withBytes<Output>(
        of write: (inout FieldWriter) -> Void, _ take: (UnsafeBufferPointer<UInt8>) -> Output
    ) -> Output {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: stackByteCount) { buffer in
            guard let floor = buffer.baseAddress else { invariantBroken("a buffer with a size has an address") }
            var writer = FieldWriter(floor, byteCount: stackByteCount)
            write(&writer)
            defer { if writer.isOnHeap { writer.floor.deallocate() } }
            return take(UnsafeBufferPointer(start: writer.start, count: writer.count))
        }
    }

    /// Of the bytes that are written.
    @inlinable public var count: Int { end - start }

    @inlinable @inline(__always)
    mutating func reserve(_ byteCount: Int) {
        if _slowPath(start - floor < byteCount) { grow(by: byteCount) }
    }

    /// The added quarter holds the fields that precede a large payload.
    @usableFromInline @inline(never)
    mutating func grow(by byteCount: Int) {
        let (count, needed) = (count, count + byteCount)
        let capacity = max(needed + needed / 4 + 2 * Self.stackByteCount, 2 * (end - floor))
        let larger = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
        (larger + capacity - count).initialize(from: start, count: count)
        if isOnHeap { floor.deallocate() }
        (floor, start, end, isOnHeap) = (larger, larger + capacity - count, larger + capacity, true)
    }

    // MARK: - Values without a key

    /// Up to 64 bits, the formula equals the number of bits divided by 7 and rounded up.
    @inlinable @inline(__always)
    package static func byteCount(ofVarint value: UInt64) -> Int { (640 &- 9 &* value.leadingZeroBitCount) &>> 6 }

    /// Returns where the varint begins. The cursor is an argument, because each stored byte would force a reload of `start`.
    /// Precondition: there is room for it.
    @inlinable @inline(__always)
    static func put(_ value: UInt64, before end: UnsafeMutablePointer<UInt8>) -> UnsafeMutablePointer<UInt8> {
        if _fastPath(value < 0x80) {
            end[-1] = UInt8(truncatingIfNeeded: value)
            return end - 1
        }
        let first = end - byteCount(ofVarint: value)
        var (next, rest) = (first, value)
        repeat {
            next.pointee = UInt8(truncatingIfNeeded: rest) | 0x80
            next += 1
            rest &>>= 7
        } while rest >= 0x80
        next.pointee = UInt8(truncatingIfNeeded: rest)
        return first
    }

    @inline(never)
    public mutating func write(varint value: UInt64) {
        reserve(10)
        start = Self.put(value, before: start)
    }

    public mutating func write(fixed32 value: UInt32) { withUnsafeBytes(of: value.littleEndian) { write($0) } }

    public mutating func write(fixed64 value: UInt64) { withUnsafeBytes(of: value.littleEndian) { write($0) } }

    @inlinable @inline(__always)
    mutating func write(_ bytes: UnsafeRawBufferPointer) {
        guard let base = bytes.baseAddress else { return }
        reserve(bytes.count)
        start -= bytes.count
        UnsafeMutableRawPointer(start).copyMemory(from: base, byteCount: bytes.count)
    }

    @inlinable
    public mutating func write(literal text: StaticString) {
        write(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    /// As it is, also with U+0000.
    @inline(__always)
    public mutating func write(_ text: String) {
        if text.utf8.withContiguousStorageIfAvailable({ write(UnsafeRawBufferPointer($0)) }) == nil {
            write(Array(text.utf8))
        }
    }

    @inline(__always)
    public mutating func write(_ bytes: [UInt8]) { bytes.withUnsafeBytes { write($0) } }

    /// As decimal digits.
    public mutating func write(digitsOf number: UInt64) {
        reserve(20)
        var rest = number
        repeat {
            start -= 1
            start.pointee = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        } while rest > 0
    }

    // MARK: - Fields

    /// What was written since `count` was `mark` becomes the content of a field.
    @inline(never)
    public mutating func header(_ field: UInt64, since mark: Int) { writeHeader(field, since: mark) }

    @inline(__always)
    private mutating func writeHeader(_ field: UInt64, since mark: Int) {
        reserve(20)
        putHeader(field, since: mark)
    }

    /// What `write` gives becomes the content of a field.
    @inlinable @inline(__always)
    public mutating func field(_ field: UInt64, _ write: (inout FieldWriter) -> Void) {
        let mark = count
        write(&self)
        header(field, since: mark)
    }

    @inline(never)
    public mutating func varint(_ field: UInt64, _ value: UInt64) {
        reserve(20)
        start = Self.put(field &<< 3, before: Self.put(value, before: start))
    }

    /// 0 is the default and not written.
    @inlinable
    public mutating func number(_ field: UInt64, _ value: UInt64) { if value != 0 { varint(field, value) } }

    public mutating func fixed32(_ field: UInt64, _ value: UInt32) {
        write(fixed32: value)
        write(varint: field << 3 | 5)
    }

    public mutating func fixed64(_ field: UInt64, _ value: UInt64) {
        write(fixed64: value)
        write(varint: field << 3 | 1)
    }

    @inline(never)
    public mutating func bytes(_ field: UInt64, _ value: [UInt8]) {
        let mark = count
        write(value)
        writeHeader(field, since: mark)
    }

    /// protobuf-c cannot read U+0000 in a text, so U+FFFD takes its place.
    @inline(never)
    public mutating func text(_ field: UInt64, _ value: String) {
        let mark = count
        if _slowPath(!value.utf8.span.withUnsafeBytes { write(withoutNUL: $0) }) { replaceNUL(in: value, since: mark) }
        writeHeader(field, since: mark)
    }

    /// Returns false if a byte is 0. Most texts are so short that calls of `memcpy` and `memchr` cost more than the work.
    @inline(__always)
    private mutating func write(withoutNUL text: UnsafeRawBufferPointer) -> Bool {
        guard let source = text.baseAddress, text.count >= 4, text.count <= 16 else {
            write(text)
            return memchr(start, 0, text.count) == nil
        }
        reserve(16)
        start -= text.count
        let target = UnsafeMutableRawPointer(start)
        @inline(__always) func copy<Word: FixedWidthInteger & BitwiseCopyable>(_: Word.Type, at offset: Int) -> Bool {
            let (word, ones): (Word, Word) = ((source + offset).loadUnaligned(as: Word.self), .max / 255)
            (target + offset).storeBytes(of: word, as: Word.self)
            // As one expression, this takes the type checker 20 s.
            let tops: Word = ones &<< 7
            let borrows: Word = (word &- ones) & ~word
            return borrows & tops == Word.zero
        }
        // The first word and the last one may overlap.
        if text.count < 8 { return copy(UInt32.self, at: 0) && copy(UInt32.self, at: text.count &- 4) }
        return copy(UInt64.self, at: 0) && copy(UInt64.self, at: text.count &- 8)
    }

    @inline(never)
    private mutating func replaceNUL(in text: String, since mark: Int) {
        start = end - mark
        write(String(String.UnicodeScalarView(text.unicodeScalars.map { $0 == "\0" ? "\u{FFFD}" : $0 })))
    }

    /// As `RunID.description` has it.
    public mutating func run(_ field: UInt64, _ value: RunID) {
        let mark = count
        write(digitsOf: value.index.rawValue)
        write(literal: "-")
        write(digitsOf: value.group.rawValue)
        header(field, since: mark)
    }

    // MARK: - Fields whose room the caller has ensured

    @inlinable @inline(__always)
    package mutating func putHeader(_ field: UInt64, since mark: Int) {
        start = Self.put(field &<< 3 | 2, before: Self.put(UInt64(truncatingIfNeeded: count &- mark), before: start))
    }

    /// 0 is the default and not written.
    @inlinable @inline(__always)
    package mutating func put(_ field: UInt64, _ value: UInt64) {
        if value != 0 { start = Self.put(field &<< 3, before: Self.put(value, before: start)) }
    }

    /// Empty bytes are the default and not written.
    @inlinable @inline(__always)
    package mutating func put(_ field: UInt64, _ value: [UInt8]) {
        guard !value.isEmpty else { return }
        let mark = count
        start -= value.count
        start.initialize(from: value, count: value.count)
        putHeader(field, since: mark)
    }

    // MARK: - Maps

    /// The last key first. So equal maps give equal bytes.
    @inlinable
    public static func descending<Value>(_ map: [String: Value]) -> [(key: String, value: Value)] {
        map.ordered { $1.key.utf8.lexicographicallyPrecedes($0.key.utf8) }
    }

    @inlinable
    public static func descending<Key: BinaryInteger, Value>(_ map: [Key: Value]) -> [(key: Key, value: Value)] {
        map.ordered { $1.key < $0.key }
    }

    @inlinable
    public static func descending<Value>(_ map: [Bool: Value]) -> [(key: Bool, value: Value)] {
        map.ordered { $0.key && !$1.key }
    }
}

// These serve callers that learn the fields of a message from the first to the last. They also write default values.
extension [UInt8] {
    package mutating func appendField(_ field: UInt64, varint: UInt64) {
        FieldWriter.append(to: &self) { $0.varint(field, varint) }
    }

    package mutating func appendField(_ field: UInt64, _ content: some Collection<UInt8>) {
        insertHeader(field, byteCount: content.count, at: count)
        append(contentsOf: content)
    }

    /// The bytes from `start` on become the content of a field.
    package mutating func wrap(from start: Int, as field: UInt64) {
        insertHeader(field, byteCount: count - start, at: start)
    }

    private mutating func insertHeader(_ field: UInt64, byteCount: Int, at index: Int) {
        // The content is not in the writer, so its mark lies before the writer's first byte.
        FieldWriter.withBytes(of: { $0.header(field, since: -byteCount) }, { insert(contentsOf: $0, at: index) })
    }
}
