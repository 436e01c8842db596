import FoundationEssentials
import RaftoralBase

/// JSON of workflows within the JSON of a command's output: as it is, not as a string.
struct EmbeddedJSON: Encodable {
    private let value: JSONText

    /// Nil for what is no JSON.
    init?(_ payload: Payload?) {
        guard let payload, payload.encoding == Payload.jsonEncoding,
            let text = String(validating: payload.data, as: UTF8.self), let value = try? JSONText(text)
        else { return nil }
        self.value = value
    }

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode((encoder.userInfo[Values.key] as? Values)?.add(value.text) ?? value.text)
    }

    /// Encodes with marks in the place of embedded values, then puts the values in: `JSONEncoder` knows no raw text, and its
    /// numbers lose digits.
    static func text(of output: some Encodable) throws -> String {
        let values = Values()
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        encoder.userInfo[Values.key] = values
        let pieces = String(decoding: try encoder.encode(output), as: UTF8.self).split(
            separator: "\"\(values.mark)", omittingEmptySubsequences: false)
        return pieces.dropFirst().reduce(into: String(pieces[0])) { text, piece in
            let parts = piece.split(separator: "\"", maxSplits: 1, omittingEmptySubsequences: false)
            text += Int(parts[0]).map { values.texts[$0] } ?? ""
            text += parts[1]
        }
    }

    private final class Values: @unchecked Sendable {
        // Unchecked, because one encoder uses it, on one thread.
        static let key = CodingUserInfoKey(rawValue: "embedded")!
        let mark = UUID().uuidString
        var texts: [String] = []

        func add(_ text: String) -> String {
            texts.append(text)
            return "\(mark)\(texts.count - 1)"
        }
    }
}
