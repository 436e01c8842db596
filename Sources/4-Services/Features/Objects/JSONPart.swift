import RaftoralBase
import RaftoralProtoJSON

/// A JSON value in a form in which equal values have equal bytes: without white space, and with few escapes. Numbers stay as they
/// are written, and members keep their order. It builds no tree, so only the parts that are asked for take memory.
struct JSONPart: Hashable {
    typealias Member = (name: JSONPart, value: JSONPart)

    let bytes: ArraySlice<UInt8>

    private init(bytes: ArraySlice<UInt8>) { self.bytes = bytes }

    init(parsing json: [UInt8]) throws(JSONFailure) {
        var reader = JSONReader(json[...], depthMax: SDKName.valueDepthMax)
        var written: [UInt8] = []
        try Self.copy(&reader, to: &written)
        try reader.end()
        bytes = written[...]
    }

    init(_ number: Int) { bytes = ArraySlice(String(number).utf8) }

    init(_ text: String) {
        var writer = JSONWriter()
        writer.string(text)
        bytes = writer.bytes[...]
    }

    init(elements: [JSONPart]) { self.init(joining: elements.map(\.bytes), "[", "]") }

    init(members: [Member]) {
        self.init(joining: members.map { $0.name.bytes + [UInt8(ascii: ":")] + $0.value.bytes }, "{", "}")
    }

    private init(joining parts: [ArraySlice<UInt8>], _ opening: Unicode.Scalar, _ closing: Unicode.Scalar) {
        var joined = [UInt8(ascii: opening)]
        joined += parts.joined(separator: [UInt8(ascii: ",")])
        joined.append(UInt8(ascii: closing))
        bytes = joined[...]
    }

    private init(quoted content: ArraySlice<UInt8>) {
        // Half a surrogate pair has no other form than its escape.
        if content.contains(UInt8(ascii: "\\")), let plain = try? JSONReader.unescape(content) {
            self.init(String(decoding: plain, as: UTF8.self))
        } else {
            self.init(joining: [content], "\"", "\"")
        }
    }

    private static func copy(_ reader: inout JSONReader, to written: inout [UInt8]) throws(JSONFailure) {
        switch try reader.kind() {
        case .object:
            try reader.beginObject()
            written.append(UInt8(ascii: "{"))
            var names: Set<JSONPart> = []
            while let quoted = try reader.nextQuotedName() {
                let name = JSONPart(quoted: quoted)
                if !names.isEmpty { written.append(UInt8(ascii: ",")) }
                guard names.insert(name).inserted else {
                    throw JSONFailure("an object has the key \(name.shown) twice")
                }
                written += name.bytes
                written.append(UInt8(ascii: ":"))
                try copy(&reader, to: &written)
            }
            written.append(UInt8(ascii: "}"))
        case .array:
            try reader.beginArray()
            written.append(UInt8(ascii: "["))
            let start = written.count
            while try reader.nextElement() {
                if written.count > start { written.append(UInt8(ascii: ",")) }
                try copy(&reader, to: &written)
            }
            written.append(UInt8(ascii: "]"))
        case .string: written += JSONPart(quoted: try reader.quoted()).bytes
        case .number: written += try reader.number()
        case .boolean: written += (try reader.boolean() ? "true" : "false").utf8
        case .null:
            try reader.skipValue()
            written += "null".utf8
        }
    }

    var kind: JSONReader.Kind {
        var reader = JSONReader(bytes)
        return (try? reader.kind()) ?? .null
    }

    var text: String? {
        var reader = JSONReader(bytes)
        return try? reader.text()
    }

    var integer: Int? { kind == .number ? Int(String(decoding: bytes, as: UTF8.self)) : nil }
    /// For people.
    var shown: String { shortened(String(decoding: bytes.prefix(204), as: UTF8.self), byteCountMax: 200) }

    /// Empty unless it is an array.
    var elements: [JSONPart] {
        var reader = JSONReader(bytes)
        var parts: [JSONPart] = []
        guard (try? reader.beginArray()) != nil else { return [] }
        while (try? reader.nextElement()) == true, let part = next(&reader) { parts.append(part) }
        return parts
    }

    /// Empty unless it is an object.
    var members: [Member] {
        var reader = JSONReader(bytes)
        var parts: [Member] = []
        guard (try? reader.beginObject()) != nil else { return [] }
        while let name = try? reader.nextQuotedName(), let value = next(&reader) {
            parts.append((JSONPart(bytes: bytes[name.startIndex - 1...name.endIndex]), value))
        }
        return parts
    }

    subscript(name: String) -> JSONPart? {
        let wanted = JSONPart(name)
        return members.first { $0.name == wanted }?.value
    }

    private func next(_ reader: inout JSONReader) -> JSONPart? {
        let start = reader.offset
        return (try? reader.skipValue()).map { JSONPart(bytes: bytes[start..<reader.offset]) }
    }
}
