import RaftoralBase
import RaftoralModel
import RaftoralProtobuf

/// A call of an object as a client or a workflow asks for it, before the codec.
package struct CallRequest {
    package let object: ObjectID
    package let method: String
    package let taskQueue: String
    /// 0: workers of an SDK run the class.
    package let version: UInt32
    package let values: [any Encodable]
    /// The whole workflow id. Nil: the caller has chosen none.
    package let chosenID: String?
    /// False: the type that reads the values is unknown, so nothing checks that they come back equal.
    private var isTyped = false

    /// Throws `WorkflowFailure` for a key, an id or an option that no call can have.
    package init(
        _ object: ObjectID, _ method: String, on taskQueue: String, version: UInt32, _ values: [any Encodable],
        id: String?,
        _ options: StartOptions
    ) throws(WorkflowFailure) {
        if let problem = object.problem { throw WorkflowFailure(unfit: problem) }
        let prefix = object.workflowID(ofCall: "")
        chosenID = id.map(object.workflowID(ofCallOrWhole:))
        if let chosenID, chosenID.isExactly(prefix) || chosenID.hasNUL || !ObjectID.isLongID(chosenID) {
            let byteCountMax = ObjectID.wholeIDByteCountMax - prefix.utf8.count
            throw WorkflowFailure(unfit: "the id of a call is invalid: give 1 to \(byteCountMax) bytes without U+0000")
        }
        let priority = options.priority
        guard options.idReuse == nil, !options.terminatesRunning, priority.key == 0, priority.fairnessKey.isEmpty,
            priority.fairnessWeight == 0
        else {
            throw WorkflowFailure(
                unfit: "a call of an object has no `idReuse`, `terminatesRunning` or `priority`: make it without")
        }
        self.object = object
        self.method = method
        self.taskQueue = taskQueue
        self.version = version
        self.values = values
    }

    package init<Class, Input, Output>(
        _ method: ObjectMethod<Class, Input, Output>, key: String, _ input: Input, id: String?, _ options: StartOptions
    ) throws(WorkflowFailure) {
        let mirror = Mirror(reflecting: input)
        let parts = Input.self is any Encodable.Type ? [input] : mirror.children.map(\.value)
        let values = parts.compactMap { $0 as? any Encodable }
        guard values.count == parts.count, Input.self is any Encodable.Type || mirror.displayStyle == .tuple
        else { throw WorkflowFailure(unfit: "the input of \(method.name) is a \(Input.self): make it Codable") }
        try self.init(
            ObjectID(className: Class.className, key: key), method.name, on: Class.taskQueue,
            version: Class.codeVersion,
            values, id: id, options)
        isTyped = true
    }

    package var title: String { "\(object.className).\(method)" }

    /// As JSON. Throws for a value that would arrive changed.
    package func arguments() throws -> [Payload] {
        func encode<Value: Encodable>(_ value: Value) throws -> Payload {
            guard isTyped, Value.self is any Decodable.Type else { return try JSON.encode(value) }
            return try ValueEncoder.encodeExactly(value)
        }
        return try values.map { try encode($0) }
    }

    /// Whether an earlier call had this method and equal values.
    /// - Parameters: the JSON of the method's name and of the arguments, of this call and of the other.
    package func isSame(_ own: [Payload], as first: [Payload]) -> Bool {
        ([method as any Encodable] + values).isSame(own, as: first)
    }

    /// A `temporal.api.common.v1.Header` with the name of the method, which no codec encodes.
    package func header(addedTo header: [UInt8] = []) throws -> [UInt8] {
        header.setting(header: SDKName.methodHeader, json: try JSON.encode(method).data)
    }
}

extension [any Encodable] {
    /// Whether these values equal those of an earlier request.
    /// - Parameters: the JSON of these values, and of the others.
    package func isSame(_ own: [Payload], as first: [Payload]) -> Bool {
        func equals<Value: Encodable>(_ value: Value, _ json: Payload) -> Bool {
            guard case .success(let other) = Result(catching: { try JSON.decode(Value.self, json) }) else {
                return false
            }
            return ValueDifference.path(value, other) == nil
                && DroppedKeys.first(in: json, decodedAs: other, datesAsText: true) == nil
        }
        guard own.count == first.count else { return false }
        for (index, value) in enumerated() where own[index] != first[index] {
            guard equals(value, first[index]) else { return false }
        }
        return true
    }
}
