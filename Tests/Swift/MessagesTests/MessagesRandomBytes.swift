import RaftoralCProtobuf
import RaftoralBase

@testable import RaftoralMessages
@testable import RaftoralProtobuf

extension ProtobufMapped {
    static var descriptor: UnsafePointer<ProtobufCMessageDescriptor> {
        let raw = UnsafeMutablePointer<Raw>.allocate(capacity: 1)
        defer { raw.deallocate() }
        initialize(raw)
        return UnsafeRawPointer(raw).loadUnaligned(as: ProtobufCMessage.self).descriptor
    }
}

/// The constants of `ProtobufCType`, which Swift does not import.
private enum FieldType: UInt32 {
    case int32, sint32, sfixed32, int64, sint64, sfixed64, uint32, fixed32, uint64, fixed64
    case float, double, bool, `enum`, string, bytes, message
}

extension ProtobufCFieldDescriptor {
    fileprivate var kind: FieldType { FieldType(rawValue: type.rawValue) ?? .bytes }
    /// As `PROTOBUF_C_LABEL_REPEATED`.
    fileprivate var isRepeated: Bool { label.rawValue == 2 }
}

/// Encodes messages by their descriptors alone: fields in order, defaults left out.
extension RandomValues {
    /// What no message is valid without, or is written even when it is empty.
    private static let alwaysSet = [
        "run_id", "status", "summary", "metadata", "conf_state", "input", "value", "instance", "limit", "cluster",
        "report", "node", "roster", "newest", "member", "peer", "key", "limits",
    ]
    /// What is text on the wire and has a form.
    private static let texts = [
        "run_id": "1-4711", "tracestate": "a=b",
        "traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
    ]

    mutating func message(_ descriptor: UnsafePointer<ProtobufCMessageDescriptor>) -> [UInt8] {
        let fields = (0..<Int(descriptor.pointee.n_fields)).map { descriptor.pointee.fields[$0] }
        let isTraced = isSet()
        var bytes: [UInt8] = []
        for field in fields where field.flags & UInt32(PROTOBUF_C_FIELD_FLAG_DEPRECATED.rawValue) == 0 {
            let name = String(cString: field.name)
            if field.flags & UInt32(PROTOBUF_C_FIELD_FLAG_ONEOF.rawValue) != 0 {
                let alternatives = fields.filter { $0.quantifier_offset == field.quantifier_offset }
                // The first one draws for all.
                guard alternatives.first?.id == field.id else { continue }
                let chosen = alternatives[pick(alternatives.count)]
                bytes += key(chosen) + value(chosen, isElement: true)
            } else if field.isRepeated {
                bytes += repeated(field)
            } else if name.hasPrefix("trace") ? isTraced : Self.alwaysSet.contains(name) || isSet() {
                let drawn = value(field, isElement: false)
                // Only messages are written when they are empty.
                let isDefault = drawn.allSatisfy { $0 == 0 } && field.kind != .message
                if !isDefault { bytes += key(field) + drawn }
            }
        }
        return bytes
    }

    private mutating func repeated(_ field: ProtobufCFieldDescriptor) -> [UInt8] {
        guard isSet() else { return [] }
        // Entries of maps are sorted by their keys: one alone always is.
        let element = field.descriptor?.assumingMemoryBound(to: ProtobufCMessageDescriptor.self)
        let isMap =
            field.kind == .message && element?.pointee.n_fields == 2
            && element.map { String(cString: $0.pointee.fields[0].name) } == "key"
        let values = (0..<(isMap ? 1 : Int.random(in: 1...5, using: &random))).map { _ in value(field, isElement: true)
        }
        guard field.flags & UInt32(PROTOBUF_C_FIELD_FLAG_PACKED.rawValue) != 0 else {
            return values.flatMap { key(field) + $0 }
        }
        let packed = Array(values.joined())
        return varint(UInt64(field.id) << 3 | 2) + varint(UInt64(packed.count)) + packed
    }

    private func key(_ field: ProtobufCFieldDescriptor) -> [UInt8] {
        let wireType: UInt64 =
            switch field.kind {
            case .string, .bytes, .message: 2
            case .fixed64, .sfixed64, .double: 1
            case .fixed32, .sfixed32, .float: 5
            default: 0
            }
        return varint(UInt64(field.id) << 3 | wireType)
    }

    private mutating func value(_ field: ProtobufCFieldDescriptor, isElement: Bool) -> [UInt8] {
        let name = String(cString: field.name)
        switch field.kind {
        case .message:
            guard let inner = field.descriptor else { return [0] }
            return counted(message(inner.assumingMemoryBound(to: ProtobufCMessageDescriptor.self)))
        case .string: return counted(Array((Self.texts[name.hasSuffix("_run_ids") ? "run_id" : name] ?? text()).utf8))
        case .bytes: return counted(bytes())
        case .enum:
            guard let description = field.descriptor?.assumingMemoryBound(to: ProtobufCEnumDescriptor.self) else {
                return [0]
            }
            let count = Int(description.pointee.n_values)
            let index = isElement ? pick(count) : min(count - 1, 1 + pick(count))
            return varint(UInt64(bitPattern: Int64(description.pointee.values[index].value)))
        case .bool: return [1]
        case .double: return fixed(Double(pick(1_000) + 1).bitPattern)
        case .float: return fixed(Float(pick(1_000) + 1).bitPattern)
        case .fixed32, .sfixed32: return fixed(number() as UInt32)
        case .fixed64, .sfixed64: return fixed(number() as UInt64)
        // Some are raw values of an enum of which all have these.
        case .uint32: return varint(name == "kind" ? UInt64(pick(3)) : UInt64(number() as UInt32))
        // Numbers of 32 bits with a sign are written with 64.
        case .int32: return varint(UInt64(bitPattern: Int64(number() as Int32)))
        case .sint32, .uint64:
            return varint((number() as UInt64) & (field.kind == .uint64 ? .max >> 1 : 0xFFFF_FFFF))
        default: return varint(number())
        }
    }

    private func counted(_ bytes: [UInt8]) -> [UInt8] { varint(UInt64(bytes.count)) + bytes }

    private func fixed(_ value: some FixedWidthInteger) -> [UInt8] {
        withUnsafeBytes(of: value.littleEndian) { Array($0) }
    }

    private func varint(_ value: UInt64) -> [UInt8] {
        var bytes: [UInt8] = []
        var rest = value
        while rest >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        return bytes + [UInt8(rest)]
    }
}
