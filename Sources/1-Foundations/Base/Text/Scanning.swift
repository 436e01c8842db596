extension UInt8 {
    package var hexDigitValue: UInt8? {
        switch self {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): self - UInt8(ascii: "0")
        case UInt8(ascii: "A")...UInt8(ascii: "F"): self - UInt8(ascii: "A") + 10
        case UInt8(ascii: "a")...UInt8(ascii: "f"): self - UInt8(ascii: "a") + 10
        default: nil
        }
    }
}

extension [UInt8] {
    /// Two lowercase digits for each byte.
    package var hexadecimal: String { map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() }
}

extension ArraySlice<UInt8> {
    /// Removes the word from the front, if it is there.
    package mutating func take(_ word: String) -> Bool {
        guard starts(with: word.utf8) else { return false }
        self = dropFirst(word.utf8.count)
        return true
    }

    /// Removes the decimal digits at the front, and returns them.
    package mutating func takeDigits() -> Self {
        let digits = prefix { $0 &- UInt8(ascii: "0") < 10 }
        self = dropFirst(digits.count)
        return digits
    }

    /// Removes a fraction of a second, such as `.25`, if there is one. Returns nil for a point without digits.
    package mutating func takeFraction() -> (nanos: Int32, digitCount: Int)? {
        guard take(".") else { return (0, 0) }
        let digits = takeDigits()
        return digits.isEmpty ? nil : (Int32((digits.prefix(9) + "00000000".utf8).prefix(9).decimalValue), digits.count)
    }

    /// Precondition: these are at most 18 digits.
    var decimalValue: Int { reduce(0) { 10 * $0 + Int($1 & 15) } }
}

extension Int {
    /// Returns the digits with leading zeros.
    package func padded(to width: Int) -> String {
        let digits = String(self)
        return String(repeating: "0", count: Swift.max(0, width - digits.utf8.count)) + digits
    }
}
