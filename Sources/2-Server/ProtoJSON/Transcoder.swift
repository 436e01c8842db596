import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// Makes encoded messages of JSON and JSON of encoded messages, by their descriptors.
package struct Transcoder {
    /// Where a JSON value stands for a payload.
    package enum ShorthandReading {
        /// Unless it has the `metadata` and the `data` of a payload.
        case always
        /// Unless it has the `metadata` of a payload: an answer in full form leaves out empty `data`, and may be sent back.
        case withoutMetadata
        case never
    }

    /// The JSON of one answer.
    static let answerJSONByteCountMax = 64 << 20

    private let schema: Schema
    /// Of a request, as protobuf.
    private let requestByteCountMax: Int
    package var shorthandReading = ShorthandReading.always
    /// JSON values stand for Temporal's payloads.
    package var writesShorthand = true
    package var isPretty = false

    package init(schema: Schema, requestByteCountMax: Int) {
        self.schema = schema
        self.requestByteCountMax = requestByteCountMax
    }

    // MARK: Requests

    /// No JSON at all is an empty message. A byte-order mark of UTF-8 is skipped (RFC 8259 §8.1).
    package func message(_ type: MessageType, json: [UInt8]) throws(JSONFailure) -> [UInt8] {
        guard !json.starts(with: [0xFF, 0xFE]), !json.starts(with: [0xFE, 0xFF]), !json.prefix(2).contains(0) else {
            throw JSONFailure("the JSON is UTF-16 or UTF-32: save it as UTF-8")
        }
        var encoder = encoder(of: json.dropFirst(json.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0))
        if encoder.reader.isAtEnd { return [] }
        try encoder.message(type)
        try encoder.reader.end()
        return encoder.output
    }

    private func encoder(of json: ArraySlice<UInt8>) -> JSONToMessage {
        JSONToMessage(
            schema: schema, shorthand: shorthandReading, byteCountMax: requestByteCountMax, reader: JSONReader(json))
    }

    /// The message with the fields that a URL gives. They replace those of the message; repeated ones are added. A name that
    /// no field has is ignored, as at Temporal.
    /// - Parameter fields: with names such as `execution.runId`.
    package func setting(_ fields: [(name: String, value: [UInt8])], in message: [UInt8], _ type: MessageType)
        throws(JSONFailure) -> [UInt8]
    {
        var (overlay, seen) = ([UInt8](), Set<[UInt64]>())
        for (name, text) in fields {
            guard let path = type.fields(at: name), let last = path.last else { continue }
            do throws(JSONFailure) {
                guard path.count <= MessageToJSON.depthMax, !path.dropLast().contains(where: \.isRepeated),
                    last.mapFields == nil
                else { throw JSONFailure("a URL cannot set this field") }
                guard last.isRepeated || seen.insert(path.map(\.number)).inserted else {
                    throw JSONFailure("the URL gives it twice")
                }
                var output = try encoder(of: []).encode(text: text, as: last)
                for field in path.dropLast().reversed() { output.wrap(from: 0, as: field.number) }
                overlay = Self.merging(output[...], into: overlay[...], type)
            } catch {
                throw error.within(name)
            }
        }
        return overlay.isEmpty ? message : Self.merging(overlay[...], into: message[...], type)
    }

    /// Leaves one occurrence of each field that is not repeated, because the check of requests refuses more.
    private static func merging(_ overlay: ArraySlice<UInt8>, into message: ArraySlice<UInt8>, _ type: MessageType)
        -> [UInt8]
    {
        let field = { (number: UInt64) in type.place(of: number).map { type.fields[$0] } }
        let added = encodedFields(of: overlay)
        let replacing = Set(added.map(\.number).filter { field($0)?.isRepeated == false })
        var (output, replaced) = ([UInt8](), [UInt64: ArraySlice<UInt8>]())
        for old in encodedFields(of: message) {
            if replacing.contains(old.number) { replaced[old.number] = old.content } else { output += old.whole }
        }
        for new in added {
            if let old = replaced[new.number], let inner = field(new.number)?.message, inner.form == .plain {
                output.appendField(new.number, merging(new.content, into: old, inner))
            } else {
                output += new.whole
            }
        }
        return output
    }

    private static func encodedFields(of message: ArraySlice<UInt8>)
        -> [(number: UInt64, content: ArraySlice<UInt8>, whole: ArraySlice<UInt8>)]
    {
        var found: [(number: UInt64, content: ArraySlice<UInt8>, whole: ArraySlice<UInt8>)] = []
        var (fields, rest) = (ProtobufFields(message), message)
        while let (number, value) = try? fields.next() {
            found.append((number, value.bytes, rest.dropLast(fields.leftByteCount)))
            rest = rest.suffix(fields.leftByteCount)
        }
        return found
    }

    // MARK: Answers

    package func json(_ type: MessageType, message: [UInt8]) throws(JSONFailure) -> [UInt8] {
        var decoder = decoder()
        try decoder.message(message[...], type)
        guard !decoder.writer.isFull else {
            throw JSONFailure("it has more than \(Self.answerJSONByteCountMax) bytes: ask for a smaller page")
        }
        return decoder.writer.bytes + [0x0A]
    }

    /// A `google.rpc.Status`.
    /// - Parameter details: each an encoded `Any`. They are left out if one cannot be written.
    package func json(_ status: GRPCStatus, details: [[UInt8]]?) -> [UInt8] {
        var decoder = decoder()
        decoder.writer.beginObject()
        decoder.writer.name("code")
        decoder.writer.literal("\(status.code.rawValue)")
        decoder.writer.name("message")
        decoder.writer.string(Array(status.message.utf8.prefix(GRPCStatus.messageByteCountMax))[...])
        if let details {
            decoder.writer.name("details")
            decoder.writer.beginArray()
            for detail in details {
                guard (try? decoder.any(detail[...])) != nil, !decoder.writer.isFull else {
                    return json(status, details: nil)
                }
            }
            decoder.writer.endArray()
        }
        decoder.writer.endObject()
        return decoder.writer.bytes + [0x0A]
    }

    private func decoder() -> MessageToJSON {
        MessageToJSON(
            schema: schema, writesShorthand: writesShorthand,
            writer: JSONWriter(isPretty: isPretty, byteCountMax: Self.answerJSONByteCountMax))
    }
}

extension MessageType {
    /// Outermost first; nil if one of them does not exist.
    fileprivate func fields(at path: String) -> [FieldType]? {
        var (fields, type) = ([FieldType](), Optional(self))
        for name in path.split(separator: ".") {
            guard let field = type?.field(named: String(name)) else { return nil }
            fields.append(field)
            type = field.message
        }
        return fields
    }
}
