import RaftoralBase

/// The percent-encoding of `grpc-message`: every byte but the printable ASCII characters without `%`.
package enum PercentEncoding {
    private static let digits = Array("0123456789ABCDEF".utf8)
    /// The message of a status ends with the character that brings its escaped form to this size. Clients limit their headers.
    private static let escapedByteCountMax = 6 << 10

    /// Cut at a character's end before `byteCountMax` bytes of UTF-8 are exceeded.
    static func encode(_ text: String, byteCountMax: Int) -> [UInt8] {
        // An overloaded node sends thousands of plain messages a second.
        if text.utf8.count <= min(byteCountMax, escapedByteCountMax) {
            let bytes = Array(text.utf8)
            let isPlain = bytes.allSatisfy { $0 >= 0x20 && $0 <= 0x7E && $0 != UInt8(ascii: "%") }
            if isPlain, bytes.first != 0x20, bytes.last != 0x20 { return bytes }
        }
        var encoded: [UInt8] = []
        var byteCount = 0
        for scalar in text.unicodeScalars {
            let bytes = UTF8.encode(scalar)
            guard let bytes, byteCount + bytes.count <= byteCountMax, encoded.count < escapedByteCountMax else { break }
            byteCount += bytes.count
            for byte in bytes {
                if (0x20...0x7E).contains(byte), byte != UInt8(ascii: "%") {
                    encoded.append(byte)
                } else {
                    encoded += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
                }
            }
        }
        // A field that begins or ends with a space is malformed, and strict clients reset the stream (RFC 9113 §8.2.1).
        if encoded.last == 0x20 { encoded.replaceSubrange((encoded.count - 1)..., with: "%20".utf8) }
        if encoded.first == 0x20 { encoded.replaceSubrange(..<1, with: "%20".utf8) }
        return encoded
    }

    /// Never fails: what is no escape stands for itself, what is no UTF-8 becomes U+FFFD.
    static func decode(_ bytes: UnsafeRawBufferPointer) -> String { String(decoding: unescape(bytes), as: UTF8.self) }

    /// What is no escape stands for itself.
    package static func unescape(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
        var decoded: [UInt8] = []
        decoded.reserveCapacity(bytes.count)
        var index = 0
        while index < bytes.count {
            if bytes[index] == UInt8(ascii: "%"), index + 2 < bytes.count,
                let high = bytes[index + 1].hexDigitValue, let low = bytes[index + 2].hexDigitValue
            {
                decoded.append(high << 4 | low)
                index += 3
            } else {
                decoded.append(bytes[index])
                index += 1
            }
        }
        return decoded
    }
}
