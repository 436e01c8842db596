import RaftoralProtobuf

/// The fields of an encoded message, by their numbers, as far as it is well-formed.
struct NumberedFields {
    private var fields: [(field: UInt64, value: ProtobufFields.Value)] = []

    init(_ bytes: ArraySlice<UInt8>) {
        var reader = ProtobufFields(bytes)
        while let field = try? reader.next() { fields.append(field) }
    }

    func has(_ number: UInt64) -> Bool { fields.contains { $0.field == number } }

    func all(_ number: UInt64) -> [ArraySlice<UInt8>] {
        fields.compactMap { if $0.field == number, case .bytes(let bytes) = $0.value { bytes } else { nil } }
    }

    func number(_ number: UInt64) -> UInt64? {
        if case .number(let value)? = fields.last(where: { $0.field == number })?.value { value } else { nil }
    }

    func parts(_ number: UInt64) -> [NumberedFields] { all(number).map(NumberedFields.init) }
    func bytes(_ number: UInt64) -> ArraySlice<UInt8> { all(number).last ?? [] }
    func text(_ number: UInt64) -> String { String(decoding: bytes(number), as: UTF8.self) }
}
