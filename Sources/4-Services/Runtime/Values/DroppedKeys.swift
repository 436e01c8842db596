import RaftoralBase

/// Finds a key of stored JSON that a type passes over, as after a property was renamed. `JSONDecoder` does not tell.
enum DroppedKeys {
    /// Keys that a Swift type reads under a former name, among which a dropped one is still found.
    static let probedKeyCountMax = 32

    static func refuse<Value>(in payload: Payload, decodedAs value: Value, datesAsText: Bool) throws {
        guard let path = first(in: payload, decodedAs: value, datesAsText: datesAsText) else { return }
        throw WorkflowFailure(
            unfit: "\(Value.self) drops the key \"\(path)\": give it that property, or keep the name in its CodingKeys")
    }

    /// The path of such a key, or nil. A key whose value is `null` loses nothing.
    static func first<Value>(in payload: Payload, decodedAs value: Value, datesAsText: Bool) -> String? {
        guard payload.data.contains(UInt8(ascii: "{")), Value.self != Nothing.self,
            let again = try? JSON.encode(value, datesAsText: datesAsText), again != payload,
            let stored = try? JSON.decode(JSONTree.self, payload), let kept = try? JSON.decode(JSONTree.self, again)
        else { return nil }
        let missing = stored.keyPaths().subtracting(kept.keyPaths())
        let outermost = missing.filter { !missing.contains(Array($0.dropLast())) }
        // A type may read a key that it does not write. Then it notices another value there.
        return outermost.ordered { $0.lexicographicallyPrecedes($1) }.prefix(probedKeyCountMax).first { path in
            guard let probe = try? JSON.encode(stored.spoiled(at: path[...])),
                case .success(let other) = Result(catching: { try JSON.decode(Value.self, probe) })
            else { return false }
            return ValueDifference.path(value, other) == nil
        }?.joined(separator: ".")
    }
}
