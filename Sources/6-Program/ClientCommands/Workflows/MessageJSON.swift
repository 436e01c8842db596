import FoundationEssentials
import RaftoralBase
import RaftoralProtoJSON

/// A message of Temporal's API, or a part of one, read by field names. Some 60 event types share a few names, such as `input`.
struct MessageJSON {
    private let bytes: ArraySlice<UInt8>
    let members: [String: ArraySlice<UInt8>]

    private init(json: ArraySlice<UInt8>) {
        var (reader, members) = (JSONReader(json), [String: ArraySlice<UInt8>]())
        if json.first == UInt8(ascii: "{"), (try? reader.beginObject()) != nil {
            while let name = try? reader.nextName() {
                let start = reader.offset
                guard (try? reader.skipValue()) != nil else { break }
                members[name] = json[start..<reader.offset]
            }
        }
        (self.bytes, self.members) = (json, members)
    }

    /// JSON payloads appear as their values.
    init(_ type: String, _ message: [UInt8]) throws(ClientFailure) {
        self.init(json: try Self.encode(type, message, inlinesPayloads: true)[...])
    }

    /// Returns one line of JSON, without a line end.
    static func encode(_ type: String, _ message: [UInt8], inlinesPayloads: Bool) throws(ClientFailure) -> [UInt8] {
        var transcoder = Transcoder.exact
        transcoder.writesShorthand = inlinesPayloads
        do throws(JSONFailure) {
            return Array(try transcoder.json(try Schema.embedded.temporal(type), message: message).dropLast())
        } catch {
            throw ClientFailure("Cannot convert a \(type) to JSON: \(error)")
        }
    }

    /// - Parameter path: such as `activityType.name`.
    subscript(path: String) -> MessageJSON? {
        path.split(separator: ".").reduce(Optional(self)) { $0?.members[String($1)].map(MessageJSON.init(json:)) }
    }

    /// A string without its quotes, or any other value as JSON.
    var text: String {
        var reader = JSONReader(bytes)
        return (try? reader.text()) ?? String(decoding: bytes, as: UTF8.self)
    }

    /// For a list of payloads: the values, without the brackets.
    var valuesText: String {
        let list = members["payloads"] ?? bytes
        var (reader, values) = (JSONReader(list), [String]())
        guard (try? reader.beginArray()) != nil else { return "" }
        while (try? reader.nextElement()) == true {
            let start = reader.offset
            guard (try? reader.skipValue()) != nil else { break }
            values.append(MessageJSON(json: list[start..<reader.offset]).valueText)
        }
        return values.joined(separator: ", ")
    }

    /// For a payload: its value, or the name of an encoding other than JSON.
    var valueText: String {
        guard members.keys.allSatisfy({ $0 == "metadata" || $0 == "data" }),
            let encoding = self["metadata.encoding"].flatMap({ Data(base64Encoded: $0.text) })
        else { return readableJSON(bytes) }
        let name = String(decoding: encoding, as: UTF8.self)
        if name.hasPrefix("json/"), let json = self["data"].flatMap({ Data(base64Encoded: $0.text) }) {
            return readableJSON(ArraySlice(json))
        }
        return name == "binary/null" ? "null" : "(\(name))"
    }

    /// For a failure: its type and message, followed by those of its causes.
    var failureText: String {
        sequence(first: self) { $0["cause"] }.flatMap { [$0["applicationFailureInfo.type"], $0["message"]] }
            .compactMap { $0?.text }.joined(separator: ": ")
    }

    static func failureText(_ failure: [UInt8]) -> String? {
        failure.isEmpty ? nil : (try? MessageJSON("failure.v1.Failure", failure))?.failureText ?? "(unreadable)"
    }
}
