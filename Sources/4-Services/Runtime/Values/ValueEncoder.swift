import RaftoralBase
import RaftoralTelemetry

/// A value that would not come back as it is.
package struct UnstorableValue: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
    init(unreadable error: any Error) { description = "its JSON cannot be read back: \(JSON.explain(error))" }
}

/// Encodes the values of one run, and checks that they come back. Used on any thread.
package struct ValueEncoder: Sendable {
    let isStrict: Bool
    /// False for a run that began below protocol level 10.
    let checksResults: Bool
    let changes: ChangedValues

    /// For the result of a step, which has acted. Throws `UnstorableValue`.
    func encode<Value: Codable>(result value: Value) throws -> Payload {
        guard checksResults, !isStrict, !Self.isPlain(Value.self) else { return try encode(value) }
        let (payload, copy) = try Self.roundTrip(value)
        if changes.examines(Value.self), let change = Self.change(value, copy) { changes.log(change, Value.self) }
        return payload
    }

    /// For all other values. Throws `UnstorableValue` only in a strict run.
    func encode<Value: Codable>(_ value: Value) throws -> Payload {
        if Self.isPlain(Value.self) { return try JSON.encode(value) }
        if isStrict { return try Self.encodeExactly(value) }
        guard changes.examines(Value.self), let (payload, copy) = try? Self.roundTrip(value) else {
            return try JSON.encode(value)
        }
        if let change = Self.change(value, copy) { changes.log(change, Value.self) }
        return payload
    }

    package static func encodeExactly(_ value: some Codable) throws(UnstorableValue) -> Payload {
        let (payload, copy) = try roundTrip(value)
        if let change = change(value, copy) { throw UnstorableValue(change) }
        return payload
    }

    private static func isPlain(_ type: Any.Type) -> Bool {
        type == Int.self || type == Int64.self || type == Bool.self || type == String.self
    }

    private static func roundTrip<Value: Codable>(_ value: Value) throws(UnstorableValue) -> (Payload, Value) {
        let payload: Payload
        do { payload = try JSON.encode(value) } catch {
            guard case EncodingError.invalidValue(_, let context) = error else {
                throw UnstorableValue(describe(error))
            }
            let path = (["\(Value.self)"] + context.codingPath.map(\.stringValue)).joined(separator: ".")
            throw UnstorableValue("\(path): \(context.debugDescription)")
        }
        do { return (payload, try JSON.decode(Value.self, payload)) } catch { throw UnstorableValue(unreadable: error) }
    }

    private static func change<Value>(_ value: Value, _ copy: Value) -> String? {
        ValueDifference.path(value, copy).map {
            "\(Value.self)\($0) comes back changed from JSON: use a type that encodes and decodes all that it has"
        }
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
