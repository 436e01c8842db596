import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// A payload of Temporal's API, for which its JSON value may stand (temporalio/proposals, api/http-api.md, "Payload Formatting").
package struct ShorthandPayload {
    private static let messageTypeName = "_protoMessageType"
    /// Entries of `metadata` up to which an object in JSON is read as a payload in its full form.
    private static let metadataCountMax = 256

    private var metadata: [(name: String, value: ArraySlice<UInt8>)] = []
    private var data: ArraySlice<UInt8> = []

    package init(_ metadata: [(String, String)], data: [UInt8]) {
        self.data = data[...]
        for (name, text) in metadata { add(name, text) }
    }

    private func text(_ name: String) -> String? {
        metadata.last { $0.name == name }.map { String(decoding: $0.value, as: UTF8.self) }
    }

    private mutating func add(_ name: String, _ text: String) { metadata.append((name, Array(text.utf8)[...])) }

    // MARK: From JSON

    /// Any value is a payload.
    init(reading reader: inout JSONReader, needsData: Bool) throws(JSONFailure) {
        var attempt = reader
        if let full = Self(readingFullForm: &attempt, needsData: needsData) {
            (self, reader) = (full, attempt)
            return
        }
        if reader.takeNull() {
            add("encoding", "binary/null")
            return
        }
        var writer = JSONWriter()
        if let type = reader.member(Self.messageTypeName) {
            add("encoding", "json/protobuf")
            add("messageType", type)
            try reader.beginObject()
            writer.beginObject()
            try reader.copyMembers(to: &writer, without: [Self.messageTypeName])
            writer.endObject()
        } else {
            add("encoding", "json/plain")
            try reader.copyValue(to: &writer)
        }
        data = writer.bytes[...]
    }

    /// Nil unless it is an object of only `metadata`, with an encoding, and `data`, all in base64. A null needs no data.
    private init?(readingFullForm reader: inout JSONReader, needsData: Bool = true) {
        var hasData = false
        do throws(JSONFailure) {
            guard try reader.kind() == .object else { return nil }
            try reader.beginObject()
            while let name = try reader.nextName() {
                if name == "data", !hasData, let bytes = Base64.decode(eitherAlphabet: try reader.string()) {
                    (data, hasData) = (bytes[...], true)
                    continue
                }
                guard name == "metadata", metadata.isEmpty else { return nil }
                try reader.beginObject()
                while let key = try reader.nextName() {
                    guard let bytes = Base64.decode(eitherAlphabet: try reader.string()) else { return nil }
                    guard metadata.count < Self.metadataCountMax else { return nil }
                    metadata.append((key, bytes[...]))
                }
            }
        } catch {
            return nil
        }
        guard let encoding = text("encoding"), hasData || !needsData || encoding == "binary/null" else { return nil }
    }

    package func write(to output: inout [UInt8]) {
        for (name, value) in metadata {
            let start = output.count
            output.appendField(MapEntryField.key, name.utf8)
            output.appendField(MapEntryField.value, value)
            output.wrap(from: start, as: PayloadField.metadata)
        }
        if !data.isEmpty { output.appendField(PayloadField.data, data) }
    }

    // MARK: To JSON

    /// Nil unless the payload's value says all about it, and would be read as the same payload.
    init?(decoding bytes: ArraySlice<UInt8>) {
        let fields = NumberedFields(bytes)
        metadata = fields.parts(PayloadField.metadata).map {
            ($0.text(MapEntryField.key), $0.bytes(MapEntryField.value))
        }
        data = fields.bytes(PayloadField.data)
        guard !fields.has(PayloadField.externalPayloads) else { return nil }
        if isNull { return }
        var reader = JSONReader(data)
        switch text("encoding") {
        case "json/plain" where metadata.count == 1: break
        case "json/protobuf" where metadata.count == 2 && text("messageType") != nil:
            guard (try? reader.kind()) == .object else { return nil }
        default: return nil
        }
        var attempt = reader
        guard Self(readingFullForm: &attempt) == nil, reader.member(Self.messageTypeName) == nil,
            (try? reader.skipValue()) != nil, reader.isAtEnd
        else { return nil }
    }

    /// It has its full form also within a list of values.
    var isNull: Bool { text("encoding") == "binary/null" && metadata.count == 1 && data.isEmpty }

    func write(to writer: inout JSONWriter) throws(JSONFailure) {
        var reader = JSONReader(data)
        guard let type = text("messageType") else { return try reader.copyValue(to: &writer) }
        try reader.beginObject()
        writer.beginObject()
        writer.name(Self.messageTypeName)
        writer.string(type)
        try reader.copyMembers(to: &writer)
        writer.endObject()
    }
}
