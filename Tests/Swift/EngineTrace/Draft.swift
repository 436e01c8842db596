import RaftoralCProtobuf
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// A message that the terms of a script fill in.
final class Draft {
    /// Replaces the name of a run or a task by what the field needs. Nil: the word stands for itself.
    typealias Resolver = (_ word: String, _ field: Shape.Field) throws -> String?

    private enum Value {
        case encoded([UInt8])
        case message(Draft)
    }

    /// What a message has unless the script says otherwise. `%` is the index of the entry.
    private static let defaults = [
        "StartExecution": "run_id=run-%", "ResetExecution": "run_id=run-%",
        "StartStandaloneActivity": "run_id=run-%", "StartStandaloneOperation": "run_id=run-%",
        "StartWorkflowExecutionRequest": "workflow_type=T task_queue=q request_id=request-%",
        "ResetWorkflowExecutionRequest": "request_id=request-%",
        "StartActivityExecutionRequest": "activity_type=A task_queue=q request_id=request-% start_to_close_timeout=10s",
        "StartNexusOperationExecutionRequest": "endpoint=e service=S operation=O request_id=request-%",
        "ScheduleActivityTaskCommandAttributes": "activity_type=A task_queue=q start_to_close_timeout=10s",
        "ScheduleNexusOperationCommandAttributes": "endpoint=e service=S operation=O",
        "StartChildWorkflowExecutionCommandAttributes": "workflow_type=T",
        "NewWorkflowExecutionInfo": "workflow_type=T task_queue=q",
        "WorkflowStart":
            "workflow_type=F version=1 owner_node_id=1 owner_incarnation=1 input={encoding=json/plain data=0}",
        "WorkflowEnd": "epoch=1", "WorkflowCheckpoint": "epoch=1 attempt=1", "TimerStart": "epoch=1",
        "SignalWait": "epoch=1", "Delegation": "epoch=1", "RunStall": "epoch=1", "ReportTrouble": "epoch=1",
    ]

    /// The messages that a script can put into a field of bytes, as in `content=Failure{message=no}`.
    private static var embeddedTypes: [any ProtobufMapped.Type] {
        [
            Temporal.Failure.self, Temporal.Priority.self, Temporal.VersioningOverride.self, Temporal.Payloads.self,
            Temporal.WorkerDeploymentOptions.self, Temporal.Acceptance.self, Temporal.Rejection.self,
            Temporal.Response.self, Temporal.Outcome.self, Temporal.Input.self, ExecutionCommand.self,
        ]
    }

    private let shape: Shape
    private let index: UInt64
    private let resolve: Resolver
    private var values: [(field: Shape.Field, value: Value)] = []

    init(_ shape: Shape, _ terms: [Term], index: UInt64, resolve: @escaping Resolver) throws {
        (self.shape, self.index, self.resolve) = (shape, index, resolve)
        for term in terms { try add(term) }
    }

    func encoded() throws -> [UInt8] {
        let defaults = (Self.defaults[shape.name] ?? "").replacingAll("%", with: "\(index)")
        for term in try Term.list(defaults) where !values.contains(where: { $0.field.name == term.name }) {
            try add(term)
        }
        return try values.flatMap { field, value in
            switch value {
            case .encoded(let bytes): bytes
            case .message(let draft): Self.delimited(try draft.encoded(), field)
            }
        }
    }

    /// A term without a name sets the first field. In `a.b=c`, `b` is looked for inside `a`.
    private func add(_ term: Term) throws {
        let names = term.name.split(separator: ".", maxSplits: 1).map(String.init)
        guard let path = names.isEmpty ? shape.fields.first.map({ [$0] }) : shape.path(to: names[0]) else {
            throw ScriptError("\(shape.name) has no field '\(term.name)'")
        }
        var holder = self
        for field in path.dropLast() { holder = try holder.part(field) }
        let inner = names.count < 2 ? term : Term(terms: [Term(name: names[1], word: term.word, terms: term.terms)])
        try holder.set(path[path.count - 1], to: inner)
    }

    /// Each term adds another element to a list, and all terms share a message that is in no list.
    private func part(_ field: Shape.Field) throws -> Draft {
        if !field.isRepeated, case .message(let draft)? = values.first(where: { $0.field.name == field.name })?.value {
            return draft
        }
        guard let shape = field.shape else { throw ScriptError("\(field.name) is no message") }
        let draft = try Draft(shape, [], index: index, resolve: resolve)
        values.append((field, .message(draft)))
        return draft
    }

    private func set(_ field: Shape.Field, to term: Term) throws {
        let resolved = term.terms == nil ? try resolve(term.word, field) : nil
        guard let inner = field.shape else {
            return values.append((field, .encoded(try encode(resolved ?? term.word, term.terms, as: field))))
        }
        var terms = try term.terms ?? resolved.map(Term.list) ?? [Term(word: term.word)]
        if ["Duration", "Timestamp"].contains(inner.name), let time = milliseconds(term.word) {
            terms = try Term.list("seconds=\(time / 1_000) nanos=\(time % 1_000 * 1_000_000)")
        }
        let draft = try part(field)
        for term in terms { try draft.add(term) }
    }

    private func encode(_ word: String, _ terms: [Term]?, as field: Shape.Field) throws -> [UInt8] {
        if let terms {
            guard let shape = Self.embeddedTypes.map({ Shape($0) }).first(where: { $0.name == word }) else {
                throw ScriptError("\(field.name) cannot hold the message '\(word)'")
            }
            return Self.delimited(try Draft(shape, terms, index: index, resolve: resolve).encoded(), field)
        }
        let key = field.number << 3
        if field.type == PROTOBUF_C_TYPE_BYTES, let bytes = Self.shorthand(word, for: field.name) {
            return Self.delimited(bytes, field)
        }
        switch (field.type, Double(word)) {
        case (PROTOBUF_C_TYPE_BYTES, _) where word.hasPrefix("0x"):
            let digits = word.dropFirst(2).compactMap(\.hexDigitValue).map { UInt8($0) }
            let bytes: [UInt8] = stride(from: 1, to: digits.count, by: 2).map { digits[$0 - 1] * 16 + digits[$0] }
            return Self.delimited(bytes, field)
        case (PROTOBUF_C_TYPE_STRING, _), (PROTOBUF_C_TYPE_BYTES, _): return Self.delimited(Array(word.utf8), field)
        case (PROTOBUF_C_TYPE_DOUBLE, let number?):
            return Self.varint(key | 1) + withUnsafeBytes(of: number.bitPattern.littleEndian) { Array($0) }
        case (PROTOBUF_C_TYPE_FLOAT, let number?):
            return Self.varint(key | 5) + withUnsafeBytes(of: Float(number).bitPattern.littleEndian) { Array($0) }
        default:
            let named =
                field.choices.first { $0.name == word }.map { Int64($0.number) } ?? ["false": 0, "true": 1][word]
            guard
                let number = UInt64(word) ?? (named ?? Int64(word) ?? milliseconds(word)).map(UInt64.init(bitPattern:))
            else { throw ScriptError("\(field.name) cannot be '\(word)'") }
            guard field.type == PROTOBUF_C_TYPE_FIXED64 else { return Self.varint(key) + Self.varint(number) }
            return Self.varint(key | 1) + withUnsafeBytes(of: number.littleEndian) { Array($0) }
        }
    }

    /// `header=+a+b` has blank entries with these names, and `header=+a:x` one with a text. `input=json:1;2` has two plain
    /// payloads, and `input=sealed:1` one that a codec has encoded.
    private static func shorthand(_ word: String, for name: String) -> [UInt8]? {
        if name == "header", word.hasPrefix("+") {
            return word.split(separator: "+").map { $0.split(separator: ":").map(String.init) }
                .reduce([UInt8]()) { $0.setting(header: $1[0], to: $1.dropFirst().first) }
        }
        let parts = word.split(separator: ":", maxSplits: 1)
        guard parts.count == 2, let encoding = ["json": "json/plain", "sealed": "binary/encrypted"][String(parts[0])]
        else { return nil }
        let payloads = parts[1].split(separator: ";").map {
            Temporal.Payload(metadata: ["encoding": Array(encoding.utf8)], data: Array($0.utf8))
        }
        return Temporal.Payloads(payloads: payloads).encoded()
    }

    private static func delimited(_ bytes: [UInt8], _ field: Shape.Field) -> [UInt8] {
        varint(field.number << 3 | 2) + varint(UInt64(bytes.count)) + bytes
    }

    private static func varint(_ number: UInt64) -> [UInt8] {
        number < 0x80 ? [UInt8(number)] : [UInt8(truncatingIfNeeded: number) | 0x80] + varint(number >> 7)
    }
}

extension String {
    func replacingAll(_ character: Character, with text: String) -> String {
        split(separator: character, omittingEmptySubsequences: false).joined(separator: text)
    }
}
