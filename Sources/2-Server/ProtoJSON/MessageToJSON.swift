import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// Writes an encoded message as JSON (protobuf.dev, "ProtoJSON Format"). Fields that its type does not have are left out.
struct MessageToJSON {
    typealias Value = ProtobufFields.Value
    /// `place`: that of the field in its type.
    private typealias Occurrence = (place: Int, value: Value)

    /// Levels of messages in an answer that is written as JSON.
    static let depthMax = 128

    let schema: Schema
    let writesShorthand: Bool
    var writer: JSONWriter
    var depth = 0
    var hasLeftOutFields = false

    mutating func message(_ bytes: ArraySlice<UInt8>, _ type: MessageType) throws(JSONFailure) {
        guard depth < Self.depthMax else { throw JSONFailure("it is nested more than \(depth) levels deep") }
        guard !writer.isFull else { return }
        depth += 1
        defer { depth -= 1 }
        switch type.form {
        case .timestamp: return try time(bytes, ScalarTexts.text(timestamp:))
        case .duration: return try time(bytes, ScalarTexts.text(duration:))
        case .fieldMask:
            let paths = NumberedFields(bytes).all(MaskField.paths).map {
                lowerCamel(String(decoding: $0, as: UTF8.self))
            }
            return writer.string(paths.joined(separator: ","))
        case .wrapper: return try single(try occurrences(in: bytes, type)[...], type.fields[0])
        case .any: return try any(bytes)
        case .payload where writesShorthand:
            if let payload = ShorthandPayload(decoding: bytes), !payload.isNull {
                return try payload.write(to: &writer)
            }
        case .payloads where writesShorthand: if try list(bytes, type) { return }
        case .plain, .mapEntry, .payload, .payloads: break
        }
        writer.beginObject()
        try members(bytes, type)
        writer.endObject()
    }

    /// False, and nothing is written, unless all of the payloads have a shorthand.
    private mutating func list(_ bytes: ArraySlice<UInt8>, _ type: MessageType) throws(JSONFailure) -> Bool {
        let all = NumberedFields(bytes).all(PayloadsField.payloads)
        let payloads = all.compactMap { ShorthandPayload(decoding: $0) }
        guard payloads.count == all.count else { return false }
        writer.beginArray()
        for (payload, bytes) in zip(payloads, all) {
            if payload.isNull { try value(.bytes(bytes), type.fields[0]) } else { try payload.write(to: &writer) }
        }
        writer.endArray()
        return true
    }

    /// In the order of the fields. Of a oneof, only the member that came last.
    private mutating func occurrences(in bytes: ArraySlice<UInt8>, _ type: MessageType) throws(JSONFailure)
        -> [Occurrence]
    {
        var found: [Occurrence] = []
        var chosen: [(oneof: UInt64, place: Int)] = []
        var isOrdered = true
        var fields = ProtobufFields(bytes)
        do throws(ProtobufFields.Malformed) {
            while let (number, value) = try fields.next() {
                guard let place = type.place(of: number) else {
                    hasLeftOutFields = true
                    continue
                }
                if let oneof = type.fields[place].oneof {
                    chosen.removeAll { $0.oneof == oneof }
                    chosen.append((oneof, place))
                }
                if let last = found.last, last.place > place { isOrdered = false }
                found.append((place, value))
            }
        } catch {
            throw JSONFailure("it is no \(type.name)")
        }
        if !chosen.isEmpty {
            found.removeAll { one in type.fields[one.place].oneof != nil && !chosen.contains { $0.place == one.place } }
        }
        return isOrdered ? found : found.ordered { $0.place < $1.place }
    }

    private mutating func members(_ bytes: ArraySlice<UInt8>, _ type: MessageType) throws(JSONFailure) {
        var rest = try occurrences(in: bytes, type)[...]
        while let place = rest.first?.place {
            let (field, group) = (type.fields[place], rest.prefix { $0.place == place })
            rest = rest.dropFirst(group.count)
            do throws(JSONFailure) { try member(group, field) } catch { throw error.within(field.jsonName) }
        }
    }

    private mutating func member(_ group: ArraySlice<Occurrence>, _ field: FieldType) throws(JSONFailure) {
        guard field.isRepeated else {
            if field.oneof == nil, field.message == nil, group.last?.value.isDefault == true { return }
            writer.name(escaped: field.jsonNameBytes[...])
            return try single(group, field)
        }
        let values = try elements(group, field)
        guard !values.isEmpty else { return }
        writer.name(escaped: field.jsonNameBytes[...])
        if let entry = field.message, let (key, value) = field.mapFields { return try map(values, entry, key, value) }
        writer.beginArray()
        for one in values { try value(one, field) }
        writer.endArray()
    }

    /// The last value counts, and messages are merged (protobuf.dev, "Encoding", "Last One Wins").
    private mutating func single(_ group: ArraySlice<Occurrence>, _ field: FieldType) throws(JSONFailure) {
        if group.count > 1, field.message != nil {
            return try value(.bytes(group.flatMap { $0.value.bytes }[...]), field)
        }
        try value(group.last?.value ?? (field.kind.hasLength ? .bytes([]) : .number(0)), field)
    }

    /// Numbers may be packed.
    private func elements(_ group: ArraySlice<Occurrence>, _ field: FieldType) throws(JSONFailure) -> [Value] {
        var values: [Value] = []
        for (_, value) in group {
            guard !field.kind.hasLength, case .bytes(let packed) = value else {
                values.append(value)
                continue
            }
            var reader = ByteReader(Array(packed))
            do throws(MalformedBytes) {
                while !reader.isAtEnd {
                    switch field.kind.fixedWidth {
                    case 8: values.append(.number(try reader.fixed64()))
                    case 4: values.append(.number(UInt64(try reader.fixed32())))
                    default: values.append(.number(try reader.varint()))
                    }
                }
            } catch {
                throw JSONFailure("its numbers are cut off")
            }
        }
        return values
    }

    private mutating func map(_ entries: [Value], _ type: MessageType, _ keyField: FieldType, _ valueField: FieldType)
        throws(JSONFailure)
    {
        var byKey: [[UInt8]: [Occurrence]] = [:]
        for entry in entries {
            let parts = try occurrences(in: entry.bytes, type)
            let key = parts.last { $0.place == 0 }?.value
            let text = keyField.kind == .string ? nil : Self.text(key?.number ?? 0, keyField.kind)
            byKey[text.map { Array($0.utf8) } ?? Array(key?.bytes ?? [])] = parts.filter { $0.place == 1 }
        }
        writer.beginObject()
        for (key, group) in byKey.ordered(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            writer.string(key[...])
            writer.endName()
            try single(group[...], valueField)
        }
        writer.endObject()
    }

    mutating func value(_ value: Value, _ field: FieldType) throws(JSONFailure) {
        switch value {
        case .bytes(let bytes):
            if let type = field.message { return try message(bytes, type) }
            if field.kind == .string { return writer.string(bytes) }
            if field.kind == .bytes { return base64(bytes) }
        case .number(let bits): if !field.kind.hasLength { return number(bits, field) }
        }
        throw JSONFailure("it has the wrong wire type")
    }

    private mutating func base64(_ bytes: ArraySlice<UInt8>) {
        writer.string(escaped: Base64.padded(bytes).utf8)
    }

    // MARK: Numbers

    private mutating func number(_ bits: UInt64, _ field: FieldType) {
        switch field.kind {
        case .int64, .uint64, .sint64, .fixed64, .sfixed64: writer.string(Self.text(bits, field.kind))
        case .double: real(Double(bitPattern: bits), "\(Double(bitPattern: bits))")
        case .float:
            let value = Float(bitPattern: UInt32(truncatingIfNeeded: bits))
            real(Double(value), "\(value)")
        default:
            guard let name = field.enumeration?.names[Int32(truncatingIfNeeded: bits)] else {
                return writer.literal(Self.text(bits, field.kind))
            }
            writer.string(escaped: name[...])
        }
    }

    private mutating func real(_ value: Double, _ text: String) {
        guard value.isFinite else { return writer.string(value.isNaN ? "NaN" : value < 0 ? "-Infinity" : "Infinity") }
        // Readers take -0 for the integer 0.
        writer.literal(text.hasSuffix(".0") && text != "-0.0" ? String(text.dropLast(2)) : text)
    }

    static func text(_ bits: UInt64, _ kind: FieldType.Kind) -> String {
        switch kind {
        case .bool: bits == 0 ? "false" : "true"
        case .uint64, .fixed64: String(bits)
        case .uint32, .fixed32: String(UInt32(truncatingIfNeeded: bits))
        case .int64, .sfixed64: String(Int64(bitPattern: bits))
        case .sint64: String(Int64(bits >> 1) ^ -Int64(bits & 1))
        case .sint32: String(Int32(UInt32(truncatingIfNeeded: bits) >> 1) ^ -Int32(bits & 1))
        default: String(Int32(truncatingIfNeeded: bits))
        }
    }

    // MARK: Well-known types

    private mutating func time(_ bytes: ArraySlice<UInt8>, _ format: (ScalarTexts.Time) -> String?) throws(JSONFailure)
    {
        let fields = NumberedFields(bytes)
        let time = (
            Int64(truncatingIfNeeded: fields.number(TimeField.seconds) ?? 0),
            Int32(truncatingIfNeeded: fields.number(TimeField.nanos) ?? 0)
        )
        guard let text = format(time) else { throw JSONFailure("it is outside the range of protobuf's times") }
        writer.string(text)
    }

    /// The value of a type that the schema does not have stays in base64.
    mutating func any(_ bytes: ArraySlice<UInt8>) throws(JSONFailure) {
        let fields = NumberedFields(bytes)
        let (url, content) = (fields.text(AnyField.typeURL), fields.bytes(AnyField.value))
        writer.beginObject()
        defer { writer.endObject() }
        guard !url.isEmpty || !content.isEmpty else { return }
        writer.name("@type")
        writer.string(url)
        let type = schema.message(url: url)
        if let type, !type.isWellKnown { return try members(content, type) }
        writer.name("value")
        if let type { try message(content, type) } else { base64(content) }
    }
}

extension ProtobufFields.Value {
    var bytes: ArraySlice<UInt8> { if case .bytes(let bytes) = self { bytes } else { [] } }
    fileprivate var number: UInt64 { if case .number(let number) = self { number } else { 0 } }
    fileprivate var isDefault: Bool { number == 0 && bytes.isEmpty }
}
