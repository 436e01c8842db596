/// Base64 (RFC 4648 §4) as metadata uses it: written without padding, read with or without.
package enum Base64 {
    private static let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
    private static let values: [UInt8] = {
        var values = [UInt8](repeating: 0xFF, count: 256)
        for (value, letter) in letters.enumerated() { values[Int(letter)] = UInt8(value) }
        return values
    }()

    package static func encode(_ bytes: [UInt8]) -> [UInt8] {
        let (letters, byteCount, letterCount) = (letters, bytes.count, (bytes.count * 4 + 2) / 3)
        // The last group is written whole, and its padding is cut off.
        return [UInt8](unsafeUninitializedCapacity: letterCount + 2) { encoded, count in
            var place = 0
            while place < byteCount {
                var bits = Int(bytes[place]) << 16
                if place + 1 < byteCount { bits |= Int(bytes[place + 1]) << 8 }
                if place + 2 < byteCount { bits |= Int(bytes[place + 2]) }
                (encoded[count], encoded[count + 1]) = (letters[bits >> 18], letters[bits >> 12 & 63])
                (encoded[count + 2], encoded[count + 3]) = (letters[bits >> 6 & 63], letters[bits & 63])
                (place, count) = (place + 3, count + 4)
            }
            count = letterCount
        }
    }

    /// Also reads the alphabet for URLs (RFC 4648 §5), as protobuf's JSON does.
    package static func decode(eitherAlphabet text: [UInt8]) -> [UInt8]? {
        decode(text.map { $0 == UInt8(ascii: "-") ? UInt8(ascii: "+") : $0 == UInt8(ascii: "_") ? 0x2F : $0 })
    }

    /// nil when `text` is not base64.
    static func decode(_ text: some BidirectionalCollection<UInt8>) -> [UInt8]? {
        var rest = text[...]
        var paddingCount = 0
        while paddingCount < 2, rest.last == UInt8(ascii: "=") {
            rest = rest.dropLast()
            paddingCount += 1
        }
        var decoded: [UInt8] = []
        var bits: UInt32 = 0
        var bitCount = 0
        var letterCount = 0
        for letter in rest {
            let value = values[Int(letter)]
            guard value != 0xFF else { return nil }
            bits = bits << 6 | UInt32(value)
            bitCount += 6
            letterCount += 1
            if bitCount >= 8 {
                bitCount -= 8
                decoded.append(UInt8(truncatingIfNeeded: bits >> UInt32(bitCount)))
            }
        }
        guard letterCount % 4 != 1, paddingCount == 0 || (letterCount + paddingCount) % 4 == 0 else { return nil }
        return decoded
    }
}
