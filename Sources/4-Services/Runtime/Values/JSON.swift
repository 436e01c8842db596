import FoundationEssentials
import RaftoralBase

/// Swift values as payloads. Keys are sorted, so that equal values give equal bytes.
///
/// A value is `Codable` or `Void`, which is `null`. No constraint can say that, so the public declarations do.
package enum JSON {
    /// The encoding of a payload that a node refuses, because it has not passed the node's codec.
    static let refusedEncoding = "raftoral/unencoded"
    static let refusedEncodingText =
        "it has not passed the codec: send it with the codec, or set the codec's acceptsUnencoded"

    /// - Parameter datesAsText: false writes seconds since 2001, as the runs do that began below protocol level 11.
    package static func encode<Value>(_ value: Value, datesAsText: Bool = true) throws -> Payload {
        // Whole numbers, the results of many steps, are written and read without the machinery for everything else.
        if let number = value as? Int { return Payload(data: Array(String(number).utf8)) }
        if let number = value as? Int64 { return Payload(data: Array(String(number).utf8)) }
        if Value.self == Void.self { return .null }
        guard let value = value as? any Encodable else { throw WorkflowFailure("\(Value.self) is not Encodable") }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        if datesAsText { encoder.dateEncodingStrategy = .custom { try JSONDate.encode($0, to: $1) } }
        return Payload(data: Array(try encoder.encode(value)))
    }

    package static func decode<Value>(_ type: Value.Type = Value.self, _ payload: Payload) throws -> Value {
        guard payload.encoding == Payload.jsonEncoding else {
            throw WorkflowFailure(
                unfit: payload.encoding == refusedEncoding
                    ? refusedEncodingText
                    : "the payload's encoding is \"\(payload.encoding)\", not \"\(Payload.jsonEncoding)\"")
        }
        if type == Int.self || type == Int64.self, let number = wholeNumber(payload.data),
            let value = number as? Value ?? Int64(number) as? Value
        {
            return value
        }
        if type == Void.self, let nothing = () as? Value {
            guard payload == .null else { throw WorkflowFailure(unfit: "expected no value, or null") }
            return nothing
        }
        guard let decodable = type as? any Decodable.Type,
            let value = try decode(decodable, from: Data(payload.data)) as? Value
        else { throw WorkflowFailure("\(type) is not Decodable") }
        return value
    }

    /// Only a value that does not fit otherwise is searched for decimals in texts. So the usual value pays nothing, and a type that
    /// tries `Decimal` before `String` still reads a stored text as a text.
    private static func decode<Value: Decodable>(_ type: Value.Type, from data: Data) throws -> Value {
        let decoder = JSONDecoder()
        decoder.dateDecodingStrategy = .custom { try JSONDate.decode(from: $0) }
        do { return try decoder.decode(type, from: data) } catch is DecodingError {
            return try decoder.decode(DecimalTexts<Value>.self, from: data).value
        }
    }

    /// Of what is nothing but digits, and certainly fits; nil for all else, although it may be a number.
    private static func wholeNumber(_ bytes: [UInt8]) -> Int? {
        guard (1...18).contains(bytes.count), bytes.count == 1 || bytes[0] != UInt8(ascii: "0") else { return nil }
        var number = 0
        for byte in bytes {
            guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) else { return nil }
            number = number * 10 + Int(byte - UInt8(ascii: "0"))
        }
        return number
    }

    package static func explain(_ error: any Error) -> String {
        func path(_ context: DecodingError.Context) -> String {
            context.codingPath.isEmpty ? "" : " at \(context.codingPath.map(\.stringValue).joined(separator: "."))"
        }
        guard let error = error as? DecodingError else { return describe(error) }
        switch error {
        case .keyNotFound(let key, let context): return "\"\(key.stringValue)\" is missing\(path(context))"
        case .typeMismatch(let type, let context): return "expected \(type)\(path(context))"
        case .valueNotFound(let type, let context): return "expected \(type)\(path(context)), found null"
        case .dataCorrupted(let context):
            // The decoder calls everything "not valid JSON" that it cannot take, a number that does not fit among it.
            let text = context.debugDescription.replacing(
                "The given data was not valid JSON.", with: "it is no JSON, or has a number that does not fit its type")
            return (context.underlyingError.map { "\($0)" } ?? text) + path(context)
        @unknown default: return "\(error)"
        }
    }
}
