import RaftoralBase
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

    /// Nil: it is none of these.
    package init?(_ json: [UInt8]) {
        var reader = JSONReader(json[...])
        do throws(JSONFailure) {
            isList = try reader.kind() == .array
            if isList {
                try reader.beginArray()
                while try reader.nextElement() { scalars.append(try Self.scalar(&reader)) }
            } else if !reader.takeNull() {
                scalars = [try Self.scalar(&reader)]
            }
            try reader.end()
        } catch {
            return nil
        }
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

    private static func scalar(_ reader: inout JSONReader) throws(JSONFailure) -> Scalar {
        switch try reader.kind() {
        case .string: return .text(try reader.quoted())
        case .boolean: return .bool(try reader.boolean())
        case .number:
            let text = String(decoding: try reader.number(), as: UTF8.self)
            return Int64(text).map(Scalar.integer) ?? .fraction(Double(text) ?? 0)
        case .object, .array, .null: throw JSONFailure("expected a string, a number, true or false")
        }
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

    /// Returns the text of a `Scalar.text` without its escapes (RFC 8259 §7).
    package static func unescaped(_ text: ArraySlice<UInt8>) -> String {
        String(decoding: (try? JSONReader.unescape(text, replacement: "\u{FFFD}")) ?? [], as: UTF8.self)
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
