import RaftoralBase

/// The state of an object as the code reads it. Old and new code take turns on it, so its properties may differ from those of the type.
///
/// A property that the JSON lacks gets its value in `initialState`. One that the type lacks stays stored. Both at once may be a rename,
/// which would replace a value by a default, so that state does not fit.
package struct TypedState<Object: ObjectClass> {
    package let value: Object.State
    private let keys: KnownKeys
    private var unknown: [JSONMember] = []

    /// - Parameters:
    ///   - stored: JSON. Nil: the key has no state.
    ///   - losesNothing: the state may be stored again, so its parts must drop no key either.
    package init(_ stored: Payload?, losesNothing: Bool = false) throws {
        let payload = try stored ?? Self.initial
        guard var members = JSONMember.all(in: payload) else {
            (value, keys) = (try JSON.decode(Object.State.self, payload), KnownKeys())
            if losesNothing { try DroppedKeys.refuse(in: payload, decodedAs: value, datesAsText: true) }
            return
        }
        let storedCount = members.count
        let read = try Self.decode(&members)
        (value, keys) = (read.value, read.keys)
        unknown = members.filter { !read.keys.contains($0.key) && !Object.retiredProperties.contains($0.key) }
        if let former = unknown.first(where: { !$0.isNull }),
            let added = members.dropFirst(storedCount).first?.key ?? unsetProperties(of: value, besides: members).first
        {
            throw WorkflowFailure(
                unfit: "it has \"\(former.key)\" and lacks \"\(added)\", as after a rename: keep the former name in "
                    + "CodingKeys, or list it in `retiredProperties`")
        }
        guard losesNothing else { return }
        let known = JSONMember.object(of: members.filter { read.keys.contains($0.key) && !$0.isNull })
        try DroppedKeys.refuse(in: known, decodedAs: value, datesAsText: true)
    }

    private static var initial: Payload {
        get throws { try ValueEncoder.encodeExactly(Object.initialState, datesAsText: true) }
    }

    /// Adds only the defaults that the type asks for, so one that reads a former name itself still does.
    private static func decode(_ members: inout [JSONMember]) throws -> Keyed<Object.State> {
        while true {
            do { return try JSON.decode(Keyed.self, JSONMember.object(of: members)) } catch {
                guard case DecodingError.keyNotFound(let key, let context) = error, context.codingPath.isEmpty,
                    !members.contains(where: { $0.key == key.stringValue }),
                    let member = JSONMember.all(in: try initial)?.first(where: { $0.key == key.stringValue })
                else { throw error }
                members.append(member)
            }
        }
    }

    /// The optionals that are nil, and that the JSON does not have.
    private func unsetProperties(of state: Object.State, besides members: [JSONMember]) -> [String] {
        let mirror = Mirror(reflecting: state)
        guard mirror.displayStyle == .struct || mirror.displayStyle == .class else { return [] }
        return mirror.children.compactMap { label, value in
            guard let label, case let part = Mirror(reflecting: value), part.displayStyle == .optional,
                part.children.isEmpty
            else { return nil }
            return keys.contains(label) && !members.contains { $0.key == label } ? label : nil
        }
    }

    /// What is stored for a changed state. It has `null` for nil, which tells a known property from a new one.
    func payload(of state: Object.State, encoded: Payload, keepsUnknown: Bool) -> Payload {
        guard let own = JSONMember.all(in: encoded) else { return encoded }
        let kept = unknown.filter { member in keepsUnknown && !own.contains { $0.key == member.key } }
        let added = unsetProperties(of: state, besides: own).map(JSONMember.init(null:)) + kept
        return added.isEmpty ? encoded : JSONMember.object(of: own + added)
    }
}

/// The keys that a type can read. It takes all of them if it has read the JSON as one value.
private final class KnownKeys {
    var types: [any CodingKey.Type] = []

    func contains(_ key: String) -> Bool { types.isEmpty || types.contains { $0.init(stringValue: key) != nil } }
}

/// A value, with the keys that its type has declared while it was decoded.
private struct Keyed<Value: Decodable>: Decodable {
    private struct Listener: Decoder {
        let decoder: any Decoder
        let keys: KnownKeys

        var codingPath: [any CodingKey] { decoder.codingPath }
        var userInfo: [CodingUserInfoKey: Any] { decoder.userInfo }

        func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
            keys.types.append(type)
            return try decoder.container(keyedBy: type)
        }

        func unkeyedContainer() throws -> any UnkeyedDecodingContainer { try decoder.unkeyedContainer() }
        func singleValueContainer() throws -> any SingleValueDecodingContainer { try decoder.singleValueContainer() }
    }

    let keys = KnownKeys()
    let value: Value

    init(from decoder: any Decoder) throws { value = try Value(from: Listener(decoder: decoder, keys: keys)) }
}
