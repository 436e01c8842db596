import RaftoralBase
import RaftoralProtoJSON
import RaftoralProtobuf

/// A payload of Temporal's API as the body of a Nexus request or response, with the media types that Temporal uses.
///
/// The media type of each encoding:
///
/// - `json/plain`: `application/json`.
/// - `binary/plain`: `application/octet-stream`.
/// - `binary/null`: none, and no body.
/// - `json/protobuf`, `binary/protobuf`: `application/json; format=protobuf` or `application/x-protobuf`, with
///   `message-type`.
/// - `unknown/nexus-content`: any other; the metadata `type` has it.
/// - any other, such as that of a codec: `application/x-temporal-payload`: the whole `Payload` as protobuf.
///
/// `application/json` with a `charset` is read as `json/plain`.
struct NexusContent {
    private static let wholePayload = "application/x-temporal-payload"
    private static let unknownEncoding = "unknown/nexus-content"

    /// The type is empty if the message has no `Content-Type`.
    let type: String
    let body: [UInt8]

    init(type: String, body: [UInt8]) {
        self.type = type
        self.body = body
    }
}

extension NexusContent {
    /// A payload with more metadata than its media type can tell, such as an encrypted one, is sent whole.
    init(payload: [UInt8]) {
        let fields = NumberedFields(payload[...])
        let metadata = fields.parts(PayloadField.metadata)
        let text = { (name: String) in
            metadata.last { $0.text(MapEntryField.key) == name }?.text(MapEntryField.value) ?? ""
        }
        let (message, other) = (text("messageType"), text("type"))
        let isPlain = { (text: String) in !text.isEmpty && text.utf8.allSatisfy { $0 >= 0x20 && $0 < 0x7F } }
        let hasName = isPlain(message) && !message.contains { "\"\\; ".contains($0) }
        let type: String? =
            switch (text("encoding"), metadata.count) {
            case ("", 0), ("binary/null", 1): fields.bytes(PayloadField.data).isEmpty ? "" : nil
            case ("json/plain", 1): "application/json"
            case ("binary/plain", 1): "application/octet-stream"
            case ("json/protobuf", 2) where hasName: "application/json; format=protobuf; message-type=\"\(message)\""
            case ("binary/protobuf", 2) where hasName: "application/x-protobuf; message-type=\"\(message)\""
            case (Self.unknownEncoding, 1): ""
            case (Self.unknownEncoding, 2) where isPlain(other): other
            default: nil
            }
        if let type, !fields.has(PayloadField.externalPayloads) {
            self.init(type: type, body: Array(fields.bytes(PayloadField.data)))
        } else {
            self.init(type: Self.wholePayload, body: payload)
        }
    }

    /// The content has one of the types for Temporal's own encodings, none of which a browser runs.
    var isInert: Bool {
        let known = ["", "application/json", "application/octet-stream", "application/x-protobuf", Self.wholePayload]
        // Of a list of types, browsers take the last.
        return known.contains(String(type.prefix { $0 != ";" })) && !type.contains(",")
    }

    func payload() throws(JSONFailure) -> [UInt8] {
        let parts = type.split(separator: ";").map { $0.filter { !" \t\"".contains($0) } }
        let parameter = { (name: String) in
            parts.first { $0.lowercased().hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
        }
        var metadata = [("encoding", Self.unknownEncoding)] + (type.isEmpty ? [] : [("type", type)])
        switch (parts.first?.lowercased(), parameter("message-type")) {
        case (Self.wholePayload, _):
            // A payload that workers cannot decode would fail every task of the workflow.
            _ = try Transcoder.exact.json(Schema.embedded.temporal("common.v1.Payload"), message: body)
            return body
        case (nil, _) where body.isEmpty: metadata = [("encoding", "binary/null")]
        case ("application/json", let name?): metadata = [("encoding", "json/protobuf"), ("messageType", name)]
        case ("application/json", nil): metadata = [("encoding", "json/plain")]
        case ("application/x-protobuf", let name?): metadata = [("encoding", "binary/protobuf"), ("messageType", name)]
        case ("application/octet-stream", nil): metadata = [("encoding", "binary/plain")]
        default: break
        }
        return Self.payload(metadata, data: body)
    }

    static func payload(_ metadata: [(String, String)], data: [UInt8]) -> [UInt8] {
        var output = [UInt8]()
        ShorthandPayload(metadata, data: data).write(to: &output)
        return output
    }
}
