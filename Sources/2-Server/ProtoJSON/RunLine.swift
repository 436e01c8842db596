import RaftoralTransport
import RaftoralBase
import RaftoralProtobuf

/// A run as one line of JSON, with these members:
///
/// - `workflowId`, `runId`, `workflowType`, `status`, `startTime`, `closeTime`: as in lists.
/// - `description`: the answer of `DescribeWorkflowExecution`, with the attempts and heartbeats of open activities.
/// - `history`: `{"events": […]}` in protobuf's JSON. Payloads are in base64.
/// - `historyFile`: in a folder, instead of `history`: the name of its file.
/// - `bufferedEvents`: the events that came while a worker had a workflow task.
/// - `historyProtobuf`: the history in base64, if it has fields that this release cannot name. An import prefers it.
/// - `held`, `heldSince`: true if `--move` holds the run, and a time that names this move.
/// - `unrecorded`: an `UnrecordedState` of transfer.proto, such as the ids by which the run recognizes retries.
/// - `objectInfo`: only for the state or a call of an object: a `TransferredObject` of transfer.proto.
/// - `objectState`: `{"payloads": […]}`. The line of a state has the id of its object, and neither a description nor a history.
///
/// The first line is `{"export": {"format": 1, …}}`. The last one is `{"exportEnd": {"runs": …, "settings": …}}`, with
/// the namespace, its search attributes, deployments, queue settings and schedules. `import` checks that no line is
/// missing before it changes anything. The file's name ends in `.part` until everything is durable.
/// Either line says format 2 if the export has objects, so that a reader of format 1 refuses it.
package struct RunLine: Sendable {
    package var workflowID = ""
    package var runID = ""
    /// An encoded `History`.
    package var history: [UInt8] = []
    /// An encoded `DescribeWorkflowExecutionResponse`.
    package var description: [UInt8] = []
    /// An encoded `History` of the events that came during a workflow task.
    package var bufferedEvents: [UInt8] = []
    /// An encoded `UnrecordedState`.
    package var unrecorded: [UInt8] = []
    /// An encoded `TransferredObject`.
    package var object: [UInt8] = []
    /// Encoded `Payloads`.
    package var state: [UInt8] = []
    /// The source holds the run for a move.
    package var isHeld = false
    /// When that hold began, which tells it from that of another move. 0: not known.
    package var heldMilliseconds: Int64 = 0
    /// The name of the file that has the history, if the line does not.
    package var historyFile = ""
    /// The history has fields that this release cannot name, so the line also has its protobuf, which an import prefers.
    package private(set) var hasUnknownFields = false

    /// The JSON of one run in an export.
    package static let jsonByteCountMax = 256 << 20
    /// A history or a description that is read from JSON, as protobuf.
    private static let messageByteCountMax = 128 << 20

    private static let historyType = type("temporal.api.history.v1.History")
    private static let descriptionType = type("temporal.api.workflowservice.v1.DescribeWorkflowExecutionResponse")
    private static let unrecordedType = type("raftoral.UnrecordedState")
    private static let objectType = type("raftoral.TransferredObject")
    private static let stateType = type("temporal.api.common.v1.Payloads")

    private static func type(_ name: String) -> MessageType {
        guard let type = Schema.embedded.messages[name] else { invariantBroken("served messages are described") }
        return type
    }

    package init(
        workflowID: String, runID: String, history: [UInt8], description: [UInt8] = [], bufferedEvents: [UInt8] = []
    ) {
        (self.workflowID, self.runID, self.history) = (workflowID, runID, history)
        (self.description, self.bufferedEvents) = (description, bufferedEvents)
    }

    // MARK: - Writing

    /// Ends with a line feed.
    package func json() throws(JSONFailure) -> [UInt8] {
        try Self.written { out throws(JSONFailure) in
            out.writer.beginObject()
            for (name, text) in [("workflowId", workflowID), ("runId", runID), ("historyFile", historyFile)]
            where !text.isEmpty {
                out.writer.name(name)
                out.writer.string(text)
            }
            try writeSummary(to: &out)
            if isHeld {
                out.writer.name("held")
                out.writer.literal("true")
                out.writer.name("heldSince")
                out.writer.string("\(heldMilliseconds)")
            }
            let messages = [
                ("objectInfo", object, Self.objectType),
                ("objectState", state, Self.stateType),
                ("description", description, Self.descriptionType),
                ("unrecorded", unrecorded, Self.unrecordedType),
                ("bufferedEvents", bufferedEvents, Self.historyType),
                ("history", historyFile.isEmpty ? history : [], Self.historyType),
            ]
            for (name, bytes, type) in messages where !bytes.isEmpty {
                out.writer.name(name)
                out.hasLeftOutFields = false
                try out.message(bytes[...], type)
            }
            if historyFile.isEmpty ? out.hasLeftOutFields : hasUnknownFields {
                out.writer.name("historyProtobuf")
                out.writer.string(escaped: Base64.encode(history)[...])
            }
            out.writer.endObject()
        }
    }

    /// The history alone, as the replayers of Temporal's SDKs read it.
    package mutating func historyJSON() throws(JSONFailure) -> [UInt8] {
        try Self.written { out throws(JSONFailure) in
            try out.message(history[...], Self.historyType)
            hasUnknownFields = out.hasLeftOutFields
        }
    }

    private static func written(_ write: (inout MessageToJSON) throws(JSONFailure) -> Void) throws(JSONFailure)
        -> [UInt8]
    {
        var out = MessageToJSON(
            schema: .embedded, writesShorthand: false, writer: JSONWriter(byteCountMax: jsonByteCountMax))
        try write(&out)
        guard !out.writer.isFull else { throw JSONFailure("it has more than \(jsonByteCountMax) bytes as JSON") }
        return out.writer.bytes + [0x0A]
    }

    /// Repeats what most queries ask for at the top level.
    private func writeSummary(to out: inout MessageToJSON) throws(JSONFailure) {
        guard let info = Self.descriptionType.field(named: "workflowExecutionInfo") else { return }
        var fields = ProtobufFields(NumberedFields(description[...]).bytes(info.number))
        while let (number, value) = try? fields.next() {
            guard let type = info.message, let field = type.place(of: number).map({ type.fields[$0] }) else { continue }
            if field.jsonName == "type", let name = field.message?.fields.first {
                out.writer.name("workflowType")
                out.writer.string(NumberedFields(value.bytes).bytes(name.number))
            } else if ["status", "startTime", "closeTime"].contains(field.jsonName) {
                out.writer.name(field.jsonName)
                try out.value(value, field)
            }
        }
    }

    // MARK: - Reading

    /// Also reads a history alone, which leaves the ids empty. Members that later releases or people add are skipped.
    package init(json: ArraySlice<UInt8>) throws(JSONFailure) {
        var input = JSONToMessage(
            schema: .embedded, shorthand: .never, byteCountMax: Self.messageByteCountMax, reader: JSONReader(json))
        // The limit of requests does not apply: a history may have millions of values.
        input.valueCount = .min
        input.skipsUnknownFields = true
        input.output.reserveCapacity(json.count / 4)
        try input.reader.beginObject()
        while let name = try input.reader.nextName() {
            if input.reader.takeNull() { continue }
            do { try read(name, from: &input) } catch { throw error.within(name) }
        }
        try input.reader.end()
    }

    private mutating func read(_ name: String, from input: inout JSONToMessage) throws(JSONFailure) {
        switch name {
        case "workflowId": workflowID = try input.reader.text()
        case "runId": runID = try input.reader.text()
        case "historyFile": historyFile = try input.reader.text()
        case "held": isHeld = try input.reader.boolean()
        case "heldSince": heldMilliseconds = Int64(try input.reader.text()) ?? -1
        case "unrecorded": unrecorded = try input.take(Self.unrecordedType)
        case "objectInfo": object = try input.take(Self.objectType)
        case "objectState": state = try input.take(Self.stateType)
        case "description": description = try input.take(Self.descriptionType)
        case "bufferedEvents": bufferedEvents = try input.take(Self.historyType)
        case "historyProtobuf":
            guard let bytes = Base64.decode(eitherAlphabet: try input.reader.string()) else {
                throw JSONFailure("expected base64")
            }
            (history, hasUnknownFields) = (bytes, true)
        case "history" where !hasUnknownFields: history = try input.take(Self.historyType)
        case "events":
            try input.content(of: Self.historyType.fields[0])
            (history, input.output) = (input.output, [])
        default: try input.reader.skipValue()
        }
    }
}

extension JSONToMessage {
    /// Encodes the next value, and keeps the buffer for the one after it.
    fileprivate mutating func take(_ type: MessageType) throws(JSONFailure) -> [UInt8] {
        try message(type)
        defer { output.removeAll(keepingCapacity: true) }
        return output.withUnsafeBufferPointer { Array($0) }
    }
}
