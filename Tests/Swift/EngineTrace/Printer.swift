import RaftoralCProtobuf
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Writes messages in the form that scripts give them.
struct Printer {
    typealias Fields = [(name: String, text: String)]

    /// The fields of bytes that hold a message.
    private static var embeddedTypes: [String: any ProtobufMapped.Type] {
        [
            "failure": Temporal.Failure.self, "last_failure": Temporal.Failure.self, "cause": Temporal.Failure.self,
            "continued_failure": Temporal.Failure.self, "content": Temporal.Failure.self,
            "priority": Temporal.Priority.self, "versioning_override": Temporal.VersioningOverride.self,
            "outcome": Temporal.Outcome.self, "links": Temporal.Link.self, "input": Temporal.Payloads.self,
            "result": Temporal.Payloads.self, "details": Temporal.Payloads.self, "value": Temporal.Payloads.self,
            "deployment_version": Temporal.WorkerDeploymentVersion.self, "accepted_request": Temporal.Request.self,
        ]
    }

    /// These would repeat on most lines, and bury what a trace is about.
    private static let omitted: Set = [
        "workflow_task_completed_event_id", "history_size_bytes", "token_check", "workflow_hash", "check",
        "option_byte_count", "byte_count", "request_hashes", "control_fingerprints", "kind=normal",
        "metadata={key=encoding value=json/plain}", "workflow_type=T", "activity_type=A", "task_queue=q", "attempt=1",
        "workflow_task_timeout=10s", "namespace=default", "identity=worker", "request_id=poll",
        "retry_policy={initial_interval=1s backoff_coefficient=2.0 maximum_interval=100s}",
    ]

    /// Replaces texts that say nothing to a reader, such as the UUID of a run.
    var aliases: [String: String] = [:]

    func fields<Message: ProtobufMessage>(of message: Message) -> Fields {
        fields(message.encoded()[...], Shape(Message.self)) ?? [("unreadable", "true")]
    }

    func text(_ message: some ProtobufMessage) -> String { Self.joined(fields(of: message)) }

    func text(_ word: String) -> String {
        aliases[word] ?? (word.isEmpty || word.contains { " ={}".contains($0) } ? "'\(word)'" : word)
    }

    static func joined(_ fields: Fields) -> String { fields.map { "\($0.name)=\($0.text)" }.joined(separator: " ") }

    /// Nil: the bytes are no such message.
    private func fields(_ bytes: ArraySlice<UInt8>, _ shape: Shape) -> Fields? {
        var (rest, found) = (bytes, Fields())
        while !rest.isEmpty {
            guard let key = rest.takeVarint(), let field = shape.fields.first(where: { $0.number == key >> 3 }),
                let text = value(&rest, wireType: key & 7, field)
            else { return nil }
            if !Self.omitted.contains(field.name), !Self.omitted.contains("\(field.name)=\(text)") {
                found.append((field.name, text))
            }
        }
        return found
    }

    private func value(_ rest: inout ArraySlice<UInt8>, wireType: UInt64, _ field: Shape.Field) -> String? {
        if wireType == 0 { return rest.takeVarint().map { number($0, field) } }
        guard let count = wireType == 2 ? rest.takeVarint() : [1: 8, 5: 4][wireType], count <= rest.count else {
            return nil
        }
        var bytes = rest.prefix(Int(count))
        rest = rest.dropFirst(Int(count))
        let bits = bytes.reversed().reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        if let shape = field.shape { return message(bytes, shape) }
        switch field.type {
        case PROTOBUF_C_TYPE_DOUBLE: return "\(Double(bitPattern: bits))"
        case PROTOBUF_C_TYPE_FIXED64 where wireType == 1: return "\(bits)"
        case PROTOBUF_C_TYPE_FLOAT: return "\(Float(bitPattern: UInt32(truncatingIfNeeded: bits)))"
        case PROTOBUF_C_TYPE_STRING, PROTOBUF_C_TYPE_BYTES: return text(bytes, named: field.name)
        default:
            var numbers: [String] = []
            while let next = bytes.takeVarint() { numbers.append(number(next, field)) }
            return numbers.joined(separator: ",")
        }
    }

    func text(_ bytes: ArraySlice<UInt8>, named name: String) -> String {
        if bytes.allSatisfy({ (0x20..<0x7F).contains($0) }) { return text(String(decoding: bytes, as: UTF8.self)) }
        if name == "header", let entries = try? Temporal.Memo(decoding: Array(bytes)).fields {
            return entries.sorted { $0.key < $1.key }.map {
                let data = NumberedFields($0.value[...]).text(PayloadField.data).filter { $0 != "\"" }
                return "+\($0.key)\(data.isEmpty ? "" : ":")\(data)"
            }.joined()
        }
        return Self.embeddedTypes[name].flatMap { message(bytes, Shape($0)) }
            ?? "0x" + bytes.map { String(String(256 + Int($0), radix: 16).dropFirst()) }.joined()
    }

    private func number(_ bits: UInt64, _ field: Shape.Field) -> String {
        let number = Int64(bitPattern: bits)
        if field.type == PROTOBUF_C_TYPE_BOOL { return "\(bits != 0)" }
        if field.name.hasSuffix("milliseconds") { return seconds(number) }
        return field.choices.first { $0.number == number }?.name ?? "\(number)"
    }

    private func message(_ bytes: ArraySlice<UInt8>, _ shape: Shape) -> String? {
        guard let fields = fields(bytes, shape) else { return nil }
        if ["Duration", "Timestamp"].contains(shape.name) {
            let parts = ["seconds", "nanos"].map { name in fields.first { $0.name == name }.flatMap { Int64($0.text) } }
            return seconds((parts[0] ?? 0) * 1_000 + (parts[1] ?? 0) / 1_000_000)
        }
        let isWrapper = fields.count == 1 && (shape.fields.count == 1 || ["name", "data"].contains(fields[0].name))
        return isWrapper ? fields[0].text : "{\(Self.joined(fields))}"
    }
}

extension ArraySlice<UInt8> {
    fileprivate mutating func takeVarint() -> UInt64? {
        var (number, shift): (UInt64, UInt64) = (0, 0)
        while let byte = popFirst() {
            number |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return number }
            shift += 7
        }
        return nil
    }
}
