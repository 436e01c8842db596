/// The reason why a text is not JSON, or cannot be converted to or from a message.
package struct JSONFailure: Error, CustomStringConvertible {
    var reason: String
    /// The names that lead to the fault, outermost first.
    var path: [String] = []

    /// What the syntax requires at the reader's offset. It is nil for other failures.
    package fileprivate(set) var expected: JSONReader.Token?

    package init(_ reason: String) { self.reason = reason }

    package var description: String {
        let shown = path.count > 10 ? Array(path.prefix(5)) + ["…"] + Array(path.suffix(5)) : path
        return path.isEmpty ? reason : "\(shown.joined(separator: ".")): \(reason)"
    }

    package func within(_ name: String) -> Self {
        var failure = self
        failure.path.insert(shortened(name), at: 0)
        return failure
    }
}

/// A caller's text, for a message.
package func shortened(_ text: String, byteCountMax: Int = 80) -> String {
    text.utf8.count > byteCountMax ? String(decoding: text.utf8.prefix(byteCountMax), as: UTF8.self) + "…" : text
}

/// Reads JSON (RFC 8259) value by value and builds no tree, so that its memory does not depend on the text. A copy is a bookmark.
///
/// `apply` reads search attributes with it, so a change of what it accepts needs a rule (`Rules`).
package struct JSONReader {
    package enum Kind { case object, array, string, number, boolean, null }

    package enum Token: String, Sendable {
        case value = "a value"
        case object = "an object"
        case array = "an array"
        case string = "a string"
        case boolean = "true or false"
        case colon = "':'"
        case nextMember = "',' or '}'"
        case nextElement = "',' or ']'"
        case closingQuote = "the end of the string"
        case escape = "an escape"
        case codeUnit = "4 hexadecimal digits"
        case digit = "a digit"
        case end = "the end"
    }

    /// Levels of objects and arrays in the JSON of a request. A payload with more is answered in base64.
    static let depthMax = 256

    private let bytes: ArraySlice<UInt8>
    private let allowedDepth: Int
    /// The index of the next byte. After a failure of syntax, that byte is the wrong one.
    package private(set) var offset: Int
    private var depth = 0
    /// Nothing has been read of the innermost object or array.
    private var isAtFirst = false

    package init(_ bytes: ArraySlice<UInt8>, depthMax: Int? = nil) {
        allowedDepth = depthMax ?? Self.depthMax
        self.bytes = bytes
        offset = bytes.startIndex
    }

    /// The next byte that is no white space.
    private mutating func peek() -> UInt8? {
        while offset < bytes.endIndex {
            let byte = bytes[offset]
            guard byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 else { return byte }
            offset += 1
        }
        return nil
    }

    private mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard offset < bytes.endIndex, UInt32(bytes[offset]) == character.value else { return false }
        offset += 1
        return true
    }

    private mutating func takeAfterSpace(_ character: Unicode.Scalar) -> Bool { peek() != nil && take(character) }

    private func expected(_ token: Token) -> JSONFailure {
        var failure = JSONFailure(
            offset < bytes.endIndex
                ? "expected \(token.rawValue) at byte \(offset - bytes.startIndex + 1) of the JSON"
                : "expected \(token.rawValue), but the JSON ends")
        failure.expected = token
        return failure
    }

    package var isAtEnd: Bool { mutating get { peek() == nil } }

    package mutating func end() throws(JSONFailure) { if !isAtEnd { throw expected(.end) } }

    /// Returns the kind of the next value, judged by its first byte.
    package mutating func kind() throws(JSONFailure) -> Kind {
        switch Unicode.Scalar(peek() ?? 0) {
        case "{": return .object
        case "[": return .array
        case "\"": return .string
        case "-", "0"..."9": return .number
        case "t", "f": return .boolean
        case "n": return .null
        default: throw expected(.value)
        }
    }

    // MARK: Objects and arrays

    package mutating func beginObject() throws(JSONFailure) { try begin("{", .object) }
    package mutating func beginArray() throws(JSONFailure) { try begin("[", .array) }

    private mutating func begin(_ bracket: Unicode.Scalar, _ token: Token) throws(JSONFailure) {
        guard takeAfterSpace(bracket) else { throw expected(token) }
        guard depth < allowedDepth else {
            throw JSONFailure("the JSON is nested more than \(allowedDepth) levels deep")
        }
        depth += 1
        isAtFirst = true
    }

    private mutating func hasNext(before bracket: Unicode.Scalar) throws(JSONFailure) -> Bool {
        defer { isAtFirst = false }
        if takeAfterSpace(bracket) {
            depth -= 1
            return false
        }
        guard isAtFirst || take(",") else { throw expected(bracket == "]" ? .nextElement : .nextMember) }
        return true
    }

    /// False at the end of the array.
    package mutating func nextElement() throws(JSONFailure) -> Bool { try hasNext(before: "]") }

    /// Nil at the end of the object.
    package mutating func nextName() throws(JSONFailure) -> String? {
        guard let name = try nextQuotedName() else { return nil }
        return String(decoding: try Self.unescape(name), as: UTF8.self)
    }

    package mutating func nextQuotedName() throws(JSONFailure) -> ArraySlice<UInt8>? {
        guard try hasNext(before: "}") else { return nil }
        let name = try quoted()
        guard takeAfterSpace(":") else { throw expected(.colon) }
        return name
    }

    // MARK: Other values

    /// UTF-8.
    package mutating func string() throws(JSONFailure) -> [UInt8] { try Self.unescape(try quoted()) }

    package mutating func text() throws(JSONFailure) -> String { String(decoding: try string(), as: UTF8.self) }

    /// What stands between the quotes, with well-formed escapes.
    package mutating func quoted() throws(JSONFailure) -> ArraySlice<UInt8> {
        guard takeAfterSpace("\"") else { throw expected(.string) }
        let start = offset
        var allBits: UInt8 = 0
        while true {
            guard offset < bytes.endIndex, bytes[offset] >= 0x20 else { throw expected(.closingQuote) }
            let byte = bytes[offset]
            offset += 1
            if byte == UInt8(ascii: "\"") { break }
            if byte == UInt8(ascii: "\\") { try skipEscape() }
            allBits |= byte
        }
        let content = bytes[start..<offset - 1]
        guard allBits < 0x80 || String(validating: content, as: UTF8.self) != nil else {
            throw JSONFailure("the string at byte \(start - bytes.startIndex) is not UTF-8: save the JSON as UTF-8")
        }
        return content
    }

    private mutating func skipEscape() throws(JSONFailure) {
        if take("u") {
            guard Self.codeUnit(bytes[offset...]) != nil else { throw expected(.codeUnit) }
            offset += 4
        } else {
            guard offset < bytes.endIndex, Self.escapes[bytes[offset]] != nil else { throw expected(.escape) }
            offset += 1
        }
    }

    private static let escapes = Dictionary(uniqueKeysWithValues: zip(#""\/bfnrt"#.utf8, "\"\\/\u{8}\u{C}\n\r\t".utf8))

    private static func codeUnit(_ digits: ArraySlice<UInt8>) -> UInt32? {
        guard digits.count >= 4 else { return nil }
        var value: UInt32 = 0
        for byte in digits.prefix(4) {
            guard let digit = byte.hexDigitValue else { return nil }
            value = value << 4 | UInt32(digit)
        }
        return value
    }

    /// - Parameters:
    ///   - content: a result of `quoted`.
    ///   - replacement: stands for half a surrogate pair, which otherwise is a failure.
    package static func unescape(_ content: ArraySlice<UInt8>, replacement: Unicode.Scalar? = nil) throws(JSONFailure)
        -> [UInt8]
    {
        var (text, rest) = ([UInt8](), content)
        while let slash = rest.firstIndex(of: UInt8(ascii: "\\")) {
            text.append(contentsOf: rest[..<slash])
            let plain = escapes[rest[slash + 1]]
            rest = rest[(slash + 2)...]
            if let plain {
                text.append(plain)
                continue
            }
            var value = codeUnit(rest) ?? 0
            rest = rest.dropFirst(4)
            if value >> 10 == 0x36, rest.starts(with: #"\u"#.utf8), let low = codeUnit(rest.dropFirst(2)),
                low >> 10 == 0x37
            {
                value = 0x10000 + ((value & 0x3FF) << 10 | low & 0x3FF)
                rest = rest.dropFirst(6)
            }
            guard let scalar = Unicode.Scalar(value) ?? replacement else {
                throw JSONFailure("a string has half a surrogate pair")
            }
            text.append(contentsOf: scalar.utf8)
        }
        text.append(contentsOf: rest)
        return text
    }

    /// As it is written.
    package mutating func number() throws(JSONFailure) -> ArraySlice<UInt8> {
        _ = peek()
        let start = offset
        _ = take("-")
        if !take("0") { try skipDigits() }
        if take(".") { try skipDigits() }
        if take("e") || take("E") {
            _ = take("+") || take("-")
            try skipDigits()
        }
        return bytes[start..<offset]
    }

    private mutating func skipDigits() throws(JSONFailure) {
        let start = offset
        while offset < bytes.endIndex, bytes[offset] &- UInt8(ascii: "0") < 10 { offset += 1 }
        guard offset > start else { throw expected(.digit) }
    }

    private mutating func take(word: String) -> Bool {
        guard peek() == word.utf8.first, bytes[offset...].starts(with: word.utf8) else { return false }
        offset += word.utf8.count
        return true
    }

    package mutating func boolean() throws(JSONFailure) -> Bool {
        if take(word: "true") { return true }
        guard take(word: "false") else { throw expected(.boolean) }
        return false
    }

    package mutating func takeNull() -> Bool { take(word: "null") }

    // MARK: Whole values

    package mutating func skipValue() throws(JSONFailure) {
        switch try kind() {
        case .object:
            try beginObject()
            while try nextQuotedName() != nil { try skipValue() }
        case .array:
            try beginArray()
            while try nextElement() { try skipValue() }
        case .string: _ = try quoted()
        case .number: _ = try number()
        case .boolean: _ = try boolean()
        case .null: if !takeNull() { throw expected(.value) }
        }
    }

    /// The string that the next value has under this name; nil if it is no such object. Reads nothing.
    package func member(_ wanted: String) -> String? {
        var reader = self
        guard (try? reader.beginObject()) != nil else { return nil }
        while let name = try? reader.nextQuotedName() {
            if name.elementsEqual(wanted.utf8) { return try? reader.text() }
            guard (try? reader.skipValue()) != nil else { return nil }
        }
        return nil
    }
}
