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
        // .NET escapes the plus sign.
        guard let time = CivilDate.time(text, plusSigns: ["+", "\\u002B", "\\u002b"]), !text.starts(with: "0000".utf8)
        else { return nil }
        return time.seconds * 1_000_000 + Int64(time.nanos / 1_000)
    }

    /// Returns the text of a `Scalar.text` without its escapes (RFC 8259 §7).
    package static func unescaped(_ text: ArraySlice<UInt8>) -> String {
        String(decoding: (try? JSONReader.unescape(text, replacement: "\u{FFFD}")) ?? [], as: UTF8.self)
    }
}
