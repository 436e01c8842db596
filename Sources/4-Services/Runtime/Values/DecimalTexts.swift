import FoundationEssentials

/// Decodes a value whose decimals may be texts, as Python writes them. `JSONDecoder` takes only numbers, and has no strategy for
/// `Decimal`. So this type passes each nested value through itself.
struct DecimalTexts<Value: Decodable>: Decodable {
    let value: Value

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        if Value.self == Decimal.self, let text = try? container.decode(String.self) {
            guard let decimal = Decimal(exactly: text), let exact = decimal as? Value else {
                throw DecodingError.dataCorruptedError(
                    in: container, debugDescription: "expected a decimal of at most 38 digits, such as \"12.5\"")
            }
            value = exact
        } else if Self.isPrimitive {
            value = try container.decode(Value.self)
        } else {
            value = try Value(from: ForwardingDecoder(base: decoder))
        }
    }

    /// Whether `JSONDecoder` reads the type by itself, so that it has no nested values.
    private static var isPrimitive: Bool {
        let others: [Any.Type] = [
            String.self, Bool.self, Double.self, Float.self, Decimal.self, Date.self, Data.self, URL.self,
        ]
        return others.contains { $0 == Value.self } || Value.self is any FixedWidthInteger.Type
    }
}

extension Decimal {
    /// Nil unless the whole text is a number that loses no digit. `init(string:)` rounds, and ignores what follows the number.
    fileprivate init?(exactly text: String) {
        guard let digits = Self.significantDigits(of: text), let decimal = Decimal(string: text),
            Self.significantDigits(of: decimal.description) == digits
        else { return nil }
        self = decimal
    }

    /// The digits without the zeros at both ends. Nil unless the text has the form `-12.50E+3`, whose other parts are optional.
    private static func significantDigits(of text: String) -> [UInt8]? {
        let zero = UInt8(ascii: "0")
        var rest = Array(text.utf8)[...]
        func skip(_ choices: String) -> Bool {
            rest.first.map(choices.utf8.contains) == true && rest.popFirst() != nil
        }
        func digits() -> [UInt8]? {
            let found = rest.prefix { (zero...zero + 9).contains($0) }
            rest = rest.dropFirst(found.count)
            return found.isEmpty ? nil : Array(found)
        }
        _ = skip("+-")
        guard let whole = digits(), let fraction = skip(".") ? digits() : [] else { return nil }
        if skip("eE") {
            _ = skip("+-")
            // `Decimal` has exponents of one byte, so a longer one can only overflow its parser.
            guard let exponent = digits(), exponent.count <= 3 else { return nil }
        }
        return rest.isEmpty ? (whole + fraction).drop { $0 == zero }.reversed().drop { $0 == zero }.reversed() : nil
    }
}

private struct ForwardingDecoder: Decoder {
    let base: any Decoder

    var codingPath: [any CodingKey] { base.codingPath }
    var userInfo: [CodingUserInfoKey: Any] { base.userInfo }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(KeyedContainer(base: try base.container(keyedBy: type)))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        UnkeyedContainer(base: try base.unkeyedContainer())
    }

    func singleValueContainer() throws -> any SingleValueDecodingContainer {
        SingleContainer(base: try base.singleValueContainer())
    }
}

private struct SingleContainer: SingleValueDecodingContainer {
    let base: any SingleValueDecodingContainer

    var codingPath: [any CodingKey] { base.codingPath }

    func decodeNil() -> Bool { base.decodeNil() }
    func decode<Value: Decodable>(_: Value.Type) throws -> Value { try base.decode(DecimalTexts<Value>.self).value }
}

private struct KeyedContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let base: KeyedDecodingContainer<Key>

    var codingPath: [any CodingKey] { base.codingPath }
    var allKeys: [Key] { base.allKeys }

    func contains(_ key: Key) -> Bool { base.contains(key) }
    func decodeNil(forKey key: Key) throws -> Bool { try base.decodeNil(forKey: key) }
    func superDecoder() throws -> any Decoder { ForwardingDecoder(base: try base.superDecoder()) }
    func superDecoder(forKey key: Key) throws -> any Decoder {
        ForwardingDecoder(base: try base.superDecoder(forKey: key))
    }

    func decode<Value: Decodable>(_: Value.Type, forKey key: Key) throws -> Value {
        try base.decode(DecimalTexts<Value>.self, forKey: key).value
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws
        -> KeyedDecodingContainer<Nested>
    {
        KeyedDecodingContainer(KeyedContainer<Nested>(base: try base.nestedContainer(keyedBy: type, forKey: key)))
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        UnkeyedContainer(base: try base.nestedUnkeyedContainer(forKey: key))
    }
}

private struct UnkeyedContainer: UnkeyedDecodingContainer {
    var base: any UnkeyedDecodingContainer

    var codingPath: [any CodingKey] { base.codingPath }
    var count: Int? { base.count }
    var isAtEnd: Bool { base.isAtEnd }
    var currentIndex: Int { base.currentIndex }

    mutating func decodeNil() throws -> Bool { try base.decodeNil() }
    mutating func superDecoder() throws -> any Decoder { ForwardingDecoder(base: try base.superDecoder()) }

    mutating func decode<Value: Decodable>(_: Value.Type) throws -> Value {
        try base.decode(DecimalTexts<Value>.self).value
    }

    mutating func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(KeyedContainer(base: try base.nestedContainer(keyedBy: type)))
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        UnkeyedContainer(base: try base.nestedUnkeyedContainer())
    }
}
