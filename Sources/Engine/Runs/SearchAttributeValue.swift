import RaftoralTemporalMessages

/// The JSON (RFC 8259) of a search attribute: null, one value, or a list of values.
///
/// Replicas must agree on what is valid, so this does not depend on the JSON library of a node.
struct SearchAttributeValue {
    private enum Scalar {
        case bool, integer, fraction
        /// Between the quotes, with its escapes.
        case text(ArraySlice<UInt8>)
    }

    private var scalars: [Scalar] = []
    private var isList = false
    private var rest: ArraySlice<UInt8>

    /// Nil: it is none of these.
    init?(_ json: [UInt8]) {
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
            case (.datetime, .text(let text)): Self.isTime(text)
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
        return take("true") || take("false") ? .bool : number()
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
        return Int64(String(decoding: start[..<rest.startIndex], as: UTF8.self)) == nil ? .fraction : .integer
    }

    /// `date-time` of RFC 3339 §5.6, as far as both Go and Python read it: from the year 1, without leap seconds.
    private static func isTime(_ text: ArraySlice<UInt8>) -> Bool {
        var rest = text
        func number(_ range: ClosedRange<Int>, digits: Int = 2, then separator: String = "") -> Int? {
            var field = rest.prefix(digits)
            rest = rest.dropFirst(digits)
            guard field.count == digits, let value = Int(String(decoding: field, as: UTF8.self)), field.takeDigits(),
                range.contains(value), rest.take(separator)
            else { return nil }
            return value
        }
        guard let year = number(1...9999, digits: 4, then: "-"), let month = number(1...12, then: "-") else {
            return false
        }
        let isLeap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
        let dayCount = month == 2 ? (isLeap ? 29 : 28) : [4, 6, 9, 11].contains(month) ? 30 : 31
        guard number(1...dayCount, then: "T") != nil, number(0...23, then: ":") != nil,
            number(0...59, then: ":") != nil,
            number(0...59) != nil, !rest.take(".") || rest.takeDigits()
        else { return false }
        if rest.take("Z") { return rest.isEmpty }
        // .NET escapes the plus sign.
        let hasSign = rest.take("+") || rest.take("-") || rest.take("\\u002B") || rest.take("\\u002b")
        return hasSign && number(0...23, then: ":") != nil && number(0...59) != nil && rest.isEmpty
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
