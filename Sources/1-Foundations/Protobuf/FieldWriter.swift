import RaftoralBase
import RaftoralCProtobuf

/// Writes an encoded message from its end to its beginning, so the length of a submessage is known when its header is written.
/// Callers write the field with the highest number first. The bytes are those that protobuf-c would pack.
/// The format: protobuf.dev/programming-guides/encoding.
///
/// `@_effects(releasenone)` states that a method frees no object of its caller, which then retains no argument for the call.
///
/// Replicas of all releases must give an event the same bytes. `FieldWriterTests` compares every kind of message with
/// what protobuf-c packs.
public struct FieldWriter: ~Copyable {
    /// The written part is `start..<end`, and `floor..<start` is free.
    @usableFromInline var start: UnsafeMutablePointer<UInt8>
    @usableFromInline var end: UnsafeMutablePointer<UInt8>
    @usableFromInline var floor: UnsafeMutablePointer<UInt8>
    /// The address of `end` plus the size of the large values, so that `count` is one subtraction.
    @usableFromInline var origin: Int
    /// Nil while the whole message is in the first buffer.
    @usableFromInline var overflow: Overflow?

    @usableFromInline final class Overflow {
        var buffer: UnsafeMutablePointer<UInt8>?
        /// Values that the buffer omits, each with the number of buffered bytes that follow it.
        var largeValues: [(bytes: [UInt8], followingCount: Int)] = []

        deinit { buffer?.deallocate() }
    }

    /// Swift takes a temporary allocation of up to this size from the stack.
    private static var stackByteCount: Int { 1 << 10 }
    /// A value of this size is copied only once, directly into the result.
    private static var largeValueByteCount: Int { 16 << 10 }
    /// The room for a key and a varint.
    private static var headerByteCount: Int { 20 }

    @inlinable
    init(_ floor: UnsafeMutablePointer<UInt8>, byteCount: Int) {
        self.floor = floor
        end = floor + byteCount
        start = end
        origin = Int(bitPattern: end)
    }

    /// What `write` gives, in one array of exactly the right size.
    @inline(never)
    public static func encode(_ write: (inout FieldWriter) -> Void) -> [UInt8] {
        withWriter { writer in
            write(&writer)
            if writer.overflow == nil { return Array(writer.buffered) }
            var bytes: [UInt8] = []
            writer.appendParts(to: &bytes)
            return bytes
        }
    }

    /// Adds what `write` gives behind what `bytes` hold.
    @inline(never)
    public static func append(to bytes: inout [UInt8], _ write: (inout FieldWriter) -> Void) {
        withWriter { writer in
            write(&writer)
            if writer.overflow == nil { return bytes.append(contentsOf: writer.buffered) }
            writer.appendParts(to: &bytes)
        }
    }

    /// Writes directly into the result, which saves a copy and all checks for room.
    /// Precondition: `write` uses only the `put` methods, and gives exactly `byteCount` bytes.
    @inlinable @inline(__always)
    package static func encode(measuredByteCount byteCount: Int, _ write: (inout FieldWriter) -> Void) -> [UInt8] {
        [UInt8](byteCountMax: byteCount) { buffer, count in
            guard let floor = buffer.baseAddress else { return }
            var writer = FieldWriter(floor, byteCount: byteCount)
            write(&writer)
            count = writer.count
            invariant(count == byteCount, "a message is as long as it was measured")
        }
    }

    @inline(__always)
    fileprivate static func withWriter<Output>(_ body: (inout FieldWriter) -> Output) -> Output {
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: stackByteCount) { buffer in
            guard let floor = buffer.baseAddress else { invariantBroken("a buffer with a size has an address") }
            var writer = FieldWriter(floor, byteCount: stackByteCount)
            return body(&writer)
        }
    }

    fileprivate var buffered: UnsafeBufferPointer<UInt8> { UnsafeBufferPointer(start: start, count: end - start) }

    /// Puts the large values back between the buffered bytes.
    @inline(never)
    private func appendParts(to bytes: inout [UInt8]) {
        // Otherwise a short part after a large one would double the array.
        if bytes.count + count > bytes.capacity { bytes.reserveCapacity(max(bytes.count + count, 2 * bytes.capacity)) }
        var next = start
        for (value, followingCount) in (overflow?.largeValues ?? []).reversed() {
            bytes.append(contentsOf: UnsafeBufferPointer(start: next, count: end - next - followingCount))
            bytes.append(contentsOf: value)
            next = end - followingCount
        }
        bytes.append(contentsOf: UnsafeBufferPointer(start: next, count: end - next))
        withExtendedLifetime(overflow) {}
    }

    /// Of the bytes that are written.
    @inlinable public var count: Int { origin &- Int(bitPattern: start) }

    @inlinable @inline(__always)
    mutating func reserve(_ byteCount: Int) {
        if _slowPath(start - floor < byteCount) { grow(by: byteCount) }
    }

    /// The added quarter holds the fields that precede a large payload.
    @usableFromInline @inline(never)
    mutating func grow(by byteCount: Int) {
        let (total, buffered) = (count, end - start)
        let needed = buffered + byteCount
        let capacity = max(needed + needed / 4 + 2 * Self.stackByteCount, 2 * (end - floor))
        let larger = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
        (larger + capacity - buffered).initialize(from: start, count: buffered)
        if overflow == nil { overflow = Overflow() }
        overflow?.buffer?.deallocate()
        overflow?.buffer = larger
        (floor, start, end) = (larger, larger + capacity - buffered, larger + capacity)
        origin = Int(bitPattern: start) &+ total
    }

    // MARK: - Values without a key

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
    public mutating func write(_ bytes: [UInt8]) {
        if _slowPath(bytes.count >= Self.largeValueByteCount) { return write(large: bytes) }
        bytes.withUnsafeBytes { write($0) }
    }

    @inline(never)
    private mutating func write(large bytes: [UInt8]) {
        if overflow == nil { overflow = Overflow() }
        let followingCount = end - start
        overflow?.largeValues.append((bytes, followingCount))
        origin &+= bytes.count
    }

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
    @inline(never) @_effects(releasenone)
    public mutating func header(_ field: UInt64, since mark: Int) {
        write(key: field &<< 3 | 2, UInt64(truncatingIfNeeded: count &- mark))
    }

    /// The only call is the last step, so the usual path saves no registers.
    @inline(__always)
    private mutating func write(key: UInt64, _ value: UInt64) {
        guard _fastPath(start - floor >= Self.headerByteCount) else { return growAndWrite(key: key, value) }
        start = Self.putWord(key, before: Self.putWord(value, before: start))
    }

    @inline(never)
    private mutating func growAndWrite(key: UInt64, _ value: UInt64) {
        write(varint: value)
        write(varint: key)
    }

    /// What `write` gives becomes the content of a field.
    @inlinable @inline(__always)
    public mutating func field(_ field: UInt64, _ write: (inout FieldWriter) -> Void) {
        let mark = count
        write(&self)
        header(field, since: mark)
    }

    @inline(never) @_effects(releasenone)
    public mutating func varint(_ field: UInt64, _ value: UInt64) { write(key: field &<< 3, value) }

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

    @inline(never) @_effects(releasenone)
    public mutating func bytes(_ field: UInt64, _ value: [UInt8]) {
        write(value)
        write(key: field &<< 3 | 2, UInt64(truncatingIfNeeded: value.count))
    }

    /// protobuf-c cannot read U+0000 in a text, so U+FFFD takes its place.
    @inline(never) @_effects(releasenone)
    public mutating func text(_ field: UInt64, _ value: String) {
        let byteCount = value.utf8.count
        guard start - floor >= byteCount &+ Self.headerByteCount else { return write(field, anyText: value) }
        let first = start - byteCount
        let isCopied = value.utf8.withContiguousStorageIfAvailable {
            raftoral_copy_text(first, $0.baseAddress, $0.count)
        }
        guard isCopied == true else { return write(field, anyText: value) }
        start = Self.put(field &<< 3 | 2, before: Self.put(UInt64(truncatingIfNeeded: byteCount), before: first))
    }

    @inline(never)
    private mutating func write(_ field: UInt64, anyText text: String) {
        let mark = count
        if text.hasNUL {
            write(String(String.UnicodeScalarView(text.unicodeScalars.map { $0 == "\0" ? "\u{FFFD}" : $0 })))
        } else {
            write(text)
        }
        header(field, since: mark)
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
        FieldWriter.withWriter { writer in
            writer.header(field, since: -byteCount)
            insert(contentsOf: writer.buffered, at: index)
        }
    }
}
