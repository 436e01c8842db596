import RaftoralCProtobuf
import RaftoralBase

/// Reads the structs that protobuf-c unpacks, and refuses what the contract does not allow. The name of each field,
/// `raftoral.PutRequest.key`, is for the failure.
public enum FieldReader {
    /// Unpacks `bytes` into an arena and reads what came out.
    @inlinable
    public static func decode<Value: ProtobufMessage>(
        _ bytes: UnsafeRawBufferPointer, isStored: Bool = false
    ) throws(DecodingFailure) -> Value {
        let (raw, arena) = try unpack(bytes, Value.protobufName, isStored: isStored) {
            UnsafeMutableRawPointer(Value.unpack($0, $1))
        }
        defer { arena.release() }
        return try Value(raw: raw.assumingMemoryBound(to: Value.Raw.self))
    }

    /// The part that is compiled once, and not for each message. The caller releases the arena.
    @usableFromInline @inline(never)
    static func unpack(
        _ bytes: UnsafeRawBufferPointer, _ message: StaticString, isStored: Bool,
        by unpack: (UnsafeMutablePointer<ProtobufCAllocator>, UnsafeBufferPointer<UInt8>) -> UnsafeMutableRawPointer?
    ) throws(DecodingFailure) -> (raw: UnsafeMutableRawPointer, arena: UnsafeMutablePointer<ProtobufArena>) {
        let budget = CodecLimits.decodingByteCountMin + bytes.count * CodecLimits.decodingByteCountPerInputByte
        let arena = UnsafeMutablePointer<ProtobufArena>.take(budget: isStored ? .max : budget)
        var allocator = ProtobufCAllocator(arena)
        if let raw = unpack(&allocator, bytes.assumingMemoryBound(to: UInt8.self)) { return (raw, arena) }
        defer { arena.release() }
        throw DecodingFailure(
            message: "\(message)",
            reason: arena.pointee.isBudgetExceeded ? .tooManyFields(byteCount: bytes.count) : .malformed)
    }

    @usableFromInline
    static func failure(
        _ name: StaticString, _ reason: (_ field: String) -> DecodingFailure.Reason
    ) -> DecodingFailure {
        let parts = "\(name)".split(separator: ".")
        return DecodingFailure(
            message: parts.dropLast().joined(separator: "."), reason: reason(parts.last.map(String.init) ?? ""))
    }

    // MARK: - Bytes and text

    @inline(never)
    public static func bytes(_ field: ProtobufCBinaryData) -> [UInt8] {
        field.len == 0 ? [] : Array(UnsafeBufferPointer(start: field.data, count: field.len))
    }

    @inline(never)
    public static func text(
        _ field: UnsafeMutablePointer<CChar>?, _ name: StaticString
    ) throws(DecodingFailure) -> String {
        let bytes = textBytes(field)
        if bytes.isEmpty { return "" }
        if let text = String(plainASCII: bytes) { return text }
        return try text(validating: bytes, name)
    }

    /// A string that could not be sent on is not let in.
    @inline(never)
    private static func text(
        validating bytes: UnsafeBufferPointer<UInt8>, _ name: StaticString
    ) throws(DecodingFailure) -> String {
        guard let text = String(validating: bytes, as: UTF8.self), !text.hasNUL else {
            throw failure(name) { .invalidText(field: $0) }
        }
        return text
    }

    private static func textBytes(_ field: UnsafeMutablePointer<CChar>?) -> UnsafeBufferPointer<UInt8> {
        guard let field, !raftoral_is_absent_text(field) else {
            return UnsafeBufferPointer(start: nil, count: 0)
        }
        // Of the arena: with the terminator, which is not text.
        let count = ProtobufArena.byteCount(at: field) &- 1
        return UnsafeBufferPointer(start: UnsafeRawPointer(field).assumingMemoryBound(to: UInt8.self), count: count)
    }

    // MARK: - Distinct types of numbers and text

    @inlinable
    public static func identifier<ID: NumericIdentifier>(
        _ field: UInt64, _ name: StaticString
    ) throws(DecodingFailure) -> ID {
        guard field <= CodecLimits.identifierMax else {
            throw failure(name) { .identifierOutOfRange(field: $0, value: field) }
        }
        return ID(rawValue: field)
    }

    public static func run(
        _ field: UnsafeMutablePointer<CChar>?, _ name: StaticString
    ) throws(DecodingFailure) -> RunID {
        guard let run = run(textBytes(field)) else { throw failure(name) { .invalidRunID(field: $0) } }
        return run
    }

    /// Nil for empty text.
    public static func runIfAny(
        _ field: UnsafeMutablePointer<CChar>?, _ name: StaticString
    ) throws(DecodingFailure) -> RunID? {
        textBytes(field).isEmpty ? nil : try run(field, name)
    }

    /// Takes the one form that `RunID.description` gives, with both numbers in the range of identifiers.
    private static func run(_ text: UnsafeBufferPointer<UInt8>) -> RunID? {
        guard let hyphen = text.firstIndex(of: UInt8(ascii: "-")),
            let group = number(text[..<hyphen]), let index = number(text[(hyphen + 1)...])
        else { return nil }
        return RunID(group: GroupID(group), index: LogIndex(index))
    }

    private static func number(_ digits: Slice<UnsafeBufferPointer<UInt8>>) -> UInt64? {
        // 2^63 - 1 has 19 digits, so the sum stays within 64 bits.
        guard let first = digits.first, digits.count <= 19, digits.count == 1 || first != UInt8(ascii: "0") else {
            return nil
        }
        var value: UInt64 = 0
        for digit in digits {
            guard digit >= UInt8(ascii: "0"), digit <= UInt8(ascii: "9") else { return nil }
            value = 10 * value + UInt64(digit - UInt8(ascii: "0"))
        }
        return value <= CodecLimits.identifierMax ? value : nil
    }

    /// One of a known set of raw values.
    @inlinable
    public static func code<Code: RawRepresentable>(
        _ field: UInt32, _ name: StaticString
    ) throws(DecodingFailure) -> Code where Code.RawValue: FixedWidthInteger {
        guard let raw = Code.RawValue(exactly: field), let code = Code(rawValue: raw) else {
            throw failure(name) { .unknownValue(field: $0, value: field) }
        }
        return code
    }

    /// Nil for 0.
    @inlinable
    public static func codeIfAny<Code: RawRepresentable>(
        _ field: UInt32, _ name: StaticString
    ) throws(DecodingFailure) -> Code? where Code.RawValue: FixedWidthInteger {
        field == 0 ? nil : try code(field, name)
    }

    // MARK: - Messages

    @inlinable
    public static func message<Value: ProtobufMapped>(
        _ field: UnsafeMutablePointer<Value.Raw>?
    ) throws(DecodingFailure) -> Value? {
        guard let field else { return nil }
        return try Value(raw: field)
    }

    @inlinable
    public static func present<Value: ProtobufMapped>(
        _ field: UnsafeMutablePointer<Value.Raw>?, _ name: StaticString
    ) throws(DecodingFailure) -> Value {
        guard let field else { throw failure(name) { .missingField($0) } }
        return try Value(raw: field)
    }

    /// A message whose absence stands for one without any field.
    @inlinable
    public static func messageOrBlank<Value: ProtobufMapped>(
        _ field: UnsafeMutablePointer<Value.Raw>?
    ) throws(DecodingFailure) -> Value {
        if let field { return try Value(raw: field) }
        let blank = UnsafeMutablePointer<Value.Raw>.allocate(capacity: 1)
        defer { blank.deallocate() }
        Value.initialize(blank)
        return try Value(raw: blank)
    }

    public static func noKnownAlternative(_ message: StaticString) -> DecodingFailure {
        DecodingFailure(message: "\(message)", reason: .noKnownAlternative)
    }

    // MARK: - Lists and maps

    @inlinable
    public static func numbers<Number>(_ count: Int, _ start: UnsafeMutablePointer<Number>?) -> [Number] {
        Array(UnsafeBufferPointer(start: start, count: count))
    }

    @inlinable
    public static func list<Raw, Element>(
        _ count: Int, _ start: UnsafeMutablePointer<Raw>?, _ make: (Raw) throws(DecodingFailure) -> Element
    ) throws(DecodingFailure) -> [Element] {
        guard count > 0, let start else { return [] }
        var elements: [Element] = []
        elements.reserveCapacity(count)
        for index in 0..<count { elements.append(try make(start[index])) }
        return elements
    }

    /// Of several entries with the same key the last one counts.
    @inlinable
    public static func map<Entry, Key: Hashable, Value>(
        _ count: Int, _ start: UnsafeMutablePointer<UnsafeMutablePointer<Entry>?>?,
        _ make: (UnsafeMutablePointer<Entry>) throws(DecodingFailure) -> (Key, Value)
    ) throws(DecodingFailure) -> [Key: Value] {
        guard count > 0, let start else { return [:] }
        var values: [Key: Value] = [:]
        for index in 0..<count {
            guard let entry = start[index] else { continue }
            let (key, value) = try make(entry)
            values[key] = value
        }
        return values
    }
}
