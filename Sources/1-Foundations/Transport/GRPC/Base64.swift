import FoundationEssentials

/// Base64 (RFC 4648 §4), which is read with or without padding.
package enum Base64 {
    private static let padding = UInt8(ascii: "=")

    /// Without padding, as metadata and JWTs have it.
    package static func encode(_ bytes: [UInt8]) -> [UInt8] {
        var text = Array(padded(bytes[...]).utf8)
        while text.last == padding { text.removeLast() }
        return text
    }

    package static func padded(_ bytes: ArraySlice<UInt8>) -> String { Data(bytes).base64EncodedString() }

    /// Also reads the alphabet for URLs (RFC 4648 §5), as protobuf's JSON does.
    package static func decode(eitherAlphabet text: [UInt8]) -> [UInt8]? {
        decode(text.map { $0 == UInt8(ascii: "-") ? UInt8(ascii: "+") : $0 == UInt8(ascii: "_") ? 0x2F : $0 })
    }

    /// Returns nil when `text` is not base64.
    static func decode(_ text: some BidirectionalCollection<UInt8>) -> [UInt8]? {
        let letterCount = text.count - text.reversed().prefix { $0 == padding }.count
        var whole = Data(text)
        if letterCount == text.count { whole.append(contentsOf: repeatElement(padding, count: -letterCount & 3)) }
        // Foundation also accepts misplaced and excess padding, as in `AA=A` and `A===`.
        guard letterCount % 4 != 1, whole.count == (letterCount + 3) & ~3, let bytes = Data(base64Encoded: whole),
            bytes.count == letterCount * 3 / 4
        else { return nil }
        return Array(bytes)
    }
}
