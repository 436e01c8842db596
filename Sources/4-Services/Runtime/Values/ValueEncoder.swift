import RaftoralBase
import RaftoralTelemetry

/// A value that would not come back as it is.
package struct UnstorableValue: Error, CustomStringConvertible {
    package let description: String
    /// The description has the words of an encoder or a decoder.
    let mayQuoteValues: Bool

    init(_ description: String, mayQuoteValues: Bool = false) {
        self.description = description
        self.mayQuoteValues = mayQuoteValues
    }

    init(unreadable error: any Error) {
        self.init("its JSON cannot be read back: \(JSON.explain(error))", mayQuoteValues: true)
    }
}

/// Encodes and decodes the values of one run, and checks that they lose nothing. Used on any thread.
///
/// A value is `Codable` or `Void`.
package struct ValueEncoder: Sendable {
    let isStrict: Bool
    /// False for a run that began below protocol level 10.
    let checksResults: Bool
    let changes: ChangedValues
    var datesAsText = false
    var keepsAllProperties = false

    /// For the result of a step, which has acted. Throws `UnstorableValue`.
    func encode<Value>(result value: Value) throws -> Payload {
        guard checksResults, !isStrict, !Self.isPlain(Value.self) else { return try encode(value) }
        let (payload, copy) = try Self.roundTrip(value, datesAsText: datesAsText)
        if changes.examines(Value.self), let change = change(value, copy) { changes.log(change, Value.self) }
        return payload
    }

    /// For all other values. Throws `UnstorableValue` only in a strict run.
    func encode<Value>(_ value: Value) throws -> Payload {
        if Self.isPlain(Value.self) || !(Value.self is any Decodable.Type) {
            return try JSON.encode(value, datesAsText: datesAsText)
        }
        if isStrict {
            return try Self.encodeExactly(value, datesAsText: datesAsText, trustsEquality: !keepsAllProperties)
        }
        guard changes.examines(Value.self), let (payload, copy) = try? Self.roundTrip(value, datesAsText: datesAsText)
        else { return try JSON.encode(value, datesAsText: datesAsText) }
        if let change = change(value, copy) { changes.log(change, Value.self) }
        return payload
    }

    /// In a strict run, it refuses JSON with a key that the type drops.
    func decode<Value>(_ type: Value.Type, _ payload: Payload) throws -> Value {
        let value = try JSON.decode(type, payload)
        if isStrict, keepsAllProperties {
            try DroppedKeys.refuse(in: payload, decodedAs: value, datesAsText: datesAsText)
        }
        return value
    }

    package static func encodeExactly<Value>(_ value: Value, datesAsText: Bool = true, trustsEquality: Bool = false)
        throws(UnstorableValue) -> Payload
    {
        let (payload, copy) = try roundTrip(value, datesAsText: datesAsText)
        if let change = change(value, copy, trustsEquality: trustsEquality) { throw UnstorableValue(change) }
        return payload
    }

    private static func isPlain(_ type: Any.Type) -> Bool {
        type == Int.self || type == Int64.self || type == Bool.self || type == String.self
    }

    private static func roundTrip<Value>(_ value: Value, datesAsText: Bool) throws(UnstorableValue) -> (Payload, Value)
    {
        let payload: Payload
        do { payload = try JSON.encode(value, datesAsText: datesAsText) } catch {
            guard case EncodingError.invalidValue(_, let context) = error else {
                throw UnstorableValue(describe(error), mayQuoteValues: true)
            }
            let keys = context.codingPath.map { key in key.intValue.map { "[\($0)]" } ?? ".\(key.stringValue)" }
            let path = "\(Value.self)" + keys.joined()
            throw UnstorableValue("\(path): \(context.debugDescription)", mayQuoteValues: true)
        }
        do { return (payload, try JSON.decode(Value.self, payload)) } catch { throw UnstorableValue(unreadable: error) }
    }

    private func change<Value>(_ value: Value, _ copy: Value) -> String? {
        Self.change(value, copy, trustsEquality: !keepsAllProperties)
    }

    private static func change<Value>(_ value: Value, _ copy: Value, trustsEquality: Bool) -> String? {
        ValueDifference.path(value, copy, trustsEquality: trustsEquality).map {
            "\(Value.self)\($0) comes back changed from JSON: use a type that encodes and decodes all that it has"
        }
    }
}

extension ValueEncoder {
    init(_ execution: RunExecution) {
        let format = execution.run.format
        self.init(
            isStrict: execution.calls.isStrict, checksResults: format.namesCalls,
            changes: execution.executor.scheduler.changedValues, datesAsText: format.writesDatesAsText,
            keepsAllProperties: format.keepsAllProperties)
    }
}

/// Logs once for each type that its values come back changed, in runs that are not strict.
final class ChangedValues: Sendable {
    /// Values of each type that a node compares with their decoded copies, unless the workflow is strict.
    static let comparedValueCountMax = 1_000

    private let logger: RaftoralLogger
    private let lock = Lock()
    // Guarded by the lock.
    nonisolated(unsafe) private var counts: [ObjectIdentifier: Int] = [:]

    init(logger: RaftoralLogger) { self.logger = logger }

    fileprivate func examines(_ type: Any.Type) -> Bool {
        lock.withLock {
            guard counts[ObjectIdentifier(type), default: 0] < Self.comparedValueCountMax else { return false }
            counts[ObjectIdentifier(type), default: 0] += 1
            return true
        }
    }

    fileprivate func log(_ change: String, _ type: Any.Type) {
        guard lock.withLock({ counts.updateValue(.max, forKey: ObjectIdentifier(type)) }) != .max else { return }
        logger(.warning, "a value of a workflow has changed", ["reason": change])
    }
}
