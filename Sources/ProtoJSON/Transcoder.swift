import RaftoralProtobuf
import RaftoralTransport

/// Makes encoded messages of JSON and JSON of encoded messages, by their descriptors.
package struct Transcoder {
    /// The JSON of one answer.
    static let answerByteCountMax = 64 << 20

    private let schema: Schema
    /// Of a request, as protobuf.
    private let requestByteCountMax: Int
    /// JSON values stand for Temporal's payloads.
    package var readsShorthand = true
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
        return encoder.output.bytes
    }

    private func encoder(of json: ArraySlice<UInt8>) -> JSONToMessage {
        JSONToMessage(
            schema: schema, readsShorthand: readsShorthand, byteCountMax: requestByteCountMax, reader: JSONReader(json))
    }

    /// Gives a field the value that a URL has for it, or adds it to a repeated one. Does nothing if there is no such field.
    /// - Parameter path: such as `execution.runId`.
    package func set(_ path: String, to text: [UInt8], in message: inout [UInt8], _ type: MessageType)
        throws(JSONFailure)
    {
        guard let fields = type.fields(at: path), let last = fields.last else { return }
        guard fields.count <= MessageToJSON.depthMax, !fields.dropLast().contains(where: \.isRepeated),
            last.mapFields == nil
        else { throw JSONFailure("a URL cannot set this field").within(path) }
        do {
            message = Self.merging(try encoder(of: []).encode(text: text, as: last), at: fields[...], in: message[...])
        } catch {
            throw error.within(path)
        }
    }

    /// Leaves one occurrence of each field of the path, because the check of requests refuses more.
    private static func merging(_ encoded: [UInt8], at path: ArraySlice<FieldType>, in message: ArraySlice<UInt8>)
        -> [UInt8]
    {
        guard let field = path.first else { return encoded }
        guard !field.isRepeated else { return Array(message) + encoded }
        var (output, inner) = (WireOutput(), ArraySlice<UInt8>())
        var (fields, rest) = (ProtobufFields(message), message)
        while let (number, value) = try? fields.next() {
            if number == field.number {
                inner = value.bytes
            } else {
                output.append(rest.dropLast(fields.leftByteCount))
            }
            rest = rest.suffix(fields.leftByteCount)
        }
        if path.count == 1 {
            output.append(encoded[...])
        } else {
            output.bytes(field.number, merging(encoded, at: path.dropFirst(), in: inner)[...])
        }
        return output.bytes
    }

    // MARK: Answers

    package func json(_ type: MessageType, message: [UInt8]) throws(JSONFailure) -> [UInt8] {
        var decoder = decoder()
        try decoder.message(message[...], type)
        guard !decoder.writer.isFull else {
            throw JSONFailure("it has more than \(Self.answerByteCountMax) bytes: ask for a smaller page")
        }
        return decoder.writer.bytes + [0x0A]
    }

    /// A `google.rpc.Status`.
    /// - Parameter details: an encoded `Any`. It is left out if it cannot be written.
    package func json(_ status: GRPCStatus, details: [UInt8]?) -> [UInt8] {
        var decoder = decoder()
        decoder.writer.beginObject()
        decoder.writer.name("code")
        decoder.writer.literal("\(status.code.rawValue)")
        decoder.writer.name("message")
        decoder.writer.string(Array(status.message.utf8.prefix(GRPCStatus.messageByteCountMax))[...])
        if let details {
            decoder.writer.name("details")
            decoder.writer.beginArray()
            guard (try? decoder.any(details[...])) != nil, !decoder.writer.isFull else {
                return json(status, details: nil)
            }
            decoder.writer.endArray()
        }
        decoder.writer.endObject()
        return decoder.writer.bytes + [0x0A]
    }

    private func decoder() -> MessageToJSON {
        MessageToJSON(
            schema: schema, writesShorthand: writesShorthand,
            writer: JSONWriter(isPretty: isPretty, byteCountMax: Self.answerByteCountMax))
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

    /// The string that an encoded message has at the path; nil if it is empty or no string.
    package func text(at path: String, in message: [UInt8]) -> String? {
        guard let fields = fields(at: path), fields.last?.kind == .string else { return nil }
        let bytes = fields.reduce(message[...]) { NumberedFields($0).bytes($1.number) }
        return bytes.isEmpty ? nil : shortened(String(decoding: bytes, as: UTF8.self), byteCountMax: 256)
    }
}
