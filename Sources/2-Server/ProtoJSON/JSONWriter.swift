import RaftoralBase

/// Writes JSON value by value. Beyond its limit it writes nothing more.
package struct JSONWriter {
    package private(set) var bytes: [UInt8] = []
    private let isPretty: Bool
    private let byteCountMax: Int
    private var depth = 0
    private var isAtFirst = true
    private var isAfterName = false

    package init(isPretty: Bool = false, byteCountMax: Int = .max) {
        self.isPretty = isPretty
        self.byteCountMax = byteCountMax
    }

    var isFull: Bool { bytes.count >= byteCountMax }

    package mutating func beginObject() { begin(UInt8(ascii: "{")) }
    package mutating func endObject() { end(UInt8(ascii: "}")) }
    mutating func beginArray() { begin(UInt8(ascii: "[")) }
    mutating func endArray() { end(UInt8(ascii: "]")) }

    private mutating func begin(_ bracket: UInt8) {
        guard beginValue() else { return }
        bytes.append(bracket)
        depth += 1
        isAtFirst = true
    }

    private mutating func end(_ bracket: UInt8) {
        guard !isFull else { return }
        depth -= 1
        if !isAtFirst { breakLine() }
        bytes.append(bracket)
        isAtFirst = false
    }

    /// Writes what separates it from the last one. False: the writer is full.
    private mutating func beginValue() -> Bool {
        guard !isFull else { return false }
        if !isAfterName {
            if !isAtFirst { bytes.append(UInt8(ascii: ",")) }
            if depth > 0 { breakLine() }
        }
        (isAtFirst, isAfterName) = (false, false)
        return true
    }

    private mutating func breakLine() {
        guard isPretty else { return }
        bytes.append(0x0A)
        bytes.append(contentsOf: repeatElement(0x20, count: 2 * depth))
    }

    mutating func name(escaped name: ArraySlice<UInt8>) {
        string(escaped: name)
        endName()
    }

    package mutating func name(_ name: String) {
        string(name)
        endName()
    }

    /// Makes a name of the string that was written last.
    mutating func endName() {
        guard !isFull else { return }
        bytes.append(UInt8(ascii: ":"))
        if isPretty { bytes.append(0x20) }
        isAfterName = true
    }

    package mutating func literal(_ text: ArraySlice<UInt8>) { if beginValue() { bytes.append(contentsOf: text) } }
    mutating func literal(_ text: String) { if beginValue() { bytes.append(contentsOf: text.utf8) } }

    mutating func string(escaped text: some Sequence<UInt8>) {
        guard beginValue() else { return }
        bytes.append(UInt8(ascii: "\""))
        bytes.append(contentsOf: text)
        bytes.append(UInt8(ascii: "\""))
    }

    /// What is no UTF-8 becomes U+FFFD.
    mutating func string(_ text: ArraySlice<UInt8>) {
        let isPlain = text.allSatisfy { $0 >= 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "\"") && $0 != 0x5C }
        if isPlain { string(escaped: text) } else { string(String(decoding: text, as: UTF8.self)) }
    }

    package mutating func string(_ text: String) {
        guard beginValue() else { return }
        bytes.append(UInt8(ascii: "\""))
        for byte in text.utf8 {
            switch byte {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"): bytes += [UInt8(ascii: "\\"), byte]
            case 0x0A: bytes += #"\n"#.utf8
            case 0x09: bytes += #"\t"#.utf8
            case ..<0x20, 0x7F: bytes += (#"\u00"# + (byte < 0x10 ? "0" : "") + String(byte, radix: 16)).utf8
            default: bytes.append(byte)
            }
        }
        bytes.append(UInt8(ascii: "\""))
    }
}

extension JSONReader {
    /// Strings and numbers stay as they are written, so no integer loses a digit.
    package mutating func copyValue(to writer: inout JSONWriter) throws(JSONFailure) {
        switch try kind() {
        case .object:
            try beginObject()
            writer.beginObject()
            try copyMembers(to: &writer)
            writer.endObject()
        case .array:
            try beginArray()
            writer.beginArray()
            while try nextElement() { try copyValue(to: &writer) }
            writer.endArray()
        case .string: writer.string(escaped: try quoted())
        case .number: writer.literal(try number())
        case .boolean: writer.literal(try boolean() ? "true" : "false")
        case .null:
            try skipValue()
            writer.literal("null")
        }
    }

    /// Copies the remaining members of the open object.
    package mutating func copyMembers(to writer: inout JSONWriter, without dropped: [String] = []) throws(JSONFailure) {
        while let name = try nextQuotedName() {
            if dropped.contains(where: { name.elementsEqual($0.utf8) }) {
                try skipValue()
            } else {
                writer.name(escaped: name)
                try copyValue(to: &writer)
            }
        }
    }
}
