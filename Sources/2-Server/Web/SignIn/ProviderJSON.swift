import RaftoralBase
import RaftoralTransport

/// The strings, numbers and lists of strings in a JSON object of the identity provider. Anything but an object has none.
struct ProviderJSON {
    private let members: [String: [String]]

    init(_ bytes: [UInt8]) { members = (try? Self.members(of: bytes)) ?? [:] }

    /// Reads the claims of a JWT without checking its signature.
    init(claimsOf token: String) {
        let parts = token.utf8.split(separator: UInt8(ascii: "."), maxSplits: 3, omittingEmptySubsequences: false)
        self.init(parts.count == 3 ? Base64.decode(eitherAlphabet: Array(parts[1])) ?? [] : [])
    }

    subscript(name: String) -> String? { members[name]?.first }

    func list(_ name: String) -> [String] { members[name] ?? [] }

    private static func members(of bytes: [UInt8]) throws(JSONFailure) -> [String: [String]] {
        var (reader, members) = (JSONReader(bytes[...]), [String: [String]]())
        try reader.beginObject()
        while let name = try reader.nextName() {
            var values: [String] = []
            if try reader.kind() == .array {
                try reader.beginArray()
                while try reader.nextElement() { try read(&reader, into: &values) }
            } else {
                try read(&reader, into: &values)
            }
            members[name] = values
        }
        return members
    }

    private static func read(_ reader: inout JSONReader, into values: inout [String]) throws(JSONFailure) {
        switch try reader.kind() {
        case .string: values.append(try reader.text())
        case .number: values.append(String(decoding: try reader.number(), as: UTF8.self))
        default: try reader.skipValue()
        }
    }
}
