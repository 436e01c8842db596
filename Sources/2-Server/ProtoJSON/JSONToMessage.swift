import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// Encodes the message that JSON describes (protobuf.dev, "ProtoJSON Format").
struct JSONToMessage {
    /// Levels of `Any` within `Any` in JSON. Each is read once more, to find its type.
    static let anyDepthMax = 4
    /// Fields, elements and payloads in the JSON of one request. What is inside a payload does not count.
    static let valueCountMax = 100_000
    /// The text of a field mask in JSON.
    static let fieldMaskByteCountMax = 4 << 10

    let schema: Schema
    let shorthand: Transcoder.ShorthandReading
    let byteCountMax: Int
    var reader: JSONReader
    var output = [UInt8]()
    /// As SDKs do in saved histories, which may have fields and values of enums that Temporal has removed since.
    var skipsUnknownFields = false
    var anyDepth = 0
    var valueCount = 0
    /// The members that the open objects have had. One list for all saves allocations.
    var given: [(place: Int, oneof: UInt64?)] = []

    /// Writes the fields of the next value.
    mutating func message(_ type: MessageType) throws(JSONFailure) {
        switch type.form {
        case .timestamp: try time(ScalarTexts.timestamp, #"a time such as "2030-01-31T12:00:00Z""#)
        case .duration: try time(ScalarTexts.duration, #"seconds such as "90s" or "0.5s""#)
        case .fieldMask: try fieldMask()
        case .wrapper: try value(type.fields[0])
        case .any: try any()
        case .payload where shorthand != .never:
            try ShorthandPayload(reading: &reader, needsData: shorthand == .always).write(to: &output)
        case .payloads where shorthand != .never:
            guard try reader.kind() == .object else { return try content(of: type.fields[0]) }
            try members(type)
        case .plain, .mapEntry, .payload, .payloads: try members(type)
        }
    }

    private mutating func members(_ type: MessageType, isInAny: Bool = false) throws(JSONFailure) {
        let first = given.count
        defer { given.removeLast(given.count - first) }
        try reader.beginObject()
        while let quoted = try reader.nextQuotedName() {
            guard let place = try place(of: quoted, in: type) else {
                let name = Self.name(quoted)
                guard skipsUnknownFields || isInAny && name == "@type" else {
                    throw JSONFailure("unknown field \"\(shortened(name))\" in \(type.name)")
                }
                try reader.skipValue()
                continue
            }
            let (field, isNull) = (type.fields[place], (try? reader.kind()) == .null && reader.takeNull())
            let oneof = isNull ? nil : field.oneof
            for index in first..<given.count {
                let other = given[index]
                guard other.place != place else { throw JSONFailure("\"\(Self.name(quoted))\" is given twice") }
                guard oneof == nil || other.oneof != oneof else {
                    throw JSONFailure(
                        "give \"\(type.fields[other.place].jsonName)\" or \"\(Self.name(quoted))\", not both")
                }
            }
            given.append((place, oneof))
            if isNull { continue }
            do { try content(of: field) } catch { throw error.within(Self.name(quoted)) }
        }
    }

    private func place(of quoted: ArraySlice<UInt8>, in type: MessageType) throws(JSONFailure) -> Int? {
        if let place = type.places[quoted] { return place }
        return type.places[try JSONReader.unescape(quoted)[...]]
    }

    private static func name(_ quoted: ArraySlice<UInt8>) -> String {
        String(decoding: (try? JSONReader.unescape(quoted)) ?? [], as: UTF8.self)
    }

    /// The next string. It is copied only if it has an escape.
    private mutating func string() throws(JSONFailure) -> ArraySlice<UInt8> {
        let quoted = try reader.quoted()
        return quoted.contains(UInt8(ascii: "\\")) ? try JSONReader.unescape(quoted)[...] : quoted
    }

    mutating func content(of field: FieldType) throws(JSONFailure) {
        guard field.isRepeated else { return try value(field) }
        if let (key, value) = field.mapFields { return try map(field, key, value) }
        try reader.beginArray()
        while try reader.nextElement() { try value(field) }
    }

    private mutating func map(_ field: FieldType, _ keyField: FieldType, _ valueField: FieldType) throws(JSONFailure) {
        var seen: Set<[UInt8]> = []
        try reader.beginObject()
        while let name = try reader.nextName() {
            let key =
                keyField.kind == .string
                ? FieldWriter.encode { $0.bytes(keyField.number, Array(name.utf8)) }
                : try encode(text: Array(name.utf8), as: keyField)
            guard seen.insert(key).inserted else { throw JSONFailure("\"\(shortened(name))\" is given twice") }
            let start = output.count
            output += key
            do { try value(valueField) } catch { throw error.within(name) }
            output.wrap(from: start, as: field.number)
        }
    }

    /// The field with the value that a URL or the key of a map gives as text.
    func encode(text: [UInt8], as field: FieldType) throws(JSONFailure) -> [UInt8] {
        guard let string = String(validating: text, as: UTF8.self) else { throw JSONFailure("it is not UTF-8") }
        var json = JSONWriter()
        switch field.kind {
        case .bool where ["true", "t", "1"].contains(string.lowercased()): json.literal("true")
        case .bool where ["false", "f", "0"].contains(string.lowercased()): json.literal("false")
        case .bool: throw JSONFailure("expected true or false, not \"\(shortened(string))\"")
        // A plus that was not escaped has become a space.
        case .bytes: json.string(text.map { $0 == 0x20 ? UInt8(ascii: "+") : $0 }[...])
        default: json.string(string)
        }
        var encoder = Self(
            schema: schema, shorthand: .never, byteCountMax: byteCountMax, reader: JSONReader(json.bytes[...]))
        try encoder.value(field)
        return encoder.output
    }

    /// One value, with the field's key.
    private mutating func value(_ field: FieldType) throws(JSONFailure) {
        valueCount += 1
        guard valueCount <= Self.valueCountMax else {
            throw JSONFailure("the request has more than \(Self.valueCountMax) values: send fewer")
        }
        if let type = field.message {
            let start = output.count
            try message(type)
            output.wrap(from: start, as: field.number)
        } else if field.kind == .string {
            let text = try string()
            output.appendField(field.number, text)
        } else if field.kind == .bytes {
            guard let bytes = Base64.decode(eitherAlphabet: try reader.string()) else {
                throw JSONFailure("expected base64")
            }
            output.appendField(field.number, bytes)
        } else {
            let bits = try number(field)
            FieldWriter.append(to: &output) { writer in
                switch field.kind.fixedWidth {
                case 8: writer.fixed64(field.number, bits)
                case 4: writer.fixed32(field.number, UInt32(truncatingIfNeeded: bits))
                default: writer.varint(field.number, bits)
                }
            }
        }
        guard output.count <= byteCountMax else {
            throw JSONFailure("the request has more than \(byteCountMax) bytes as protobuf: send less")
        }
    }

    // MARK: Numbers

    /// As the wire has it.
    private mutating func number(_ field: FieldType) throws(JSONFailure) -> UInt64 {
        if field.kind == .bool { return try reader.boolean() ? 1 : 0 }
        let kind = try reader.kind()
        guard kind == .string || kind == .number else {
            throw JSONFailure(field.enumeration.map { "expected a name of \($0.name)" } ?? "expected a number")
        }
        let bytes = kind == .string ? try string() : try reader.number()
        if let number = field.enumeration?.numbers[bytes] { return UInt64(truncatingIfNeeded: number) }
        if field.kind == .int64 || field.kind == .int32, let number = ScalarTexts.smallInteger(bytes) { return number }
        let text = String(decoding: bytes, as: UTF8.self)
        var check = JSONReader(bytes)
        let isNumber = (try? check.number())?.count == bytes.count
        switch field.kind {
        case .double, .float:
            let special: [String: Double] = ["NaN": .nan, "Infinity": .infinity, "-Infinity": -.infinity]
            let isDouble = field.kind == .double
            let parsed = isDouble ? Double(text) : Float(text).map { Double($0) }
            guard let value = isNumber ? parsed : special[text], value.isFinite || !isNumber else {
                throw JSONFailure("\"\(shortened(text))\" is no \(field.kind)")
            }
            return isDouble ? value.bitPattern : UInt64(Float(value).bitPattern)
        case .enumeration where !isNumber:
            guard text.utf8.count < 256, let number = field.enumeration?.number(of: text) else {
                if skipsUnknownFields { return 0 }
                throw JSONFailure("\"\(shortened(text))\" is no value of \(field.enumeration?.name ?? "the enum")")
            }
            return UInt64(truncatingIfNeeded: number)
        default:
            guard isNumber, let value = ScalarTexts.integer(bytes), Self.range(of: field.kind).contains(value) else {
                throw JSONFailure("\"\(shortened(text))\" is no \(field.kind)")
            }
            let isZigzag = field.kind == .sint32 || field.kind == .sint64
            return UInt64(truncatingIfNeeded: isZigzag ? (value << 1) ^ (value >> 127) : value)
        }
    }

    private static func range(of kind: FieldType.Kind) -> ClosedRange<Int128> {
        switch kind {
        case .uint32, .fixed32: 0...Int128(UInt32.max)
        case .uint64, .fixed64: 0...Int128(UInt64.max)
        case .int64, .sint64, .sfixed64: Int128(Int64.min)...Int128(Int64.max)
        default: Int128(Int32.min)...Int128(Int32.max)
        }
    }

    // MARK: Well-known types

    private mutating func time(_ parse: ([UInt8]) -> ScalarTexts.Time?, _ wanted: String) throws(JSONFailure) {
        guard try reader.kind() == .string, let time = parse(try reader.string()) else {
            throw JSONFailure("expected \(wanted)")
        }
        if time.seconds != 0 { output.appendField(TimeField.seconds, varint: UInt64(truncatingIfNeeded: time.seconds)) }
        if time.nanos != 0 { output.appendField(TimeField.nanos, varint: UInt64(truncatingIfNeeded: time.nanos)) }
    }

    private mutating func fieldMask() throws(JSONFailure) {
        let text = try reader.text()
        guard text.utf8.count <= Self.fieldMaskByteCountMax,
            text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "." || $0 == ",") })
        else { throw JSONFailure(#"expected names of fields, such as "priority,retryPolicy.maximumAttempts""#) }
        for path in text.split(separator: ",") { output.appendField(MaskField.paths, snakeCase(String(path)).utf8) }
    }

    private mutating func any() throws(JSONFailure) {
        guard let url = reader.member("@type") else {
            try reader.beginObject()
            guard try reader.nextName() == nil else { throw JSONFailure("expected an object with \"@type\"") }
            return
        }
        guard let type = schema.message(url: url) else { throw JSONFailure("unknown type \"\(shortened(url))\"") }
        guard anyDepth < Self.anyDepthMax else { throw JSONFailure("Any is nested more than \(anyDepth) levels deep") }
        anyDepth += 1
        defer { anyDepth -= 1 }
        output.appendField(AnyField.typeURL, url.utf8)
        let start = output.count
        if type.isWellKnown {
            try reader.beginObject()
            while let name = try reader.nextName() {
                guard name == "@type" || name == "value" && output.count == start else {
                    throw JSONFailure("expected only \"@type\" and \"value\"")
                }
                if name == "value" { try message(type) } else { try reader.skipValue() }
            }
        } else {
            try members(type, isInAny: true)
        }
        output.wrap(from: start, as: AnyField.value)
    }
}

extension Schema {
    /// By the `type_url` of an `Any`.
    func message(url: String) -> MessageType? { url.split(separator: "/").last.flatMap { messages[String($0)] } }
}
