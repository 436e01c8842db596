/// The fields of an encoded message, by their numbers, as far as it is well-formed.
package struct NumberedFields {
    private var fields: [(field: UInt64, value: ProtobufFields.Value)] = []

    package init(_ bytes: ArraySlice<UInt8>) {
        var reader = ProtobufFields(bytes)
        while let field = try? reader.next() { fields.append(field) }
    }

    package func has(_ number: UInt64) -> Bool { fields.contains { $0.field == number } }

    package func all(_ number: UInt64) -> [ArraySlice<UInt8>] {
        fields.compactMap { if $0.field == number, case .bytes(let bytes) = $0.value { bytes } else { nil } }
    }

    package func number(_ number: UInt64) -> UInt64? {
        if case .number(let value)? = fields.last(where: { $0.field == number })?.value { value } else { nil }
    }

    package func parts(_ number: UInt64) -> [NumberedFields] { all(number).map(NumberedFields.init) }
    package func bytes(_ number: UInt64) -> ArraySlice<UInt8> { all(number).last ?? [] }
    package func text(_ number: UInt64) -> String { String(decoding: bytes(number), as: UTF8.self) }
}
