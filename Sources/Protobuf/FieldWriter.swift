import RaftoralCProtobuf
import Glibc
import RaftoralBase

/// Makes what the structs that protobuf-c packs point to. It all stays in the arena.
///
/// Public, because other modules can specialize public functions only. Generic code that looks types up while it runs took a
/// tenth of a node's time.
public struct FieldWriter {
    @usableFromInline let arena: UnsafeMutablePointer<ProtobufArena>

    @usableFromInline
    init(arena: UnsafeMutablePointer<ProtobufArena>) { self.arena = arena }

    /// Up to here it takes less time to copy a message than to make an array without contents.
    private static let copiedByteCountMax = 1 << 10

    /// Encodes `value` in one array of exactly the right size.
    @inlinable
    public static func encode<Value: ProtobufMapped>(_ value: Value) -> [UInt8] {
        let writer = FieldWriter(arena: .take(budget: .max))
        defer { writer.arena.release() }
        return writer.packed(writer.present(value))
    }

    /// Encodes `value` behind what `bytes` hold, as the field of a message.
    @inlinable
    public static func append<Value: ProtobufMapped>(_ value: Value, asField field: UInt64, to bytes: inout [UInt8]) {
        let writer = FieldWriter(arena: .take(budget: .max))
        defer { writer.arena.release() }
        writer.append(writer.present(value), field, &bytes)
    }

    /// The struct begins with the message as which it is packed.
    @usableFromInline
    func packed(_ raw: UnsafeRawPointer) -> [UInt8] {
        let message = raw.assumingMemoryBound(to: ProtobufCMessage.self)
        let byteCount = protobuf_c_message_get_packed_size(message)
        if byteCount <= Self.copiedByteCountMax { return Array(packedHere(message, byteCount)) }
        return Array(unsafeUninitializedCapacity: byteCount) { buffer, count in
            count = protobuf_c_message_pack(message, buffer.baseAddress)
        }
    }

    @usableFromInline
    func append(_ raw: UnsafeRawPointer, _ field: UInt64, _ bytes: inout [UInt8]) {
        let message = raw.assumingMemoryBound(to: ProtobufCMessage.self)
        let byteCount = protobuf_c_message_get_packed_size(message)
        ProtobufWriter.appendHeader(of: field, byteCount: byteCount, to: &bytes)
        bytes.append(contentsOf: packedHere(message, byteCount))
    }

    private func packedHere(
        _ message: UnsafePointer<ProtobufCMessage>, _ byteCount: Int
    ) -> UnsafeBufferPointer<UInt8> {
        let packed = allocate(UInt8.self, count: byteCount)
        return UnsafeBufferPointer(start: packed, count: protobuf_c_message_pack(message, packed))
    }

    @inlinable
    func allocate<Element>(_ type: Element.Type, count: Int) -> UnsafeMutablePointer<Element> {
        allocate(byteCount: MemoryLayout<Element>.stride * count).bindMemory(to: type, capacity: count)
    }

    @usableFromInline
    func allocate(byteCount: Int) -> UnsafeMutableRawPointer {
        guard let start = arena.pointee.allocate(byteCount: UInt(byteCount)) else {
            invariantBroken("the arena of an encoding has no bound")
        }
        return start
    }

    // MARK: - Bytes and text

    public func bytes(_ value: [UInt8]) -> ProtobufCBinaryData {
        if value.isEmpty { return ProtobufCBinaryData(len: 0, data: nil) }
        return ProtobufCBinaryData(len: value.count, data: numbers(value))
    }

    /// Nil when it is empty.
    public func text(_ value: String) -> UnsafeMutablePointer<CChar>? {
        value.isEmpty ? nil : textEvenIfEmpty(value)
    }

    public func textEvenIfEmpty(_ value: String) -> UnsafeMutablePointer<CChar>? {
        var value = value
        if let copy = terminatedCopy(&value) { return copy }
        var sendable = String(String.UnicodeScalarView(value.unicodeScalars.map { $0 == "\0" ? "\u{FFFD}" : $0 }))
        return terminatedCopy(&sendable)
    }

    /// Nil when the text holds the terminator.
    private func terminatedCopy(_ text: inout String) -> UnsafeMutablePointer<CChar>? {
        text.withUTF8 { bytes in
            let copy = allocate(CChar.self, count: bytes.count + 1)
            if let base = bytes.baseAddress {
                guard memchr(base, 0, bytes.count) == nil else { return nil }
                memcpy(copy, base, bytes.count)
            }
            copy[bytes.count] = 0
            return copy
        }
    }

    // MARK: - Distinct types of numbers and text

    public func run(_ value: RunID) -> UnsafeMutablePointer<CChar>? {
        // Two numbers of 64 bits, the hyphen and the terminator.
        let text = allocate(CChar.self, count: 20 + 1 + 20 + 1)
        var end = text
        end = Self.append(value.group.rawValue, at: end)
        end.pointee = CChar(UInt8(ascii: "-"))
        end = Self.append(value.index.rawValue, at: end + 1)
        end.pointee = 0
        return text
    }

    public func runIfAny(_ value: RunID?) -> UnsafeMutablePointer<CChar>? { value.flatMap { run($0) } }

    /// Writes the decimal digits and returns where they end.
    private static func append(_ number: UInt64, at start: UnsafeMutablePointer<CChar>) -> UnsafeMutablePointer<CChar> {
        var count = 1
        var rest = number / 10
        while rest > 0 {
            count += 1
            rest /= 10
        }
        rest = number
        for index in (0..<count).reversed() {
            start[index] = CChar(UInt8(ascii: "0") + UInt8(rest % 10))
            rest /= 10
        }
        return start + count
    }

    public static func code<Code: RawRepresentable>(_ value: Code) -> UInt32 where Code.RawValue: FixedWidthInteger {
        UInt32(value.rawValue)
    }

    /// 0 stands for none.
    public static func codeIfAny<Code: RawRepresentable>(
        _ value: Code?
    ) -> UInt32 where Code.RawValue: FixedWidthInteger {
        value.map { code($0) } ?? 0
    }

    // MARK: - Messages, lists and maps

    @inlinable
    public func message<Value: ProtobufMapped>(_ value: Value?) -> UnsafeMutablePointer<Value.Raw>? {
        guard let value else { return nil }
        return present(value)
    }

    @inlinable
    public func present<Value: ProtobufMapped>(_ value: Value) -> UnsafeMutablePointer<Value.Raw> {
        let raw = allocate(Value.Raw.self, count: 1)
        Value.initialize(raw)
        value.store(in: raw, self)
        narrow(raw)
        return raw
    }

    @inlinable
    public func numbers<Number>(_ values: [Number]) -> UnsafeMutablePointer<Number>? {
        if values.isEmpty { return nil }
        let copy = allocate(Number.self, count: values.count)
        values.withUnsafeBufferPointer { values in
            if let base = values.baseAddress { copy.initialize(from: base, count: values.count) }
        }
        return copy
    }

    @inlinable
    public func list<Element, Raw>(_ values: [Element], _ make: (Element) -> Raw) -> UnsafeMutablePointer<Raw>? {
        if values.isEmpty { return nil }
        let table = allocate(Raw.self, count: values.count)
        for index in values.indices { (table + index).initialize(to: make(values[index])) }
        return table
    }

    /// In the order of the keys, so that equal maps give equal bytes.
    @inlinable
    public func map<Key, Value, Entry>(
        _ values: [Key: Value], _ precedes: (Key, Key) -> Bool,
        _ fill: (UnsafeMutablePointer<Entry>, Key, Value) -> Void
    ) -> UnsafeMutablePointer<UnsafeMutablePointer<Entry>?>? {
        list(values.ordered { precedes($0.key, $1.key) }) { key, value in
            let entry = allocate(Entry.self, count: 1)
            fill(entry, key, value)
            return entry
        }
    }

    public static func precedes(_ left: String, _ right: String) -> Bool {
        left.utf8.lexicographicallyPrecedes(right.utf8)
    }

    public static func precedes(_ left: Bool, _ right: Bool) -> Bool { !left && right }
}
