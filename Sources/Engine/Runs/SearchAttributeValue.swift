import RaftoralTemporalMessages

/// The JSON (RFC 8259) of a search attribute: null, one value, or a list of values.
///
/// Replicas must agree on what is valid, so this does not depend on the JSON library of a node.
package struct SearchAttributeValue {
    package enum Scalar {
        case bool(Bool), integer(Int64), fraction(Double)
        /// Between the quotes, with its escapes.
        case text(ArraySlice<UInt8>)
    }

    package private(set) var scalars: [Scalar] = []
    private var isList = false
    private var rest: ArraySlice<UInt8>

    /// Nil: it is none of these.
    package init?(_ json: [UInt8]) {
        rest = json[...]
        if take("[") {
            isList = true
            while !take("]") {
                guard scalars.isEmpty || take(","), let scalar = scalar() else { return nil }
                scalars.append(scalar)
            }
        } else if !take("null") {
            guard let scalar = scalar() else { return nil }
            scalars = [scalar]
        }
        skipSpace()
        guard rest.isEmpty else { return nil }
    }

    /// Older clients send a list for every type.
    func has(_ type: Temporal.IndexedValueType) -> Bool {
        scalars.allSatisfy { scalar in
            switch (type, scalar) {
            case (.text, .text), (.keyword, .text), (.bool, .bool), (.int, .integer): true
            case (.double, .integer), (.double, .fraction), (.unspecified, _), (.unrecognized, _): true
            case (.keywordList, .text): isList
            case (.datetime, .text(let text)): Self.microseconds(text) != nil
            default: false
            }
        }
    }

    // MARK: - Reading

    private mutating func skipSpace() { rest = rest.drop { [0x20, 0x09, 0x0A, 0x0D].contains($0) } }

    private mutating func take(_ word: String) -> Bool {
        skipSpace()
        return rest.take(word)
    }

    private mutating func scalar() -> Scalar? {
        if take("\"") { return text() }
        return take("true") ? .bool(true) : take("false") ? .bool(false) : number()
    }

    private mutating func text() -> Scalar? {
        let start = rest
        while let byte = rest.popFirst(), byte >= 0x20 {
            if byte == UInt8(ascii: "\"") {
                let text = start[..<(rest.startIndex - 1)]
                return String(validating: text, as: UTF8.self) == nil ? nil : .text(text)
            }
            guard byte == UInt8(ascii: "\\") else { continue }
            if rest.take("u") {
                guard rest.prefix(4).count(where: "0123456789abcdefABCDEF".utf8.contains) == 4 else { return nil }
            } else if rest.popFirst().map("\"\\/bfnrt".utf8.contains) != true {
                return nil
            }
        }
        return nil
    }

    private mutating func number() -> Scalar? {
        let start = rest
        _ = rest.take("-")
        guard rest.take("0") || rest.takeDigits() else { return nil }
        if rest.take("."), !rest.takeDigits() { return nil }
        if rest.take("e") || rest.take("E") {
            _ = rest.take("+") || rest.take("-")
            guard rest.takeDigits() else { return nil }
        }
        let text = String(decoding: start[..<rest.startIndex], as: UTF8.self)
        return Int64(text).map(Scalar.integer) ?? .fraction(Double(text) ?? 0)
    }

    /// A `date-time` of RFC 3339 §5.6 as microseconds since 1970, as far as both Go and Python read it: from the year 1, without
    /// leap seconds. Nil: the text is none.
    package static func microseconds(_ text: ArraySlice<UInt8>) -> Int64? {
        var rest = text
        func number(_ range: ClosedRange<Int>, digits: Int = 2, then separator: String = "") -> Int? {
            var field = rest.prefix(digits)
            rest = rest.dropFirst(digits)
            guard field.count == digits, let value = Int(String(decoding: field, as: UTF8.self)), field.takeDigits(),
                range.contains(value), rest.take(separator)
            else { return nil }
            return value
        }
        guard text.count >= 20, let year = number(1...9999, digits: 4, then: "-"), let month = number(1...12, then: "-")
        else { return nil }
        let isLeap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
        let dayCount = month == 2 ? (isLeap ? 29 : 28) : [4, 6, 9, 11].contains(month) ? 30 : 31
        guard let day = number(1...dayCount, then: "T"), let hour = number(0...23, then: ":"),
            let minute = number(0...59, then: ":"), let second = number(0...59)
        else { return nil }
        var fraction = 0
        if rest.take(".") {
            let digits = rest
            guard rest.takeDigits() else { return nil }
            fraction = (digits[..<rest.startIndex] + "00000".utf8).prefix(6).reduce(0) { 10 * $0 + Int($1 & 15) }
        }
        var offset = 0
        if !rest.take("Z") {
            // .NET escapes the plus sign.
            let sign = rest.take("-") ? -1 : rest.take("+") || rest.take("\\u002B") || rest.take("\\u002b") ? 1 : 0
            guard sign != 0, let hours = number(0...23, then: ":"), let minutes = number(0...59) else { return nil }
            offset = sign * (60 * hours + minutes)
        }
        // Days from the civil date, counted in years that begin in March.
        let (shifted, moved) = month > 2 ? (year, month - 3) : (year - 1, month + 9)
        let days = 365 * shifted + shifted / 4 - shifted / 100 + shifted / 400 + (153 * moved + 2) / 5 + day - 719_469
        return rest.isEmpty
            ? Int64((((days * 24 + hour) * 60 + minute - offset) * 60 + second) * 1_000_000 + fraction) : nil
    }

    /// The text of a JSON string, without its escapes (RFC 8259 §7).
    package static func unescaped(_ text: ArraySlice<UInt8>) -> String {
        var (rest, bytes, units): (ArraySlice<UInt8>, [UInt8], [UInt16]) = (text, [], [])
        while true {
            if rest.take("\\u") {
                units.append(UInt16(String(decoding: rest.prefix(4), as: UTF8.self), radix: 16) ?? 0xFFFD)
                rest = rest.dropFirst(4)
                continue
            }
            if !units.isEmpty { bytes += String(decoding: units, as: UTF16.self).utf8 }
            units = []
            guard var byte = rest.popFirst() else { return String(decoding: bytes, as: UTF8.self) }
            if byte == UInt8(ascii: "\\"), let escaped = rest.popFirst() {
                byte = zip("bfnrt".utf8, [8, 12, 10, 13, 9]).first { $0.0 == escaped }?.1 ?? escaped
            }
            bytes.append(byte)
        }
    }
}

extension ArraySlice<UInt8> {
    fileprivate mutating func take(_ word: String) -> Bool {
        guard starts(with: word.utf8) else { return false }
        self = dropFirst(word.utf8.count)
        return true
    }

    /// False: there is none.
    fileprivate mutating func takeDigits() -> Bool {
        let before = count
        self = drop { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        return count < before
    }
}
