import RaftoralBase
import RaftoralCoreTemporalMessages
import RaftoralProtobuf

extension Payload {
    /// `temporal.api.common.v1.Payloads` with this one alone.
    package var list: [UInt8] { FieldWriter.encode { writeList(to: &$0) } }

    package func writeList(to list: inout FieldWriter) {
        list.field(PayloadsField.payloads) { writeFields(to: &$0) }
    }

    /// As a `temporal.api.common.v1.Payload`.
    package func writeFields(to payload: inout FieldWriter) {
        payload.field(PayloadField.data) { $0.write(data) }
        if encoding == Self.jsonEncoding { return payload.writeJSONMetadata() }
        payload.field(PayloadField.metadata) { entry in
            entry.field(MapEntryField.value) { $0.write(encoding) }
            entry.field(MapEntryField.key) { $0.write(literal: "encoding") }
        }
    }

    /// From the fields of such a message.
    package init(fields: NumberedFields) {
        let entry = fields.parts(PayloadField.metadata).last { $0.text(MapEntryField.key) == "encoding" }
        self.init(encoding: entry?.text(MapEntryField.value) ?? "", data: Array(fields.bytes(PayloadField.data)))
    }

    /// The first one; nil when there is none.
    package init?(list: [UInt8]) {
        guard let first = (try? Temporal.Payloads(decoding: list))?.payloads.first else { return nil }
        self.init(first)
    }

    package init(_ payload: Temporal.Payload) {
        let encoding = String(decoding: payload.metadata["encoding"] ?? [], as: UTF8.self)
        // As SDKs write that there is no value.
        self = encoding == "binary/null" ? .null : Payload(encoding: encoding, data: payload.data)
    }
}

extension Temporal.Payload {
    package init(_ payload: RaftoralBase.Payload) {
        self.init(metadata: ["encoding": Array(payload.encoding.utf8)], data: payload.data)
    }
}

extension FieldWriter {
    /// The metadata of a payload whose encoding is `json/plain`.
    package mutating func writeJSONMetadata() {
        field(PayloadField.metadata) { entry in
            entry.field(MapEntryField.value) { $0.write(literal: "json/plain") }
            entry.field(MapEntryField.key) { $0.write(literal: "encoding") }
        }
    }
}
