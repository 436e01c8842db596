import RaftoralArguments
import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages

/// The arguments of a workflow, activity, signal, query or update.
struct InputOptions: ArgumentGroup {
    // A value may begin with a minus sign.
    @Option(
        "--input --value --arg", allowsDash: true,
        help: Help("An argument, as JSON. Repeat it for several.", valueName: "json"))
    var input: [String] = []

    @Option(
        help: .file("A file with one argument, as JSON; - for standard input."), completion: .file)
    var inputFile: [String] = []

    var count: Int { input.count + inputFile.count }
    var isGiven: Bool { count > 0 }

    func validate() throws {
        guard input.isEmpty || inputFile.isEmpty else {
            throw UsageError("Give --input or --input-file, not both.")
        }
        guard inputFile.count(where: { $0 == "-" }) <= 1 else {
            throw UsageError("Only one --input-file can be standard input.")
        }
        for text in input { _ = try WorkflowInput.argument(text) }
    }

    func values() throws(ClientFailure) -> [Payload] {
        var values: [JSONText] = []
        for text in input { values.append(try WorkflowInput.read(text, orFile: nil)) }
        for path in inputFile { values.append(try WorkflowInput.read(nil, orFile: path)) }
        return values.map(\.payload)
    }

    /// Returns encoded `Payloads`. Protobuf joins repeated fields when messages are concatenated.
    func payloads() throws(ClientFailure) -> [UInt8] { try values().flatMap(\.list) }
}

/// `NAME=VALUE`, for a memo or a search attribute.
struct NamedValue: Sendable {
    let name: String
    let payload: Temporal.Payload

    /// A value that does not look like JSON is a string, so that `customer=Ada` needs no quotes.
    static func argument(_ text: String) throws -> NamedValue {
        guard let sign = text.firstIndex(of: "="), sign != text.startIndex else {
            throw UsageError("write NAME=VALUE, such as customer=Ada or total=12")
        }
        let (name, value) = (String(text[..<sign]), String(text[text.index(after: sign)...]))
        do throws(JSONText.Malformed) {
            return NamedValue(name: name, payload: .plain(json: Array(try JSONText(value).text.utf8)))
        } catch {
            if let first = value.first, "{[\"".contains(first) {
                throw UsageError("the value is not JSON: \(error)")
            }
            return NamedValue(name: name, payload: .plain(text: value))
        }
    }
}

extension JSONText {
    var payload: Payload { Payload(data: Array(text.utf8)) }
}

extension Temporal.Payload {
    fileprivate static func plain(json: [UInt8]) -> Self {
        Self(metadata: ["encoding": Array("json/plain".utf8)], data: json)
    }

    static func plain(text: String) -> Self { plain(json: Self(text: text, type: "").data) }
}
