import RaftoralBase
import RaftoralProtoJSON
import RaftoralProtobuf

/// A failure as Nexus has it in JSON, and its conversion from and to an encoded failure of Temporal's API.
struct NexusFailureJSON {
    /// Causes of a failure from a URL that are kept.
    static let nexusCauseCountMax = 16
    private static let temporalType = "temporal.api.failure.v1.Failure"
    private static let handlerType = "nexus.HandlerError"

    var message = ""
    private var stackTrace = ""
    private var metadata: [(name: String, value: String)] = []
    /// The details are JSON.
    private var details: [UInt8] = []
    /// A failure has at most one cause.
    private var causes: [NexusFailureJSON] = []

    private func metadata(_ name: String) -> String? { metadata.last { $0.name == name }?.value }

    private var isHandlerError: Bool { metadata("type") == Self.handlerType }

    /// The type is a word such as `BAD_REQUEST`, or nil if this is no handler error, or names no type.
    var handlerErrorType: String? {
        isHandlerError ? FlatJSON.text("type", in: details).flatMap { $0.isEmpty ? nil : $0 } : nil
    }

    /// An operation error names the state in which its operation has ended.
    var operationState: String? { FlatJSON.text("state", in: details) }

    init(message: String = "") { self.message = message }

    /// - Parameter details: JSON.
    init(
        message: String, stackTrace: String, metadata: [(name: String, value: String)], details: [UInt8], cause: Self?
    ) {
        (self.message, self.stackTrace, self.metadata, self.details) = (message, stackTrace, metadata, details)
        causes = cause.map { [$0] } ?? []
    }

    // MARK: JSON

    init(json: [UInt8]) throws(JSONFailure) {
        var reader = JSONReader(json[...])
        try self.init(&reader, depth: 0)
        try reader.end()
    }

    private init(_ reader: inout JSONReader, depth: Int) throws(JSONFailure) {
        try reader.beginObject()
        while let name = try reader.nextName() {
            if try reader.kind() == .null, reader.takeNull() { continue }
            switch name {
            case "message": message = try reader.text()
            case "stackTrace": stackTrace = try reader.text()
            case "cause" where depth < Self.nexusCauseCountMax: causes = [try Self(&reader, depth: depth + 1)]
            case "metadata":
                try reader.beginObject()
                while let key = try reader.nextName() { metadata.append((key, try reader.text())) }
            case "details":
                var writer = JSONWriter()
                try reader.copyValue(to: &writer)
                details = writer.bytes
            default: try reader.skipValue()
            }
        }
    }

    var json: [UInt8] {
        var writer = JSONWriter()
        writer.beginObject()
        writer.name("message")
        writer.string(message)
        if !stackTrace.isEmpty {
            writer.name("stackTrace")
            writer.string(stackTrace)
        }
        if !metadata.isEmpty {
            writer.name("metadata")
            writer.literal(FlatJSON.object(metadata)[...])
        }
        for (name, value) in [("details", details), ("cause", causes.first?.json ?? [])] where !value.isEmpty {
            writer.name(name)
            writer.literal(value[...])
        }
        writer.endObject()
        return writer.bytes
    }

    // MARK: From Temporal

    /// - Parameter type: such as `BAD_REQUEST`.
    init(handlerError type: String, _ message: String, isRetryable: Bool? = nil) {
        self.message = message
        metadata = [("type", Self.handlerType)]
        details = FlatJSON.object([("type", type)])
        if let isRetryable {
            details.insert(contentsOf: #","retryableOverride":\#(isRetryable)"#.utf8, at: details.count - 1)
        }
    }

    /// The error of an operation that has ended in this state. Readers that know Temporal take only its cause.
    init(operationError state: String, cause: Self) {
        self.init(
            message: cause.message, stackTrace: "",
            metadata: [("type", "nexus.OperationError"), ("unwrap-error", "true")],
            details: FlatJSON.object([("state", state)]), cause: cause)
    }

    /// Readers that know Temporal find all causes in the details. Others get the first ones as `cause`.
    init(temporal failure: [UInt8]) { self.init(temporal: failure[...], causeCount: 3) }

    private init(temporal failure: ArraySlice<UInt8>, causeCount: Int) {
        let fields = NumberedFields(failure)
        if let info = fields.parts(FailureField.nexusHandlerFailureInfo).last {
            let behavior = info.number(HandlerFailureField.retryBehavior) ?? 0
            self.init(
                handlerError: info.text(HandlerFailureField.type), "", isRetryable: behavior == 0 ? nil : behavior == 1)
        } else {
            self.init()
            if let found = try? Self.details(of: failure) {
                (metadata, details) = ([("type", Self.temporalType)], found)
            }
        }
        (message, stackTrace) = (fields.text(FailureField.message), fields.text(FailureField.stackTrace))
        if fields.has(FailureField.cause), causeCount > 0 {
            causes = [Self(temporal: fields.bytes(FailureField.cause), causeCount: causeCount - 1)]
        }
    }

    private static func details(of failure: ArraySlice<UInt8>) throws(JSONFailure) -> [UInt8] {
        let json = try Transcoder.exact.json(Schema.embedded.temporal("failure.v1.Failure"), message: Array(failure))
        var (reader, writer) = (JSONReader(json[...]), JSONWriter())
        try reader.beginObject()
        writer.beginObject()
        try reader.copyMembers(to: &writer, without: ["message", "stackTrace"])
        writer.endObject()
        return writer.bytes
    }

    // MARK: To Temporal

    /// - Parameter isCanceled: it is the failure of an operation that has ended as canceled, which SDKs tell by the kind.
    func temporal(isCanceled: Bool = false) -> [UInt8] {
        if metadata("unwrap-error") == "true", let cause = causes.first {
            return cause.temporal(isCanceled: isCanceled)
        }
        var output = [UInt8]()
        let own = metadata("type") == Self.temporalType ? try? Self.failure(details) : nil
        let fields = NumberedFields(own?[...] ?? [])
        if isCanceled, own != nil, !fields.has(FailureField.canceledFailureInfo) {
            output.appendField(FailureField.message, Self.plain(message).utf8)
            output.appendField(FailureField.cause, temporal())
            output.appendField(FailureField.canceledFailureInfo, [])
            return output
        }
        if !fields.has(FailureField.message) { output.appendField(FailureField.message, Self.plain(message).utf8) }
        if !fields.has(FailureField.stackTrace), !stackTrace.isEmpty {
            output.appendField(FailureField.stackTrace, Self.plain(stackTrace).utf8)
        }
        if !fields.has(FailureField.cause), let cause = causes.first {
            output.appendField(FailureField.cause, cause.temporal())
        }
        if let own {
            output += own
        } else if isCanceled {
            output.appendField(FailureField.canceledFailureInfo, [])
        } else {
            writeKind(to: &output)
        }
        return output
    }

    /// The failure of a response that is a handler error of this type.
    /// - Parameter isRetryable: what the response's header says.
    func temporal(handlerError type: String, isRetryable: Bool?) -> [UInt8] {
        var error = isHandlerError ? self : Self(handlerError: type, message)
        if !isHandlerError { error.causes = [self] }
        let said = isHandlerError ? retryableOverride : nil
        error.details = Self(handlerError: type, "", isRetryable: isRetryable ?? said).details
        return error.temporal()
    }

    private var retryableOverride: Bool? {
        var reader = JSONReader(details[...])
        guard (try? reader.beginObject()) != nil else { return nil }
        while let name = try? reader.nextName() {
            if name == "retryableOverride" { return try? reader.boolean() }
            guard (try? reader.skipValue()) != nil else { return nil }
        }
        return nil
    }

    private func writeKind(to output: inout [UInt8]) {
        let start = output.count
        if isHandlerError {
            output.appendField(
                HandlerFailureField.type, Self.plain(FlatJSON.text("type", in: details) ?? "INTERNAL").utf8)
            if let retryableOverride {
                output.appendField(HandlerFailureField.retryBehavior, varint: retryableOverride ? 1 : 2)
            }
            return output.wrap(from: start, as: FailureField.nexusHandlerFailureInfo)
        }
        guard !metadata.isEmpty || !details.isEmpty else { return }
        let isOperationError = metadata("type") == "nexus.OperationError"
        if !isOperationError {
            var rest = Self()
            (rest.metadata, rest.details) = (metadata, details)
            output.appendField(
                PayloadsField.payloads, NexusContent.payload([("encoding", "json/plain")], data: rest.json))
            output.wrap(from: start, as: ApplicationFailureField.details)
        }
        output.appendField(ApplicationFailureField.type, (isOperationError ? "OperationError" : "NexusFailure").utf8)
        output.appendField(ApplicationFailureField.nonRetryable, varint: 1)
        output.wrap(from: start, as: FailureField.applicationFailureInfo)
    }

    private static func failure(_ json: [UInt8]) throws(JSONFailure) -> [UInt8] {
        try Transcoder.exact.message(Schema.embedded.temporal("failure.v1.Failure"), json: json)
    }

    /// No string of a node's messages can carry U+0000.
    private static func plain(_ text: String) -> String {
        String(decoding: text.utf8.filter { $0 != 0 }, as: UTF8.self)
    }
}

/// JSON objects whose values are strings.
enum FlatJSON {
    static func object(_ members: [(name: String, value: String)]) -> [UInt8] {
        var writer = JSONWriter()
        writer.beginObject()
        for (name, value) in members {
            writer.name(name)
            writer.string(value)
        }
        writer.endObject()
        return writer.bytes
    }

    /// Returns nil unless `json` is an object with a string of this name.
    static func text(_ name: String, in json: [UInt8]) -> String? { JSONReader(json[...]).member(name) }
}
