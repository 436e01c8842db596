import RaftoralBase

/// Text that is JSON by RFC 8259, kept as it was written: no number loses a digit.
struct JSONText: Sendable {
    /// Levels of a JSON value on the command line, as in the decoder of workflows.
    private static let depthMax = 512

    let text: String

    struct Malformed: Error, CustomStringConvertible {
        var description: String
    }

    /// A byte-order mark in front and white space around are left out.
    init(_ source: String) throws(Malformed) {
        let bytes = Array(
            (source.unicodeScalars.first == "\u{FEFF}" ? String(source.unicodeScalars.dropFirst()) : source).utf8)
        var reader = JSONReader(bytes[...], depthMax: Self.depthMax)
        do throws(JSONFailure) {
            _ = try reader.kind()
            let start = reader.offset
            try reader.skipValue()
            text = String(decoding: bytes[start..<reader.offset], as: UTF8.self)
            try reader.end()
        } catch {
            let (offset, reason) = Self.explain(error.expected, at: reader.offset, of: bytes)
            let before = String(decoding: bytes[..<offset], as: UTF8.self)
            let lines = before.split(separator: "\n", omittingEmptySubsequences: false)
            let line = lines.count > 1 ? "line \(lines.count), " : ""
            throw Malformed(description: "\(line)character \((lines.last?.count ?? 0) + 1): \(reason)")
        }
    }

    /// Words a failure for a person who has typed the text.
    private static func explain(_ token: JSONReader.Token?, at offset: Int, of bytes: [UInt8]) -> (
        offset: Int, reason: String
    ) {
        // A string is always UTF-8, so only the depth remains as a failure without a token.
        guard let token else { return (offset - 1, "more than \(depthMax) levels of nesting") }
        var (rest, expected) = (bytes[offset...], token.rawValue)
        switch token {
        case .escape: return (offset, "an invalid escape sequence")
        case .closingQuote where rest.isEmpty: expected = "'\"'"
        case .closingQuote: return (offset, "a control character in a string has to be written as \\u00…")
        case .codeUnit: (rest, expected) = (rest.drop { $0.hexDigitValue != nil }, "a hexadecimal digit")
        case .string: expected = "a name in double quotes"
        case .boolean: expected = "a value"
        default: break
        }
        guard let next = rest.first else { return (bytes.count, "it ends where \(expected) is expected") }
        if bytes[..<offset].last == UInt8(ascii: "0"), ("0"..."9").contains(Unicode.Scalar(next)) {
            return (offset, "a number must not begin with 0")
        }
        let found = next < 0x80 ? "'\(Unicode.Scalar(next))'" : "another character"
        return (rest.startIndex, "\(expected) is expected, not \(found)")
    }
}
